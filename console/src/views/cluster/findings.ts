/** The server's findings in the user's language, with the page's remedies. */

import { language, type MessageName, t, type Values } from "../../messages";
import type { Alarm, Certificate, Cluster, Failure, Member, Reported } from "../../server/cluster";
import { etcdctl } from "../../server/etcdctl";
import { clockText } from "../../ui/time";
import { percentText } from "../metrics/units";
import { idOf, leaderOf, nameOf, sorted } from "./members";

export interface Finding {
  /** Stays the same while the cause lasts. */
  id: string;
  tone: "info" | "warn" | "bad";
  /** Two or three words, for the header. */
  short: string;
  title: string;
  advice: string;
  /** The server's own words. */
  detail?: string;
  /** A command for the worst case, and when to run it. */
  lastResort?: { when: string; how: string; command: string };
  alarm?: Alarm;
  /** A member that was added and has yet to start. */
  newMember?: Member;
  /** A learner whose promotion is the remedy. */
  learner?: Member;
}

const TONES = { critical: "bad", warning: "warn", unknown: "info" } as const;

/** Other kinds are shown in the server's English. */
const TEXTS: Record<string, [short: MessageName, title: MessageName, advice: MessageName]> = {
  "no-quorum": ["noQuorumShort", "noQuorumTitle", "noQuorumAdvice"],
  "no-leader": ["noLeaderShort", "electingTitle", "electingAdvice"],
  stalled: ["stalledShort", "stalledTitle", "stalledAdvice"],
  down: ["downShort", "downTitle", "failureOther"],
  "not-started": ["notStartedShort", "notStartedTitle", "notStartedAdvice"],
  foreign: ["foreignShort", "foreignTitle", "foreignAdvice"],
  "foreign-peers": ["twoClustersShort", "foreignPeersTitle", "foreignPeersAdvice"],
  isolated: ["partitionShort", "isolatedTitle", "partitionAdvice"],
  partition: ["partitionShort", "partitionTitle", "partitionAdvice"],
  lag: ["lagShort", "lagTitle", "lagAdvice"],
  "snapshot-failing": ["snapshotFailsShort", "snapshotFailsTitle", "snapshotFailsAdvice"],
  "no-fsync": ["unsafeFlagShort", "noFsyncTitle", "noFsyncAdvice"],
  "force-new-cluster": ["unsafeFlagShort", "forcedClusterTitle", "forcedClusterAdvice"],
  unready: ["unreadyTitle", "unreadyTitle", "unreadyAdvice"],
  waiting: ["waitingShort", "waitingTitle", "waitingAdvice"],
  "cluster-mismatch": ["twoClustersShort", "mismatchTitle", "mismatchAdvice"],
  "open-v2": ["openV2Short", "openV2Title", "openV2Advice"],
  unchecked: ["uncheckedShort", "uncheckedTitle", "uncheckedAdvice"],
  "two-voters": ["twoVotersShort", "twoVotersTitle", "addThirdAdvice"],
  corrupt: ["corruptShort", "CORRUPT", "corruptAdvice"],
  "two-histories": ["snapshotsDifferShort", "twoHistoriesTitle", "twoHistoriesAdvice"],
  "different-snapshots": ["snapshotsDifferShort", "snapshotsDifferTitle", "snapshotsDifferAdvice"],
  "no-space": ["noSpaceShort", "NOSPACE", "noSpaceAdvice"],
  quota: ["nearlyFullShort", "nearlyFullTitle", "nearlyFullAdvice"],
  "prefix-limited": ["prefixLimitedShort", "prefixLimitedTitle", "prefixLimitedAdvice"],
  "key-memory": ["keyMemoryShort", "keyMemoryTitle", "keyMemoryAdvice"],
  damaged: ["damagedShort", "damagedTitle", "damagedAdvice"],
  panicked: ["panickedShort", "panickedTitle", "panickedAdvice"],
  "slow-disk": ["slowDiskShort", "slowDiskTitle", "slowDiskAdvice"],
  elections: ["electionsShort", "electionsTitle", "electionsAdvice"],
  "clock-skew": ["clockSkewShort", "clockSkewTitle", "clockSkewAdvice"],
  "certificate-expiring": ["endsSoonShort", "endsSoonTitle", "renewAdvice"],
  "certificate-expired": ["endedShort", "endedTitle", "renewAdvice"],
  "client-certificate-expiring": ["clientEndsSoonShort", "clientEndsSoonTitle", "clientAdvice"],
  "client-certificate-expired": ["clientEndedShort", "clientEndedTitle", "clientAdvice"],
  "archive-failing": ["archiveFailsShort", "archiveFailsTitle", "archiveAdvice"],
  "archive-ambiguous": ["archiveAmbiguousShort", "archiveAmbiguousTitle", "archiveAmbiguousAdvice"],
  "archive-behind": ["archiveBehindShort", "archiveBehindTitle", "archiveAdvice"],
  "no-archive-writer": ["noWriterShort", "noWriterTitle", "noWriterAdvice"],
  "endpoint-down": ["endpointDownShort", "endpointDownTitle", "endpointDownAdvice"],
  "foreign-endpoint": ["twoClustersShort", "foreignEndpointTitle", "foreignEndpointAdvice"],
};

const FAILURES: Record<Failure, MessageName> = {
  refused: "failureRefused",
  timeout: "failureTimeout",
  unreachable: "failureUnreachable",
  name: "failureName",
  tls: "failureTls",
  other: "failureOther",
};
const PURPOSES: Record<NonNullable<Certificate["purpose"]>, MessageName> = {
  client: "clientCertificate",
  peer: "peerCertificate",
  "client CA": "clientCa",
  "peer CA": "peerCa",
};

export const dateText = (ms: number): string =>
  new Date(ms).toLocaleDateString(language.value, { dateStyle: "medium" });

/** Returns all findings, the worst first. */
export function findingsOf(cluster: Cluster): Finding[] {
  return (cluster.findings ?? []).map((reported) => {
    const { kind, member_ids = [], url, certificate, cause, remedy, detail } = reported;
    const members = member_ids.flatMap((id) => cluster.members.filter((it) => it.id === id));
    const values = valuesOf(reported, members, cluster);
    const [short = kind, title = cause, advice = remedy] =
      TEXTS[kind]?.map((name) => t(name, values)) ?? [];
    const id = JSON.stringify([
      kind,
      member_ids,
      url,
      certificate,
      kind === "prefix-limited" && detail,
    ]);
    const extras = extrasOf(kind, members[0], values, cluster);
    // The translated title lacks the reason for waiting, so show the server's text too.
    if (kind === "waiting") extras.detail = cause;
    return { id, tone: TONES[reported.severity], short, title, advice, detail, ...extras };
  });
}

/** Returns all that the texts of a finding can mention. */
function valuesOf(reported: Reported, members: Member[], { quorum }: Cluster): Values {
  const list = (some: Member[]) => sorted(some).map(nameOf).join(", ");
  const [first] = members;
  const amount = Number(reported.amount ?? 0);
  const { purpose = "client", name = "", ends_unix_ms = 0 } = reported.certificate ?? {};
  return {
    ...quorum,
    name: list(members.slice(0, 1)),
    others: list(members.slice(1)),
    names: list(members),
    address: first?.endpoint ?? first?.peer_urls?.join(", ") ?? "",
    url: reported.url ?? "",
    amount,
    percent: percentText(amount / 100),
    time: clockText(Number(first?.silent_since_ms ?? first?.archive?.safe_unix_ms ?? 0)),
    certificate: t("certificateOf", {
      purpose: t(PURPOSES[purpose]),
      name,
      members: list(members),
    }),
    client: name,
    date: dateText(Number(ends_unix_ms)),
  };
}

/** Returns the commands, the buttons and the more exact texts that some kinds have. */
function extrasOf(
  kind: string,
  member: Member | undefined,
  values: Values,
  cluster: Cluster,
): Partial<Finding> {
  // Without a leader, the members cannot be changed.
  const replacement = member &&
    leaderOf(cluster) && {
      when: t("ifDataLost"),
      how: t("replaceAdvice"),
      command: `${etcdctl()} member replace ${idOf(member)}`,
    };
  switch (kind) {
    case "no-quorum": {
      const command = "etcdutl recover DATA_DIR";
      return { lastResort: { when: t("ifMajorityLost"), how: t("recoverAdvice"), command } };
    }
    case "down": {
      const silent = member?.silent_since_ms ? "downSince" : "downTitle";
      return {
        title: t(member?.failure === "tls" ? "handshakeTitle" : silent, values),
        advice: t(FAILURES[member?.failure ?? "other"], values),
        lastResort: replacement,
      };
    }
    case "foreign":
      return { lastResort: replacement };
    case "not-started":
      return { newMember: member };
    case "two-voters":
      return member ? { advice: t("promoteAdvice", values), learner: member } : {};
    case "corrupt":
      return { alarm: "CORRUPT" };
    case "no-space":
      return { alarm: "NOSPACE" };
    default:
      return {};
  }
}
