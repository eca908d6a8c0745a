/** Warnings and commands, for states that take long to bring about in a real cluster. */

import { readFileSync } from "node:fs";
import { expect, test } from "@playwright/test";
import { type MessageName, t } from "../../src/messages";
import {
  type Cluster,
  consoleOf,
  type Failure,
  knownCluster,
  type Member,
} from "../../src/server/cluster";
import { clientUrl, etcdctl } from "../../src/server/etcdctl";
import { credentials } from "../../src/server/http";
import { type Rights, type Session, session } from "../../src/server/session";
import { findingsOf } from "../../src/views/cluster/findings";
import { resetPageGlobals } from "./page-globals";

const NOW = Date.UTC(2026, 11, 1);
const PEER = "https://10.0.0.3:2380";

test.beforeEach(resetPageGlobals);

function clusterWith(kind: string, third: Partial<Member> = {}): Cluster {
  const members = ["1", "2", "3"].map((id) => ({ id, name: `m${id}`, version: "3.7.0" }));
  Object.assign(members[2] ?? {}, { peer_urls: [PEER] }, third);
  const findings: Cluster["findings"] = [
    { kind, severity: "warning", member_ids: ["3"], cause: "cause", remedy: "remedy" },
  ];
  return {
    members,
    quorum: {},
    findings,
    local: "1",
    leader: "1",
    revision: "9",
    unix_ms: String(NOW),
  };
}

test("each reason for a silent member has its advice, with the address", () => {
  const advice: Record<Failure, MessageName> = {
    refused: "failureRefused",
    timeout: "failureTimeout",
    unreachable: "failureUnreachable",
    name: "failureName",
    tls: "failureTls",
    other: "failureOther",
  };
  for (const [failure, name] of Object.entries(advice) as [Failure, MessageName][]) {
    const [found] = findingsOf(clusterWith("down", { failure }));
    expect(found?.advice).toBe(t(name, { address: PEER }));
    expect(found?.advice).toContain(PEER);
  }
});

test("each kind of finding has texts and is in the guide, and a new one is shown in English", () => {
  const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");
  const kinds = read("crates/core/diagnosis/src/finding.rs").match(/(?<=draft\(\s*")[\w-]+/g) ?? [];
  expect(kinds).toContain("foreign");
  for (const kind of kinds) {
    expect(findingsOf(clusterWith(kind))[0]?.title, kind).not.toBe("cause");
    expect(read("docs/guides/doctor.md")).toContain(`\`${kind}\``);
  }
  expect(findingsOf(clusterWith("new"))).toMatchObject([{ title: "cause", advice: "remedy" }]);
});

test("a command names the endpoint, and the user if it has signed in with a password", () => {
  const program = "etcdctl --endpoints=http://localhost:2379";
  const rights = { user: "ann" } as Rights;
  session.value = { v3: rights, v2: rights } as Session;
  expect([etcdctl("v3"), etcdctl("v2")]).toEqual([program, `ETCDCTL_API=2 ${program}`]);
  credentials.token = "token";
  credentials.v2 = { name: "ann", password: "secret" };
  expect([etcdctl("v3"), etcdctl("v2")]).toEqual([
    `${program} --user=ann`,
    `ETCDCTL_API=2 ${program} --username=ann`,
  ]);
  [session.value, credentials.v2] = [null, null];
});

test("links and commands use a URL that leads to that member from the browser's machine", () => {
  const [local, balancer] = ["http://127.0.0.1:2379", "https://etcd.example"];
  const [first, second] = ["http://10.0.0.1:2379", "http://10.0.0.2:2379"];
  const neighbour = "http://127.0.0.1:22379";
  // The page's address, the URLs of this member and of another, the link, and the command's URL.
  const cases: [string, string[], string[], string | undefined, string][] = [
    [first, [local, first], [local, second], second, first],
    [local, [local, first], [local, second], second, first],
    [balancer, [balancer, first], [balancer, second], second, first],
    [balancer, [balancer], [balancer], undefined, balancer],
    [first, [local], [local], undefined, first],
    [first, [local], [neighbour], undefined, first],
    [local, [local], [neighbour], neighbour, local],
  ];
  for (const [origin, own, others, link, command] of cases) {
    Object.assign(globalThis, { location: { origin } });
    const other = { id: "2", client_urls: others };
    knownCluster.value = {
      ...clusterWith("down"),
      members: [{ id: "1", client_urls: own }, other],
    };
    expect([consoleOf(other), clientUrl()]).toEqual([link && `${link}/console/`, command]);
  }
  knownCluster.value = null;
});
