/** Warnings and commands, for states that take long to bring about in a real cluster. */

import { expect, test } from "@playwright/test";
import { type MessageName, t } from "../../src/messages";
import type { Archive, Cluster, Failure, Member } from "../../src/server/cluster";
import { etcdctl } from "../../src/server/etcdctl";
import { credentials } from "../../src/server/http";
import { type Rights, type Session, session } from "../../src/server/session";
import { DAY_MS, findingsOf } from "../../src/views/cluster/findings";
import { resetPageGlobals } from "./page-globals";

const NOW = Date.UTC(2026, 11, 1);
const PEER = "https://10.0.0.3:2380";

test.beforeEach(resetPageGlobals);

function clusterWith(third: Partial<Member> = {}): Cluster {
  const members = ["1", "2", "3"].map((id) => ({ id, name: `m${id}`, version: "3.7.0" }));
  Object.assign(members[2] ?? {}, { peer_urls: [PEER] }, third);
  return { members, local: "1", leader: "1", revision: "9", unix_ms: String(NOW) };
}

const warnings = (cluster: Cluster, archive: Archive | null = null) =>
  findingsOf(cluster, archive).map(({ tone, short }) => [tone, short]);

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
    const [found] = findingsOf(clusterWith({ version: undefined, failure }), null);
    expect(found?.advice).toBe(t(name, { address: PEER }));
    expect(found?.advice).toContain(PEER);
  }
});

test("a certificate is a warning in its last 30 days, and a fault after them", () => {
  const endingIn = (days: number) =>
    warnings(
      clusterWith({
        certificates: [{ purpose: "peer", ends_unix_ms: String(NOW + days * DAY_MS) }],
      }),
    );
  expect(endingIn(31)).toEqual([]);
  expect(endingIn(29)).toEqual([["warn", t("endsSoonShort")]]);
  expect(endingIn(-1)).toEqual([["bad", t("endedShort")]]);
});

test("an archive is a warning if it lags, or if nobody writes it", () => {
  const archive = (ageMs: number, is_writer: boolean): Archive => ({
    url: "s3://backups",
    is_writer,
    safe_unix_ms: String(NOW - ageMs),
    unix_ms: String(NOW),
  });
  const healthy = clusterWith();
  expect(warnings(healthy, { unix_ms: String(NOW) })).toEqual([]);
  expect(warnings(healthy, archive(59_000, true))).toEqual([]);
  expect(warnings(healthy, archive(61_000, true))).toEqual([["warn", t("archiveBehindShort")]]);
  expect(warnings(healthy, archive(0, false))).toEqual([["warn", t("noWriterShort")]]);
  expect(warnings({ ...healthy, leader: undefined }, archive(0, false))).toEqual([
    ["bad", t("noLeaderShort")],
  ]);
});

test("a command names the user only if it has signed in with a password", () => {
  const rights = { user: "ann" } as Rights;
  session.value = { v3: rights, v2: rights } as Session;
  expect([etcdctl("v3"), etcdctl("v2")]).toEqual(["etcdctl", "ETCDCTL_API=2 etcdctl"]);
  credentials.token = "token";
  credentials.v2 = { name: "ann", password: "secret" };
  expect([etcdctl("v3"), etcdctl("v2")]).toEqual([
    "etcdctl --user=ann",
    "ETCDCTL_API=2 etcdctl --username=ann",
  ]);
  [session.value, credentials.v2] = [null, null];
});
