/** Performs and undoes every action that offers Undo, and compares the whole store. */

import { expect } from "@playwright/test";
import {
  ACTIONS,
  type Action,
  accountMenu,
  menu,
  perform,
  seed,
  stateOf,
  writes,
} from "../harness/actions";
import { undo } from "../harness/bulk";
import { base64 } from "../harness/cluster";
import { below, STORES, test } from "../harness/fixtures";

for (const store of STORES) {
  for (const [name, [link, prepare, onlyIn = store]] of Object.entries<Action>(ACTIONS)) {
    if (onlyIn !== store) continue;
    test(`${store}: ${name}, then undo`, async ({ ui, startCluster }) => {
      const cluster = await seed(await startCluster(1), store);
      const before = await stateOf(cluster, store);
      await ui.open(cluster, `${link}&store=${store}`, "");
      await perform(ui, prepare);
      await expect(ui.button("undoThis")).toBeVisible();
      expect(await stateOf(cluster, store)).not.toEqual(before);
      await undo(ui);
      expect(await stateOf(cluster, store)).toEqual(before);
    });
  }

  test(`${store}: Undo of a deleted role is retried after the member was gone`, async ({
    ui,
    startCluster,
  }) => {
    const cluster = await seed(await startCluster(1), store);
    const before = await stateOf(cluster, store);
    await ui.open(cluster, `users?store=${store}`, "");
    await perform(ui, accountMenu("dev", "delete"));

    // The member seems gone from each write on, until the user tries again.
    let isGone = false;
    await ui.page.route(/api\/v\d\/auth\//, async (route) => {
      const isWrite = !isGone && writes(route.request());
      if (!isGone && !isWrite) return route.continue();
      if (isWrite) await route.fetch();
      isGone = true;
      await route.abort();
    });
    // The role, and then its first permission.
    for (const _ of ["role", "permission"]) {
      await ui.click("undoThis");
      await expect.poll(() => isGone).toBe(true);
      await expect(ui.toasts).toContainText(ui.t("offline"));
      isGone = false;
    }
    await ui.page.unrouteAll({ behavior: "wait" });
    await undo(ui);
    expect(await stateOf(cluster, store)).toEqual(before);
  });
}

test("v3: each of five deletes keeps its Undo", async ({ ui, cluster, home }) => {
  const pairs = { a: "1", b: "2", c: "3", d: "4", e: "5" };
  await cluster.put(below(home, pairs));
  await ui.open(cluster, `keys?prefix=${home}`);
  for (const [name, value] of Object.entries(pairs)) {
    await ui.row(name).click();
    await expect(ui.editor()).toHaveText(value);
    await perform(ui, menu("delete"));
  }
  await expect(ui.button("undoThis")).toHaveCount(3);
  const [page, toasts] = await Promise.all(
    [ui.page.getByRole("main"), ui.toasts].map((it) => it.boundingBox()),
  );
  expect(toasts?.y, "the messages cover nothing").toBeGreaterThanOrEqual(
    (page?.y ?? 0) + (page?.height ?? 0),
  );
  await ui.toasts.getByText(ui.t("earlierActions", { count: 2 })).click();
  await expect(ui.button("undoThis")).toHaveCount(5);
  await expect(ui.toasts.getByRole("paragraph")).toContainText(Object.keys(below(home, pairs)));
  await ui.audit();
  for (const _ of Object.keys(pairs)) await undo(ui);
  expect(await cluster.content(home)).toEqual(pairs);
});

test("v3: an edit can be undone after later actions on its key were undone", async ({
  ui,
  startCluster,
}) => {
  const cluster = await seed(await startCluster(1), "v3");
  const before = await stateOf(cluster, "v3");
  await ui.open(cluster, "keys?key=/app/timed", "");
  await perform(ui, ACTIONS["edit a key"][1]);
  for (const [link, prepare] of [ACTIONS["delete a folder"], ACTIONS["revoke a lease"]]) {
    await ui.go(link);
    await perform(ui, prepare);
    await undo(ui);
  }
  await undo(ui);
  expect(await stateOf(cluster, "v3")).toEqual(before);
});

test("v3: Undo does not give users someone else's role of the same name", async ({
  ui,
  startCluster,
}) => {
  const cluster = await seed(await startCluster(1), "v3");
  await ui.open(cluster, "users", "");
  await perform(ui, accountMenu("dev", "delete"));
  await cluster.addUser("dev", { "/other/": "READWRITE" });
  const before = await stateOf(cluster, "v3");
  await ui.click("undoThis");
  await ui.sees("roleRecreated", { name: "dev" });
  expect(await stateOf(cluster, "v3")).toEqual(before);
});

for (const [action, name, method, request] of [
  ["add a role", "ops", "auth/user/grant", { user: "ann", role: "ops" }],
  [
    "change a permission",
    "dev",
    "auth/role/revoke",
    { role: "dev", key: base64("/app/"), range_end: base64("/app0") },
  ],
] as const) {
  test(`v3: Undo of "${action}" keeps someone else's later change`, async ({
    ui,
    startCluster,
  }) => {
    const cluster = await seed(await startCluster(1), "v3");
    await ui.open(cluster, "users", "");
    await perform(ui, ACTIONS[action][1]);
    await cluster.call(method, request);
    const before = await stateOf(cluster, "v3");
    await ui.click("undoThis");
    await ui.sees("accountChanged", { name });
    expect(await stateOf(cluster, "v3")).toEqual(before);
  });
}
