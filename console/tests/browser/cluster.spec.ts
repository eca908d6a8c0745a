/** Members, maintenance and alarms; and the console while members fail. */

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { expect } from "@playwright/test";
import type { MessageName } from "../../src/messages";
import { loseResponse, onNextWrite } from "../harness/actions";
import { ETCDUTL, freePorts, Member, ownAddress } from "../harness/cluster";
import { etcdctl } from "../harness/faults";
import { test } from "../harness/fixtures";
import { leaderName, listMembers, startLearner } from "../harness/members";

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
  await expect(rows).toHaveText([1, 2, 3].map((it) => new RegExp(`etcd-${it}.*GiB.*\\(etch\\)$`)));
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
  await ui.sees("defragmented", { name: "etcd-1" });
  await ui.click("compact");
  await ui.field("revision").fill(revision);
  await ui.confirm("compact");
  await ui.sees("historyCompacted", { revision });
  await ui.go(`keys?key=${home}k&tab=history`);
  await expect(ui.page.getByRole("navigation", { name: ui.t("history") })).toContainText(
    ui.t("compactedAt", { revision }),
  );
  await expect(ui.editor("after")).toHaveText("2");
});

test("a member is added, started, promoted, made leader and removed", async ({
  ui,
  startCluster,
}, info) => {
  const cluster = await startCluster(1);
  const host = ownAddress();
  const [clientUrl = "", peerUrl = ""] = (await freePorts(host, 2)).map(
    (port) => `http://${host}:${port}`,
  );
  const choose = async (name: string, item: MessageName) => {
    await ui.page.getByRole("button", { name: ui.t("actionsFor", { name }) }).click();
    await ui.page.getByRole("menuitem", { name: ui.t(item) }).click();
    await expect(ui.dialog.getByRole("heading")).toContainText(name);
  };
  await ui.open(cluster, "cluster", "");
  await ui.click("addMember");
  await ui.field("name", ui.dialog).fill("it's");
  await ui.field("peerUrl").fill("10.0.0.14");
  await ui.click("addMember", ui.dialog);
  await ui.sees("badPeerUrl");
  await ui.field("asLearner").uncheck();
  await ui.sees("thenNoQuorum");
  await ui.audit();
  await ui.field("asLearner").check();
  await ui.field("peerUrl").fill(peerUrl);
  await ui.click("addMember", ui.dialog);
  await ui.sees("memberAdded", { name: "it's" });
  expect(await listMembers(cluster)).toContainEqual(
    expect.objectContaining({ peerURLs: [peerUrl], isLearner: true }),
  );
  await ui.field("clientUrl").fill(clientUrl);
  await ui.audit();
  // A shell takes the command apart, as it would for the user.
  const command = await ui.dialog.locator("code").innerText();
  const words = execFileSync("sh", ["-c", `printf '%s\\n' ${command}`], { encoding: "utf8" });
  const flags = [...words.trim().split("\n").slice(1), `--data-dir=${info.outputPath("data")}`];
  await ui.confirm("close");
  await ui.sees("notStartedTitle", { address: peerUrl });

  const added = new Member("it's", clientUrl, [...flags, "--election-timeout=5000"]);
  cluster.members.push(added);
  await added.start();
  await choose("it's", "promote");
  await ui.sees("quorumAfter", { needed: 2, voters: 2, up: 2 });
  await ui.confirm("promote");
  await ui.sees("memberPromoted", { name: "it's" });
  await ui.sees("addThirdAdvice");
  await choose("it's", "makeLeader");
  await ui.confirm("makeLeader");
  await ui.sees("leaderMoved", { name: "it's" });
  expect(await leaderName(cluster)).toBe("it's");
  await ui.page.getByRole("button", { name: ui.t("actionsFor", { name: "it's" }) }).click();
  await ui.page.getByRole("menuitem", { name: `${ui.t("handOver")} etcd-1` }).click();
  await ui.confirm("makeLeader");
  await choose("it's", "removeMember");
  await ui.sees("thenNoneMayFail");
  await ui.audit();
  // A cluster refuses to remove a voter until that has been connected for five seconds.
  await expect.poll(() => added.uptimeMs).toBeGreaterThan(6000);
  await ui.confirm("removeMember");
  await ui.sees("memberRemoved", { name: "it's" });
  expect(await listMembers(cluster)).toMatchObject([{ name: "etcd-1" }]);
});

test("two voters are warned of, with a button that promotes the learner", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(2, ["--strict-reconfig-check=false"]);
  await startLearner(cluster, "third");
  await ui.open(cluster, "overview", "");
  await ui.sees("promoteAdvice", { name: "third" });
  await ui.click("promote");
  await ui.confirm("promote");
  await ui.sees("allHealthy");
  expect((await listMembers(cluster)).filter((it) => !it.isLearner)).toHaveLength(3);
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
  await ui.link("seeWhatToDo").click();
  await ui.click("freeSpace");
  await ui.audit();
  await ui.confirm("freeSpace");
  await ui.sees("spaceFreed");
  await expect(ui.page.getByRole("alert")).toHaveCount(0);
  await cluster.put({ "/small": "fits" });

  // Removing the leader would cost an election.
  const suspect = (await leaderName(cluster)) === "etcd-3" ? "etcd-2" : "etcd-3";
  const memberID = (await listMembers(cluster)).find(({ name }) => name === suspect)?.ID;
  await cluster.call("maintenance/alarm", { action: "ACTIVATE", alarm: "CORRUPT", memberID });
  await ui.sees("CORRUPT", { names: suspect });
  await ui.click("disarm");
  await ui.confirm("disarm");
  await expect(ui.page.getByRole("alert")).toHaveCount(0);
  await cluster.call("maintenance/alarm", { action: "ACTIVATE", alarm: "CORRUPT", memberID });
  await ui.page.getByRole("button", { name: ui.t("removeNamed", { name: suspect }) }).click();
  // A cluster refuses changes of its members until they have been connected for five seconds.
  await expect.poll(() => cluster.members[0].uptimeMs).toBeGreaterThan(6000);
  await ui.confirm("removeMember");
  const members = ui.page.getByRole("table", { name: ui.t("members") });
  await expect(members.locator("tbody tr")).toHaveCount(2);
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
  await expect(ui.details).toContainText(ui.t("offline"));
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
  await ui.sees("noQuorumAdvice");
  await expect(ui.button("addMember")).toHaveCount(0);
  await ui.link("metrics").click();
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
  await ui.page.route("**/etch/history", (route) => route.abort());
  await onNextWrite(ui, loseResponse);
  await ui.click("save");
  await expect(ui.details).toContainText(ui.t("offline"));
  await ui.save();
  expect(await cluster.pair(`${home}k`)).toMatchObject({ version: "1" });
});

test("a new member needs a name of its own, which the page keeps", async ({ ui, startCluster }) => {
  await ui.open(await startCluster(1), "cluster", "");
  await ui.click("addMember");
  await ui.field("name", ui.dialog).fill("etcd-1");
  await ui.enter("peerUrl", "http://127.0.0.1:1");
  await ui.sees("nameTaken", { name: "etcd-1" });
  await ui.enter("name", "fresh");
  await ui.confirm("close");

  await ui.page.reload();
  await ui.click("showStartCommand");
  await expect(ui.dialog.getByRole("code")).toContainText("--name=fresh");
});

test("a full quota is not taken for a weak quorum", async ({ ui, startCluster }) => {
  const cluster = await startCluster(3);
  await cluster.call("maintenance/alarm", { action: "ACTIVATE", alarm: "NOSPACE", memberID: "1" });
  await ui.open(cluster, "overview", "");
  await expect(ui.page.getByRole("group", { name: ui.t("quorum") })).toContainText(
    ui.t("quorumHolds", { needed: 2 }),
  );
});

test("limits and the used space are shown by prefix", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await etcdctl(cluster.members, "limit", "set", "/ml/", "--size=1MiB");
  await cluster.put({ "/pay/a": "x".repeat(200_000) });
  for (const digit of "123") await cluster.put({ "/ml/model": digit.repeat(102_400) });
  await ui.open(cluster, "cluster", "");
  await expect(ui.account("/ml/")).toContainText(
    ui.t("usedOfLimit", { used: "100 KiB", limit: "1 MiB" }),
  );

  await ui.click("usedSpace");
  await expect(ui.dialog.getByRole("rowheader")).toHaveText(["/ml/", "/pay/"]);
  await ui.audit();
  await ui.field("byWriter").check();
  await expect(ui.dialog.getByRole("rowheader")).toHaveText([/^127\./]);
});
