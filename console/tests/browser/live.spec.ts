/** The views that follow the cluster: watch, leases, locks. */

import { expect } from "@playwright/test";
import { base64 } from "../harness/cluster";
import { below, STORES, test } from "../harness/fixtures";
import { Ui } from "../harness/ui";

for (const store of STORES) {
  test(`${store}: a watch is filtered and paused`, async ({ ui, cluster, home }) => {
    await ui.open(cluster, `watch?store=${store}&prefix=${home}&filter=red`);
    await ui.sees("watching", { count: 1000 });
    const keys = ui.page.getByRole("listitem").getByRole("link");
    await cluster.put({ [`${home}lime`]: "green", "/red": "red", [`${home}apple`]: "red" }, store);
    await expect(keys).toHaveText([`${home}apple`]);
    await ui.click("pause");
    await cluster.put(below(home, { cherry: "dark red", redcurrant: "" }), store);
    if (store === "v2") await cluster.v2("DELETE", `keys${home}redcurrant`);
    else await cluster.call("kv/deleterange", { key: base64(`${home}redcurrant`) });
    await ui.sees("paused", { count: 3 });
    await expect(keys).toHaveCount(1);
    await ui.click("resume");
    await expect(keys).toHaveText(
      ["redcurrant", "redcurrant", "cherry", "apple"].map((it) => home + it),
    );
    await expect(ui.page.getByRole("listitem").first()).toContainText(ui.t("deleteAction"));
    await expect(ui.page.getByRole("listitem").first()).toContainText(/\d\d:\d\d:\d\d.*root/);
    await ui.audit();
    await keys.nth(2).click();
    await expect(ui.editor("after")).toHaveText("dark red");
  });
}

test("seven tabs watch, and an eighth one works", async ({ ui, cluster, home, context }) => {
  const tabs = [ui];
  while (tabs.length < 8) tabs.push(new Ui(await context.newPage(), ui.language));
  for (const tab of tabs) {
    await tab.open(cluster, `watch?prefix=${home}`);
    await tab.sees("watching", { count: 1000 });
  }
  await cluster.put({ [`${home}k`]: "for all" });
  for (const { page } of tabs) await expect(page.getByRole("listitem")).toContainText("for all");
});

test("a user with some of the keys watches, and sees leases and locks, of those only", async ({
  ui,
  cluster,
  home,
}) => {
  const user = `user${home.slice(1, -1)}`;
  await cluster.addUser(user, below(home, { "a/": "READ", "c/": "READ" } as const));
  await ui.open(cluster, "watch", user);
  await ui.sees("watching", { count: 1000 });
  const keys = ui.page.getByRole("main").getByRole("link", { name: home });
  for (const folder of ["a", "b", "c"]) {
    await cluster.call("lock/lock", {
      name: base64(`${home}${folder}/lock`),
      lease: await cluster.grantLease(600),
    });
  }
  await expect(keys).toHaveText([/\/[ac]\/lock/, /\/[ac]\/lock/]);
  await ui.link("leases").click();
  await expect(ui.page.getByRole("table")).toBeVisible();
  await expect(keys).toHaveText([/\/a\/lock/, /\/c\/lock/]);
  await ui.link("locks").click();
  await expect(ui.page.getByRole("rowheader")).toHaveText([`${home}a/lock`, `${home}c/lock`]);
});

test("a lease counts down although the browser's clock is wrong, is revoked, and comes back", async ({
  ui,
  cluster,
  home,
}) => {
  await ui.page.addInitScript(() => {
    const now = Date.now;
    Date.now = () => now() + 86_400_000;
  });
  const lease = await cluster.grantLease(600);
  await cluster.put(below(home, { a: "1", b: "2" }), "v3", lease);
  await ui.open(cluster, "leases");
  const row = ui.page.getByRole("row").filter({ hasText: `${home}a` });
  await expect(row.getByRole("timer")).toHaveText(/^[89]:\d\d$/);
  await expect(row.getByRole("timer")).not.toHaveText(await row.getByRole("timer").innerText());
  await ui.audit();
  await row.getByRole("link", { name: BigInt(lease).toString(16) }).click();
  await expect(ui.page.getByRole("listitem")).toHaveText([`${home}a`, `${home}b`]);
  await ui.click("revoke");
  await ui.sees("revokeWarning", { count: 2 });
  await ui.confirm("revoke");
  await ui.sees("leaseEnded");
  expect(await cluster.content(home)).toEqual({});

  await cluster.put({ [`${home}b`]: "new" });
  // The first attempt restores `a`, and fails when it comes to `b` alone.
  await ui.page.route("**/kv/txn", (route) => {
    const body = route.request().postData() ?? "";
    const isOnlyB = body.includes("request_put") && !body.includes(base64(`${home}a`));
    return isOnlyB ? route.abort() : route.continue();
  });
  await ui.click("undoThis", ui.toasts);
  await expect(ui.toasts).toContainText(ui.t("offline"));
  await ui.page.unroute("**/kv/txn");
  await ui.click("undoThis", ui.toasts);
  await ui.sees("undoKeptChanged", { count: 1 });
  await expect(ui.page.getByRole("main").getByRole("listitem")).toHaveText([`${home}a`]);
  expect(await cluster.content(home)).toEqual({ a: "1", b: "new" });
  expect(await cluster.pair(`${home}a`)).toMatchObject({ lease });
});

test("a lock shows its holder and who waits, in their order", async ({ ui, cluster, home }) => {
  const [waiter, holder] = [await cluster.grantLease(600), await cluster.grantLease(600)];
  const lock = (lease: string) =>
    cluster.call<{ key: string }>("lock/lock", { name: base64(`${home}job`), lease });
  const { key } = await lock(holder);
  const waiting = lock(waiter);
  await ui.open(cluster, `locks?prefix=${home}`);
  const line = (place: string, lease: string) => new RegExp(place + BigInt(lease).toString(16));
  const rows = ui.page.locator("tbody tr");
  await expect(rows).toHaveText([
    line(ui.t("holds"), holder),
    line(ui.t("waits", { place: 1 }), waiter),
  ]);
  await ui.audit();
  await cluster.call("lock/unlock", { key });
  await waiting;
  await expect(rows).toHaveText([line(ui.t("holds"), waiter)]);
});
