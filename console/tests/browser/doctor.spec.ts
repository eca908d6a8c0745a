/** Broken clusters: `etcdctl doctor` and the page name the cause, and "may fail" is put to the test. */

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:tls";
import { expect } from "@playwright/test";
import type { MessageName } from "../../src/messages";
import { type Cluster, freePorts, type Member, ownAddress } from "../harness/cluster";
import {
  canWrite,
  doctor,
  endSlowSyncs,
  etcdctl,
  firewall,
  flagOf,
  restart,
  slowSyncs,
} from "../harness/faults";
import { test } from "../harness/fixtures";
import { leaderName, listMembers } from "../harness/members";
import type { Ui } from "../harness/ui";

test.describe.configure({ mode: "parallel" });
test.afterEach(endSlowSyncs);

/** Three members by their first roles. The page is that of `leader`. */
interface Scene {
  cluster: Cluster;
  leader: Member;
  victim: Member;
  other: Member;
}

interface Case {
  flags?: () => string[];
  cause: (scene: Scene) => Promise<unknown>;
  kind: string;
  /** Whether the finding must name the victim. */
  blames?: boolean;
  text: MessageName;
  code: number;
  mayFail: number;
  afterwards?: (scene: Scene, ui: Ui) => Promise<void>;
}

const path = (name: string) => test.info().outputPath(name);

async function idOf(cluster: Cluster, { name }: Member): Promise<bigint> {
  return BigInt((await listMembers(cluster)).find((it) => it.name === name)?.ID ?? 0);
}

async function wipe(member: Member): Promise<void> {
  await member.kill();
  rmSync(flagOf(member, "data-dir"), { recursive: true });
}

const CASES: Record<string, Case> = {
  "a wiped member": {
    cause: async ({ victim }) => {
      await wipe(victim);
      await restart(victim, [
        `--initial-cluster=${victim.name}=${flagOf(victim, "listen-peer-urls")}`,
      ]);
    },
    kind: "foreign",
    blames: true,
    text: "foreignTitle",
    code: 2,
    mayFail: 0,
    afterwards: async ({ cluster, leader, victim }, ui) => {
      await ui.sees("upOfVoters", { up: 2, voters: 3 });
      await ui.audit();
      expect((await doctor([victim])).findings).toMatchObject([{ kind: "foreign-peers" }]);
      const [, command = ""] =
        /`etcdctl (.*)`/.exec((await doctor([leader])).findings[0]?.remedy ?? "") ?? [];
      await wipe(victim);
      const { output } = await etcdctl([leader], ...command.split(" "));
      const [, all] = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(output) ?? [];
      await restart(victim, [`--initial-cluster=${all}`, "--initial-cluster-state=existing"]);
      await ui.sees("allHealthy");
      expect(await doctor(cluster.members)).toMatchObject({ code: 0 });
    },
  },
  "a one-way partition": {
    cause: async ({ victim }) => (await firewall(victim))(/./),
    kind: "partition",
    blames: true,
    text: "partitionAdvice",
    code: 1,
    mayFail: 0,
  },
  "a leader that accepts no connections": {
    cause: async ({ cluster, victim }) => {
      const block = await firewall(victim);
      await cluster.call("etch/make-leader", { id: String(await idOf(cluster, victim)) });
      block(/./);
    },
    kind: "partition",
    blames: true,
    text: "partitionAdvice",
    code: 1,
    mayFail: 0,
  },
  "followers that cannot reach each other": {
    cause: async ({ cluster, victim, other }) => {
      const from = async (it: Member) =>
        new RegExp(`x-server-from: ${(await idOf(cluster, it)).toString(16)}`, "i");
      (await firewall(victim))(await from(other));
      (await firewall(other))(await from(victim));
    },
    kind: "partition",
    blames: true,
    text: "partitionAdvice",
    code: 1,
    mayFail: 0,
  },
  "a frozen member": {
    cause: async ({ victim }) => victim.process?.kill("SIGSTOP"),
    kind: "down",
    blames: true,
    text: "downShort",
    code: 1,
    mayFail: 0,
  },
  "a lost majority": {
    cause: ({ victim, other }) => Promise.all([victim.kill(), other.kill()]),
    kind: "no-quorum",
    text: "noQuorumAdvice",
    code: 2,
    mayFail: 0,
  },
  "a slow disk": {
    cause: async ({ victim }) => {
      await slowSyncs(victim, 300);
      for (let writes = 0; writes < 8; writes++) await canWrite(victim);
    },
    kind: "slow-disk",
    blames: true,
    text: "slowDiskAdvice",
    code: 1,
    mayFail: 0,
  },
  "a hanging disk": {
    cause: ({ leader, victim }) => slowSyncs(victim, 100_000).then(() => canWrite(leader)),
    kind: "lag",
    blames: true,
    text: "lagShort",
    code: 1,
    mayFail: 0,
  },
  "two hanging disks": {
    cause: async ({ leader, victim, other }) => {
      for (const member of [victim, other]) await slowSyncs(member, 100_000);
      expect(await canWrite(leader)).toBe(false);
    },
    kind: "stalled",
    text: "stalledTitle",
    code: 2,
    mayFail: 0,
  },
  "a wrong clock": {
    cause: ({ victim }) =>
      restart(victim, [], {
        LD_PRELOAD: "/usr/$LIB/faketime/libfaketimeMT.so.1",
        FAKETIME: "-30",
        FAKETIME_DONT_FAKE_MONOTONIC: "1",
      }),
    kind: "clock-skew",
    blames: true,
    text: "clockSkewAdvice",
    code: 1,
    mayFail: 1,
  },
  "frequent elections": {
    cause: async ({ cluster, leader, victim }) => {
      for (const next of [victim, leader, victim, leader])
        await cluster.call("etch/make-leader", { id: String(await idOf(cluster, next)) });
    },
    kind: "elections",
    text: "electionsAdvice",
    code: 1,
    mayFail: 1,
  },
  "a full quota": {
    flags: () => ["--quota-backend-bytes=2000000", "--quota-alarm=manual"],
    cause: ({ cluster }) =>
      expect(cluster.putMany(200, (at) => [`/${at}`, "x".repeat(200_000)], 1)).rejects.toThrow(
        "space exceeded",
      ),
    kind: "no-space",
    text: "noSpaceAdvice",
    code: 2,
    mayFail: 0,
  },
  "an expiring certificate": {
    cause: async ({ victim }) => {
      const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 29";
      const files = ["-subj", "/CN=shop", "-out", path("crt"), "-keyout", path("key")];
      execFileSync("openssl", [...request.split(" "), ...files], { stdio: "pipe" });
      const host = ownAddress();
      await restart(victim, [
        `--cert-file=${path("crt")}`,
        `--key-file=${path("key")}`,
        `--listen-console-urls=https://${host}:${await freePorts(host, 1)}`,
      ]);
    },
    kind: "certificate-expiring",
    blames: true,
    text: "renewAdvice",
    code: 1,
    mayFail: 1,
  },
  "a broken archive": {
    flags: () => {
      mkdirSync(path("archive"));
      return [`--archive-url=file://${path("archive")}`];
    },
    cause: async ({ leader }) => {
      await expect.poll(() => etcdctl([leader], "archive", "status")).toMatchObject({ code: 0 });
      renameSync(path("archive"), path("moved"));
      writeFileSync(path("archive"), "not a directory");
      await canWrite(leader);
    },
    kind: "archive-failing",
    text: "archiveFailsTitle",
    code: 1,
    mayFail: 1,
  },
};

async function sceneOf(cluster: Cluster): Promise<Scene> {
  const name = await leaderName(cluster);
  const leader = cluster.members.find((it) => it.name === name);
  const [victim, other] = cluster.members.filter((it) => it !== leader);
  if (!leader || !victim || !other) throw new Error("the cluster has no leader");
  return { cluster, leader, victim, other };
}

/** Stops each member in turn; the victim last, because a restart may clear its fault. */
async function survivesAnyStop({ cluster, leader, victim, other }: Scene): Promise<void> {
  for (const stopped of [other, leader, victim]) {
    await stopped.kill();
    for (const member of cluster.members.filter((it) => it !== stopped))
      await expect.poll(() => canWrite(member)).toBe(true);
    if (stopped !== victim) await stopped.start();
  }
}

for (const [
  name,
  { flags, cause, kind, blames, text, code, mayFail, afterwards },
] of Object.entries(CASES))
  test(`doctor and the page name ${name}`, async ({ ui, startCluster }) => {
    const scene = await sceneOf(
      await startCluster(3, ["--strict-reconfig-check=false", ...(flags?.() ?? [])]),
    );
    const { leader, victim, other } = scene;
    await cause(scene);
    await ui.open(leader, "overview", "");
    const members = expect.arrayContaining(blames ? [victim.name] : []);
    const findings = expect.arrayContaining([expect.objectContaining({ kind, members })]);
    await Promise.all([
      ui.sees(text, { name: victim.name }),
      expect
        .poll(() => doctor([victim, other, leader]))
        .toMatchObject({ code, findings, quorum: { may_fail: mayFail } }),
    ]);
    await expect(ui.page.getByText(ui.t("mayFail", { count: 1 }))).toHaveCount(mayFail);
    await afterwards?.(scene, ui);
    if (mayFail) await survivesAnyStop(scene);
  });

test("the page names a client whose certificate is due", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  // openssl cannot create a certificate that is near the end of a long lifetime.
  await ui.page.route("**/etch/members", async (route) => {
    const json = await (await route.fetch()).json();
    const [{ id }] = json.members;
    const certificate = { name: "<i>shop</i>", ends_unix_ms: "0" };
    const kind = "client-certificate-expiring";
    const findings = [{ kind, severity: "warning", member_ids: [id], certificate }];
    await route.fulfill({ json: { ...json, findings } });
  });
  await ui.open(cluster, "overview", "");
  await ui.sees("clientAdvice");
  await expect(ui.page.locator(".finding")).toContainText("“<i>shop</i>”");
});

test("doctor and the page report nothing on a healthy cluster under load", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(3);
  let [isDone, writes] = [false, 0];
  const write = async (member: Member) => {
    while (!isDone) if (await canWrite(member)) writes++;
  };
  const writers = cluster.members.flatMap((member) =>
    Array.from({ length: 8 }, () => write(member)),
  );
  try {
    await ui.open(cluster, "overview", "");
    await ui.sees("allHealthy");
    for (let runs = 0; runs < 10 || writes < 1000; runs++) {
      const verdict = await doctor(cluster.members.slice(runs % 3));
      expect(verdict).toMatchObject({ code: 0, findings: [], quorum: { active: 3, may_fail: 1 } });
      expect(await ui.page.locator(".finding").allInnerTexts()).toEqual([]);
    }
  } finally {
    isDone = true;
    await Promise.all(writers);
  }
  await survivesAnyStop(await sceneOf(cluster));
});

test("after a power cut, the page says whom the first member waits for, and then continues", async ({
  ui,
  startCluster,
}) => {
  const { members } = await startCluster(3, ["--election-timeout=1000"]);
  const [first, ...others] = members;
  await Promise.all(members.map((member) => member.kill()));
  const isReady = first.start();
  const signal = () => AbortSignal.timeout(1000);
  const status = () => fetch(`${first.url}/console/`, { signal: signal() }).then((it) => it.status);
  await expect.poll(() => status().catch(() => 0)).toBe(503);

  await ui.page.goto(`${first.url}/console/`);
  const names = others.map((it) => `${it.name} (${flagOf(it, "listen-peer-urls")})`).join(", ");
  await ui.sees("memberWaits", { names });

  await Promise.all([isReady, ...others.map((member) => member.start())]);
  await ui.sees("mayFail", { count: 1 });
});

test.describe("with TLS", () => {
  test.use({ ignoreHTTPSErrors: true });

  test("a waiting member completes the handshake of a browser, and not that of a load balancer", async ({
    ui,
    startCluster,
  }) => {
    const { members } = await startCluster(2, ["--election-timeout=1000"]);
    const [first, ...others] = members;
    const host = new URL(first.url).hostname;
    const [port] = await freePorts(host, 1);
    const origin = `https://${host}:${port}`;
    await Promise.all(members.map((member) => member.kill()));
    first.flags.push("--auto-tls", `--listen-client-urls=${first.url},${origin}`);
    const isReady = first.start();
    const status = () => fetch(`${first.url}/etch/waiting`).then((it) => it.status);
    await expect.poll(() => status().catch(() => 0)).toBe(503);

    const ALPNProtocols = ["h2", "http/1.1"];
    const balancer = connect({ host, port, ALPNProtocols, rejectUnauthorized: false });
    const handshake = once(balancer, "secureConnect");
    await ui.page.goto(`${origin}/console/`);
    const names = others.map((it) => `${it.name} (${flagOf(it, "listen-peer-urls")})`).join(", ");
    await ui.sees("memberWaits", { names });
    expect(balancer.alpnProtocol).toBeNull();

    await Promise.all([isReady, handshake, ...others.map((member) => member.start())]);
    balancer.destroy();
  });
});
