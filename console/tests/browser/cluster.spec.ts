/** Members, maintenance and alarms; and the console while members fail. */

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { expect } from "@playwright/test";
import { ETCDUTL } from "../harness/cluster";
import { test } from "../harness/fixtures";

test("members are listed, a snapshot is downloaded, and the history is compacted", async ({
  ui,
  cluster,
  home,
}, info) => {
  for (const value of ["1", "2"]) await cluster.put({ [`${home}k`]: value });
  await cluster.put({ [`${home}later`]: "" });
  const revision = (await cluster.pair(`${home}later`))?.mod_revision ?? "";
  await ui.open(cluster, "cluster");
  const rows = ui.page.locator("tbody tr");
  await expect(rows).toHaveText(
    [1, 2, 3].map((it) => new RegExp(`^etcd-${it}.*\\(etch\\)0\\d.*GiB`)),
  );
  await expect(rows.getByText(ui.t("leader"), { exact: true })).toHaveCount(1);
  await ui.audit();

  const file = info.outputPath("snapshot.db");
  writeFileSync(file, await ui.download("snapshot"));
  // A restore checks the SHA-256 at the end of the file.
  execFileSync(ETCDUTL, ["snapshot", "restore", file, "--data-dir", info.outputPath("restored")], {
    stdio: "pipe",
  });

  await ui.click("defragment");
  await ui.confirm("defragment");
  await ui.click("compact");
  await ui.field("revision").fill(revision);
  await ui.confirm("compact");
  await ui.go(`keys?key=${home}k&tab=history`);
  await expect(ui.page.getByRole("navigation", { name: ui.t("history") })).toHaveText(
    ui.t("compactedAt", { revision }),
  );
  await expect(ui.editor("after")).toHaveText("2");
});

test("each alarm has a button that solves it", async ({ ui, startCluster }) => {
  const cluster = await (
    await startCluster(3, ["--quota-backend-bytes=4000000", "--quota-alarm=manual"])
  ).enableAuth();
  const fill = async () => {
    for (let puts = 0; puts < 500; puts++) await cluster.put({ "/big": "x".repeat(200_000) });
  };
  await expect(fill()).rejects.toThrow("space exceeded");
  await ui.open(cluster, "keys?key=/small");
  await ui.click("save");
  await ui.sees("noSpace");
  await ui.link("hasAlarm").click();
  await ui.click("freeSpace");
  await ui.audit();
  await ui.confirm("freeSpace");
  await expect(ui.page.getByRole("alert")).toHaveCount(0);
  await cluster.put({ "/small": "fits" });

  const { members } = await cluster.call<{ members: { ID: string; name: string }[] }>(
    "cluster/member/list",
  );
  const memberID = members.find(({ name }) => name === "etcd-3")?.ID;
  await cluster.call("maintenance/alarm", { action: "ACTIVATE", alarm: "CORRUPT", memberID });
  await ui.sees("CORRUPT", { names: "etcd-3" });
  await ui.click("disarm");
  await ui.confirm("disarm");
  await expect(ui.page.getByRole("alert")).toHaveCount(0);
  await cluster.call("maintenance/alarm", { action: "ACTIVATE", alarm: "CORRUPT", memberID });
  const remove = { name: ui.t("removeMember", { name: "etcd-3" }) };
  await ui.page.getByRole("button", remove).click();
  // A cluster refuses changes of its members until they have been connected for five seconds.
  await expect.poll(() => cluster.members[0].uptimeMs).toBeGreaterThan(6000);
  await ui.dialog.getByRole("button", remove).click();
  await expect(ui.page.locator("tbody tr")).toHaveCount(2);
  await expect(ui.page.getByRole("alert")).toHaveCount(0);
  await cluster.put({ "/small": "works" });
});

test("a member dies while a key is edited", async ({ ui, startCluster }) => {
  const cluster = await (await startCluster(3)).enableAuth();
  const [first, second, third] = cluster.members;
  await cluster.put({ "/k": "stored" });
  await ui.open(cluster, "cluster");
  await expect(ui.page.locator("tbody tr")).toHaveCount(3);
  await ui.go("keys?key=/k");
  await ui.type(" typed");
  await first.kill();
  await ui.click("save");
  await ui.sees("offline");
  await expect(ui.page.getByRole("link", { name: "etcd-2" })).toHaveAttribute(
    "href",
    `${second?.url}/console/#/keys?key=/k`,
  );
  await first.start();
  await expect(ui.page.getByRole("link", { name: "etcd-2" })).toBeHidden();
  await ui.save();
  await cluster.logIn();
  expect(await cluster.content("/")).toEqual({ k: "stored typed" });

  await third?.kill();
  await ui.link("cluster").click();
  await expect(ui.page.getByRole("row", { name: "etcd-3" })).toContainText(ui.t("unreachable"));
  await second?.kill();
  await ui.sees("noLeader");
  await ui.go("keys?key=/k");
  await expect(ui.editor()).toHaveText("stored typed");
});

test("a save whose answer is lost is repeated without a conflict", async ({
  ui,
  cluster,
  home,
}) => {
  await ui.open(cluster, `keys?key=${home}k`);
  await ui.type("once");
  await ui.page.route("**/kv/txn", (route) => route.fetch().then(() => route.abort()), {
    times: 1,
  });
  await ui.click("save");
  await ui.sees("offline");
  await ui.save();
  expect(await cluster.pair(`${home}k`)).toMatchObject({ version: "1" });
});
