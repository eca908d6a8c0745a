/** The overview and the health in the header: when all is well, on a new server, and in an outage. */

import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { expect, type Locator } from "@playwright/test";
import type { MessageName, Values } from "../../src/messages";
import { base64, freePorts, type Member, ownAddress, passwordOf } from "../harness/cluster";
import { test } from "../harness/fixtures";
import { leaderName, listMembers } from "../harness/members";
import type { Ui } from "../harness/ui";

const main = (ui: Ui): Locator => ui.page.getByRole("main");
const stat = (ui: Ui, name: MessageName, within = main(ui)): Locator =>
  within.getByRole("group", { name: ui.t(name), exact: true });
const card = (ui: Ui, name: MessageName, values?: Values): Locator =>
  main(ui).getByRole("region", { name: ui.t(name, values), exact: true });
const health = (ui: Ui): Locator => ui.page.getByRole("button", { name: ui.t("health") });

test("the overview shows health, load, clients and changes, and each user a part", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put({ [`${home}early`]: "1" });
  await ui.page.goto(`${cluster.url}/`);
  await ui.signIn("root");
  await ui.sees("allHealthy");
  await expect(health(ui)).toContainText(ui.t("healthy"));
  await expect(stat(ui, "quorum")).toContainText(ui.t("mayFail", { count: 1 }));
  await expect(stat(ui, "leaderTitle")).toContainText((await leaderName(cluster)) ?? "?");
  await expect(stat(ui, "quota").getByRole("meter")).toHaveAttribute("aria-valuetext", /2 GiB/);
  await expect(stat(ui, "archive")).toContainText(ui.t("archiveOff"));
  await expect(card(ui, "members").locator("tbody tr")).toHaveCount(3);

  const changes = card(ui, "latestChanges").locator("tbody tr");
  await expect(changes.first()).toHaveText(new RegExp(`${home}early\\d+:\\d\\d:\\d\\droot`));
  await cluster.put({ [`${home}late`]: "2" });
  await expect(changes.first()).toContainText(`${home}late`);
  await expect(changes.nth(1)).toContainText(`${home}early`);

  const busiest = card(ui, "busiest");
  await ui.field("groupBy").selectOption("prefixes");
  const writes = main(ui).getByRole("figure", { name: ui.t("writesPerSecond") });
  await expect
    .poll(
      async () => {
        await cluster.put({ [`${home}busy/k`]: "" });
        return `${await busiest.innerText()} ${await writes.locator("b").allInnerTexts()}`;
      },
      { intervals: [20] },
    )
    .toMatch(new RegExp(`${home}busy/.* [1-9][\\d.]*$`, "s"));
  await ui.audit();

  await cluster.addUser(`${ui.language}-viewer`, { [home]: "READ" });
  await ui.signOut();
  await ui.signIn(`${ui.language}-viewer`);
  await expect(stat(ui, "keys")).toContainText(`3${ui.t("readableInStore", { store: "v3" })}`);
  await expect(changes.first()).toContainText(`${home}busy/k`);
  await expect(busiest).toHaveCount(0);
  await expect(ui.page.getByRole("alert")).toHaveCount(0);

  await ui.link("leases").click();
  await health(ui).click();
  await expect(stat(ui, "quorum", ui.page.getByRole("banner"))).toContainText(
    ui.t("upOfVoters", { up: 3, voters: 3 }),
  );
  await ui.audit();
  await ui.link("openOverview").click();
  await ui.sees("allHealthy");
});

test("the busiest clients are those of all members, and a missing one is named", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(3);
  await ui.open(cluster, "overview", "");
  await ui.field("groupBy").selectOption("prefixes");
  const readEverywhere = async () => {
    for (const { name, url } of cluster.members) {
      const body = JSON.stringify({ key: base64(`/via-${name}/k`) });
      await (await fetch(`${url}/v3/kv/range`, { method: "POST", body })).text();
    }
    return (await card(ui, "busiest").innerText()).match(/via-etcd-\d/g)?.length;
  };
  await expect.poll(readEverywhere, { intervals: [20] }).toBe(3);
  await cluster.members[2]?.kill();
  await ui.sees("notCounted", { name: "etcd-3" });
});

test("a new server says how to begin, and warns of what will go wrong", async ({
  ui,
  startCluster,
}, info) => {
  const archive = info.outputPath("archive");
  const [certificate, key] = [info.outputPath("tls.crt"), info.outputPath("tls.key")];
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 10";
  const files = ["-subj", "/CN=shop", "-out", certificate, "-keyout", key];
  execFileSync("openssl", [...request.split(" "), ...files], { stdio: "pipe" });
  mkdirSync(archive);
  const tlsHost = ownAddress();
  const flags = [
    `--archive-url=file://${archive}`,
    "--quota-backend-bytes=4000000",
    `--cert-file=${certificate}`,
    `--key-file=${key}`,
    `--listen-console-urls=https://${tlsHost}:${await freePorts(tlsHost, 1)}`,
  ];
  const cluster = await startCluster(1, flags);
  await ui.open(cluster, "", "");
  const begin = card(ui, "beginTitle");
  await expect(ui.link("beginButton")).toHaveAttribute("href", "#/keys?new=1");
  await expect(begin).toContainText(`etcdctl --endpoints=${cluster.url} put /app/greeting hello`);
  await expect(stat(ui, "quorum")).toContainText(ui.t("singleMember"));
  await expect(stat(ui, "certificates")).toContainText(ui.t("daysLeft", { count: 9 }));
  await expect(health(ui)).toContainText(ui.t("endsSoonShort"));
  await ui.sees("certificateOf", {
    purpose: ui.t("clientCertificate"),
    name: "shop",
    members: "etcd-1",
  });
  await ui.audit();

  const curl = await begin.locator("code").last().innerText();
  const [, url = "", body] = /^curl (\S+) -d '(.*)'$/.exec(curl) ?? [];
  await cluster.put({ "/old": "data" }, "v2");
  await ui.page.reload();
  await ui.sees("dataInV2", { count: 1 });
  await expect(ui.link("showV2Keys")).toHaveAttribute("href", "#/keys?store=v2");
  await expect(begin).toHaveCount(0);
  await fetch(url, { method: "POST", body });
  expect(await cluster.content("/app/")).toEqual({ greeting: "hello" });
  await expect(stat(ui, "archive")).toContainText(ui.t("safeUntil", { revision: 2 }));
  await expect(ui.link("showV2Keys")).toHaveCount(0);

  renameSync(archive, `${archive}.moved`);
  writeFileSync(archive, "no folder");
  await cluster.putMany(33, (at) => [`/big/${at}`, "x".repeat(100_000)], 1);
  await ui.sees("nearlyFullAdvice");
  await ui.sees("archiveFailsTitle");
});

test("an outage is explained, and what is known stays when the member is gone", async ({
  ui,
  startCluster,
}, info) => {
  const archive = info.outputPath("archive");
  mkdirSync(archive);
  const cluster = await (await startCluster(3, [`--archive-url=file://${archive}`])).enableAuth();
  const [name, listed] = [await leaderName(cluster), await listMembers(cluster)];
  const addressOf = (member: Member) =>
    String(listed.find((it) => it.name === member.name)?.peerURLs);
  const leader = cluster.members.find((member) => member.name === name);
  const [local, other] = cluster.members.filter((member) => member !== leader);
  if (!leader || !local || !other) throw new Error("the cluster has no leader");
  // Only the leader knows the time that a lease has left. An empty list needs no leader.
  await cluster.grantLease(3000);
  await ui.open(local, "overview");
  await ui.sees("allHealthy");
  await expect(stat(ui, "archive")).toContainText(ui.t("safeUntil", { revision: 1 }));

  await other.kill();
  await expect(health(ui)).toContainText(ui.t("downShort", { name: other.name }));
  const down = main(ui).getByRole("status").filter({ hasText: other.name });
  await expect(down.locator("b")).toHaveText(/\d+:\d\d:\d\d/);
  await expect(down).toContainText(ui.t("failureRefused", { address: addressOf(other) }));
  await down.getByText(ui.t("ifDataLost")).click();
  await expect(down.getByText(/^etcdctl .* member replace/)).toBeVisible();
  await expect(stat(ui, "quorum")).toContainText(ui.t("noneMayFail"));

  await leader.kill();
  await ui.page.reload();
  await ui.sees("noQuorumTitle", { amount: 1, voters: 3, needed: 2 });
  await expect(stat(ui, "quorum")).toContainText(ui.t("upOfVoters", { up: 1, voters: 3 }));
  await expect(health(ui)).toContainText("1/3");
  await ui.sees("failureRefused", { address: addressOf(leader) });
  await expect(health(ui)).toContainText(ui.t("noQuorumShort"));
  await expect(stat(ui, "leaderTitle")).toContainText(ui.t("nobody"));
  await expect(stat(ui, "keys").getByRole("link")).toHaveText("0");
  await ui.sees("noWriter");
  await ui.audit();
  await ui.go("leases");
  await ui.sees("waitsForLeader");
  await ui.go("overview");

  await local.kill();
  await ui.sees("goneTitle");
  await expect(health(ui)).toContainText(ui.t("goneShort"));
  await expect(main(ui).locator(".verdict")).toContainText(/\d+:\d\d:\d\d/);
  await expect(card(ui, "members").locator("tbody tr")).toHaveCount(3);
  await ui.audit();
});

test("plots show requests, size, and percentiles of latency and fsync, by the clock", async ({
  ui,
  cluster,
  home,
}) => {
  await ui.open(cluster, "metrics");
  await expect(ui.page.locator("figure canvas")).toHaveCount(6);
  await cluster.put({ [`${home}k`]: "v" });
  const chart = (title: MessageName) => ui.page.getByRole("figure", { name: ui.t(title) });
  for (const [title, name] of [
    ["requests", "writes"],
    ["databaseSize", "inUse"],
    ["writeLatency", "p50"],
    ["writeLatency", "p99"],
    ["logSync", "mean"],
  ] as const) {
    const highest = chart(title)
      .getByRole("row", { name: ui.t(name) })
      .getByRole("cell")
      .last();
    await expect(highest).toHaveText(/[1-9]/);
  }
  await expect(chart("requests").getByRole("columnheader").first()).toHaveText(/^\d+:\d\d:\d\d$/);
  await ui.field("period").selectOption("60");
  await expect(ui.page).toHaveURL(/minutes=60/);
  await ui.audit();
});

test("a hidden tab asks for nothing until it is shown", async ({ ui, cluster }) => {
  const asked: string[] = [];
  ui.page.on("request", (request) => asked.push(request.url()));
  const setHidden = (value: boolean) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  };
  await ui.page.addInitScript(setHidden, true);
  await ui.open(cluster, "overview");
  await ui.sees("loadingMembers");
  expect(asked.filter((url) => /etch\/(members|cluster-top|samples|summary)/.test(url))).toEqual(
    [],
  );
  await ui.page.evaluate(setHidden, false);
  await expect(card(ui, "busiest").getByRole("table")).toContainText("root");
});

test("a user whom only v2 knows gets an overview of that store", async ({ ui, cluster, home }) => {
  const user = `${ui.language}-only-v2`;
  await cluster.put({ [`${home}k`]: "v" }, "v2");
  const permissions = { kv: { read: [`${home}*`] } };
  await cluster.v2("PUT", `auth/roles/${user}`, { role: user, permissions });
  await cluster.v2("PUT", `auth/users/${user}`, {
    user,
    password: passwordOf(user),
    roles: [user],
  });
  await ui.open(cluster, "overview", user);
  await expect(stat(ui, "keys")).toContainText(`1${ui.t("readableInStore", { store: "v2" })}`);
  await expect(health(ui)).toContainText(ui.t("hasLeaderNow"));
  await expect(ui.page.getByRole("alert")).toHaveCount(0);
});
