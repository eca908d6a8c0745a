/** Taking changes back: Undo in the message after a write, and the revert of a folder. */

import { expect } from "@playwright/test";
import { choose, pickFile, undo, untick } from "../harness/bulk";
import { base64 } from "../harness/cluster";
import { below, STORES, test } from "../harness/fixtures";

for (const store of STORES) {
  test(`${store}: Undo keeps the expiry, and someone else's change`, async ({
    ui,
    cluster,
    home,
  }) => {
    const pairs = below("app/", { a: "1", "deep/b": "2", timed: "3" });
    await cluster.put(below(home, pairs), store);
    const timed = `${home}app/timed`;
    const lease = await cluster.grantLease(3600);
    if (store === "v3") await cluster.put({ [timed]: "3" }, store, lease);
    else await cluster.v2("PUT", `keys${timed}`, { value: "3", ttl: 3600 });
    await ui.open(cluster, `keys?store=${store}&prefix=${home}app/`);
    await choose(ui, "import");
    await ui.field("replaceExisting").check();
    await pickFile(ui, "a.json", Buffer.from('{"a": "x", "timed": "x", "new": {"c": "x"}}'));
    await ui.confirm("import");
    await cluster.put({ [`${home}app/a`]: "theirs" }, store);
    await undo(ui);
    await ui.sees("undoKeptChanged", { count: 1 });
    expect(await cluster.content(home, store)).toEqual({ ...pairs, "app/a": "theirs" });
    if (store === "v3") return expect(await cluster.pair(timed)).toMatchObject({ lease });
    const { node } = await cluster.v2<{ node: { ttl: number } }>("GET", `keys${timed}`);
    expect(node.ttl).toBeGreaterThan(3400);
  });
}

test("a folder is reverted to a time, and that is undone", async ({ ui, cluster, home }) => {
  const [live, ended] = [await cluster.grantLease(3600), await cluster.grantLease(3600)];
  const app = `${home}app/`;
  await cluster.put(below(app, { changed: "1", same: "2" }));
  await cluster.put({ [`${app}deleted`]: "3" }, "v3", live);
  await cluster.put({ [`${app}expired`]: "4" }, "v3", ended);
  const revision = (await cluster.pair(`${app}expired`))?.mod_revision ?? "";
  const then = Date.now();
  await expect.poll(Date.now).toBeGreaterThan(then);
  await cluster.put({
    ...below(app, { changed: "5", same: "2", added: "6" }),
    [`${home}app2`]: "7",
  });
  await cluster.call("kv/deleterange", { key: base64(`${app}deleted`) });
  await cluster.put({ [`${app}lock`]: "8" }, "v3", live);
  await cluster.call("lease/revoke", { ID: ended });
  const present = await cluster.content(home);

  await ui.open(cluster, `keys?folder=${app}`);
  await choose(ui, "revertFolder");
  await ui.enter("revertTo", "soon");
  await ui.sees("badMoment", { text: "soon" });
  await ui.enter("revertTo", new Date(then).toISOString());
  await expect(ui.dialog).toContainText(ui.t("backToTime", { revision }).slice(0, -2));
  await expect(ui.dialog.getByRole("listitem")).toContainText(
    (
      [
        "effectDeleted",
        "effectReplaced",
        "effectLeased",
        "effectLeaseEnded",
        "effectLeased",
      ] as const
    ).map((it) => ui.t(it)),
  );
  await ui.audit();
  await ui.confirm("revertFolder");
  expect(await cluster.content(home)).toEqual({
    ...below("app/", { changed: "1", same: "2", lock: "8" }),
    app2: "7",
  });
  expect(await cluster.pair(`${app}lock`)).toMatchObject({ lease: live });
  expect(
    await cluster.call("etch/changes", { key: base64(`${app}changed`), limit: 1 }),
  ).toMatchObject({ changes: [{ cause: "revert", user: "root" }] });
  await undo(ui);
  expect(await cluster.content(home)).toEqual(present);
});

test("Restore brings back no key without the expiry that it had", async ({ ui, cluster, home }) => {
  const key = `${home}lock`;
  const lease = await cluster.grantLease(3600);
  await cluster.put({ [key]: "held" }, "v3", lease);
  await cluster.call("lease/revoke", { ID: lease });
  await ui.open(cluster, `keys?key=${key}`);
  await ui.link("history").click();
  await ui.restoreButton.click();
  await ui.sees("restoreExpired");
  expect(await cluster.content(home)).toEqual({});

  await cluster.v2("PUT", `keys${key}`, { value: "held", ttl: 3600 });
  await cluster.v2("DELETE", `keys${key}`);
  await ui.go(`keys?store=v2&key=${key}`);
  await ui.link("history").click();
  await ui.restoreButton.click();
  await ui.sees("valueRestored", { key });
  const { node } = await cluster.v2<{ node: { ttl: number } }>("GET", `keys${key}`);
  expect(node.ttl).toBeGreaterThan(3400);
});

test("a deleted folder comes back from its line in Changes", async ({ ui, cluster, home }) => {
  const folder = below("teams/pay/", { a: "1", "deep/b": "2" });
  await cluster.put(below(home, { ...folder, "teams/other": "old" }));
  const [key, range_end] = [`${home}teams/pay/`, `${home}teams/pay0`].map(base64);
  await cluster.call("kv/deleterange", { key, range_end });
  await cluster.put({ [`${home}teams/other`]: "later" });
  await ui.open(cluster, `changes?prefix=${home}`);
  await ui.click("revertToBefore", ui.page.getByRole("listitem").nth(1));
  await ui.sees("willChange", { count: 2 });
  await ui.confirm("revertFolder");
  expect(await cluster.content(home)).toEqual({ ...folder, "teams/other": "later" });
});

test("a key comes back from its line in Changes, and one with a longer name stays", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put(below(home, { db: "old", db2: "old" }));
  await cluster.put(below(home, { db: "wrong", db2: "later" }));
  await ui.open(cluster, `changes?prefix=${home}`);
  await ui.click("revertToBefore", ui.page.getByRole("listitem").nth(1));
  await ui.sees("willChange", { count: 1 });
  await ui.confirm("revertFolder");
  expect(await cluster.content(home)).toEqual({ db: "old", db2: "later" });
});

test("what cannot come back is named: an ended lease, and a compacted past", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  const lease = await cluster.grantLease(3600);
  await cluster.put({ "/my app/leased": "1" }, "v3", lease);
  await cluster.put({ "/my app/plain": "2" });
  await ui.open(cluster, "keys?prefix=/my%20app/", "");
  await choose(ui, "delete");
  await ui.confirm("delete");
  await cluster.call("lease/revoke", { ID: lease });
  await undo(ui);
  await ui.sees("undoKeptEnded", { count: 1 });
  expect(await cluster.content("/my app/")).toEqual({ plain: "2" });

  const revision = (await cluster.pair("/my app/plain"))?.mod_revision ?? "";
  await choose(ui, "delete");
  await ui.confirm("delete");
  await cluster.call("kv/compaction", { revision: Number(revision) + 1 });
  await ui.click("undoThis", ui.toasts);
  await ui.sees("undoCompacted", { revision });
  await choose(ui, "revertFolder");
  await ui.enter("revertTo", revision);
  await ui.sees("revertCompacted", { revision });
  await expect(ui.dialog.getByRole("code")).toHaveText(
    `etcdctl --endpoints=${cluster.url} revert --from "$ETCD_ARCHIVE_URL" --to-revision ${revision} --prefix '/my app/'`,
  );
  await ui.click("anHourAgo");
  await expect(ui.dialog.getByRole("code")).toContainText("--to-time");
  expect(await cluster.content("/my app/")).toEqual({});

  await ui.click("cancel");
  await ui.go("keys?prefix=/");
  await choose(ui, "revertFolder");
  await ui.enter("revertTo", revision);
  await expect(ui.dialog.getByRole("code")).toContainText("--prefix --allow-root /");
});

test("a revert to a time does not cross changes without a time", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.put({ "/app/a": "1" });
  // This commits the put with its time, which a replay without authors would lose.
  await cluster.call("maintenance/defragment", {});
  await cluster.members[0]?.restart("--record-authors=false");
  await cluster.put({ "/app/b": "2" });
  const now = new Date().toISOString();
  await ui.open(cluster, "keys?prefix=/app/", "");
  await choose(ui, "revertFolder");
  await ui.enter("revertTo", now);
  await ui.sees("momentUncertain", { first: "2", last: "3" });
});

test("v3: a row of Changes reverts only the keys of its revision", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put(below(home, { "0/k": "old", "1/k": "old", other: "old" }));
  await cluster.putMany(3, (at) => [`${home}${at}/k`, "wrong"]);
  const later = { other: "later", "0/new": "later" };
  await cluster.put(below(home, later));
  await ui.open(cluster, `changes?prefix=${home}`);
  await ui.click("revertToBefore", ui.page.getByRole("listitem").nth(2));
  await expect(ui.dialog.getByRole("listitem")).toHaveCount(3);
  await untick(ui, `${home}1/k`);
  await ui.audit();
  await ui.confirm("revertFolder");
  expect(await cluster.content(home)).toEqual({ "0/k": "old", "1/k": "wrong", ...later });
});

test("v3: a row of Changes reverts a revision that spans several pages", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.putMany(1100, (at) => [`${home}app/${at}`, "1"]);
  const before = await cluster.content(home);
  await cluster.call("kv/deleterange", {
    key: base64(`${home}app/`),
    range_end: base64(`${home}app0`),
  });
  await cluster.put({ [`${home}other`]: "later" });
  await ui.open(cluster, `changes?prefix=${home}`);
  await ui.click("revertToBefore", ui.page.getByRole("listitem").nth(1));
  await ui.confirm("revertFolder");
  expect(await cluster.content(home)).toEqual({ ...before, other: "later" });
});
