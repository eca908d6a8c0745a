/** The cluster's key figures, as tiles for the overview and the header. */

import { Archive as ArchiveIcon, Crown, Database, type IconNode, ShieldCheck, Vote } from "lucide";
import type { ComponentChildren } from "preact";
import { sizeText, t } from "../../messages";
import { type Archive, type Cluster, chargedBytes, fillOf } from "../../server/cluster";
import { Icon } from "../../ui/icon";
import type { Tone } from "../../ui/layout";
import { Time } from "../../ui/time";
import { dateText } from "../cluster/findings";
import { QuotaBar } from "../cluster/member-table";
import { fullestOf, hasFinding, leaderOf, nameOf, votersWithoutQuorum } from "../cluster/members";
import { percentText } from "../metrics/units";
import "./stats.css";

const DAY_MS = 86_400_000;

export interface Stat {
  label: string;
  icon: IconNode;
  value: ComponentChildren;
  note: ComponentChildren;
  bar?: ComponentChildren;
  tone?: Tone;
}

export function Stats({ stats }: { stats: Stat[] }) {
  return (
    <div class="stats">
      {stats.map(({ label, icon, value, note, bar, tone }) => (
        // biome-ignore lint/a11y/useSemanticElements: a fieldset is for the controls of a form
        <div key={label} class="stat" role="group" aria-label={label}>
          <small class="stat-label">
            <Icon of={icon} />
            {label}
          </small>
          <div class={`stat-value ${tone ?? ""}`}>{value}</div>
          {bar}
          <small>{note}</small>
        </div>
      ))}
    </div>
  );
}

/** Returns quorum, leader, quota, archive and certificates. */
export const clusterStats = (cluster: Cluster, archive: Archive | null): Stat[] => [
  quorumStat(cluster),
  leaderStat(cluster),
  quotaStat(cluster),
  { label: t("archive"), icon: ArchiveIcon, ...archiveState(archive, cluster) },
  { label: t("certificates"), icon: ShieldCheck, ...certificateState(cluster) },
];

type State = Pick<Stat, "value" | "note" | "tone">;

function quorumStat(cluster: Cluster): Stat {
  const { voters = 0, active = 0, needed = 0, may_fail: spare = 0 } = cluster.quorum ?? {};
  const up = votersWithoutQuorum(cluster) ?? active;
  const isLost = hasFinding(cluster, "no-quorum");
  let note = t(voters === 1 ? "singleMember" : "noneMayFail");
  // Any critical finding sets `spare` to 0, also one that has nothing to do with the quorum.
  const isInTrouble = cluster.findings?.some((it) => it.severity === "critical");
  if (isInTrouble && up > needed) note = t("quorumHolds", { needed });
  if (hasFinding(cluster, "unchecked")) note = t("othersUnchecked");
  if (spare > 0) note = t("mayFail", { count: spare });
  if (isLost) note = t("quorumLost", { needed });
  const tone = isLost
    ? "bad"
    : up < voters || (spare < voters - needed && !isInTrouble)
      ? "warn"
      : "good";
  const bar = (
    <div class="votes">
      {Array.from({ length: voters }, (_, at) => (
        <span key={at} class={at < up ? tone : undefined} />
      ))}
    </div>
  );
  return {
    label: t("quorum"),
    icon: Vote,
    value: t("upOfVoters", { up, voters }),
    note,
    bar,
    tone,
  };
}

function leaderStat(cluster: Cluster): Stat {
  const leader = leaderOf(cluster);
  const hasNone = hasFinding(cluster, "no-quorum", "no-leader");
  return {
    label: t("leaderTitle"),
    icon: Crown,
    value: leader ? nameOf(leader) : hasNone ? t("nobody") : "–",
    note: t("atRevision", { revision: cluster.revision }),
    tone: hasNone ? "bad" : undefined,
  };
}

function quotaStat(cluster: Cluster): Stat {
  const member = fullestOf(cluster);
  const quota = Number(member?.quota_bytes ?? 0);
  const value = member ? sizeText(chargedBytes(member)) : "–";
  const stat = { label: t("quota"), icon: Database, value };
  if (!member || quota <= 0) return { ...stat, note: t(member ? "noQuota" : "notChecked") };
  const note = t("shareOfQuota", { percent: percentText(fillOf(member)), quota: sizeText(quota) });
  return { ...stat, note, bar: <QuotaBar member={member} /> };
}

function archiveState(archive: Archive | null, cluster: Cluster): State {
  if (cluster.members.some((it) => it.is_go) && !archive)
    return { value: "–", note: t("archiveNeedsEtch") };
  if (!archive?.url) return { value: t("archiveOff"), note: t("archiveOffNote") };
  if (!archive.is_writer) return { value: t("archiveOn"), note: t("noWriter") };
  if (hasFinding(cluster, "archive-ambiguous"))
    return { value: t("archiveOn"), note: t("archiveAmbiguousShort"), tone: "warn" };
  const tone = hasFinding(cluster, "archive-failing", "archive-behind") ? "warn" : undefined;
  if (!archive.safe_unix_ms) return { value: t("archiveEmpty"), note: t("archiveEmptyNote"), tone };
  const note = t("safeUntil", { revision: archive.safe_revision ?? "0" });
  return { value: <Time ms={Number(archive.safe_unix_ms)} />, note, tone };
}

function certificateState(cluster: Cluster): State {
  const certificates = cluster.members.flatMap((member) => member.certificates ?? []);
  if (certificates.length === 0) {
    const urls = cluster.members.flatMap((it) => [it.client_urls ?? [], it.peer_urls ?? []].flat());
    return urls.some((url) => /^(https|unixs):/.test(url))
      ? { value: "–", note: t("notChecked") }
      : { value: t("noTls"), note: t("noTlsNote") };
  }
  const endsMs = Math.min(...certificates.map((it) => Number(it.ends_unix_ms ?? 0)));
  const leftMs = endsMs - Number(cluster.unix_ms);
  return {
    value: t("daysLeft", { count: Math.max(0, Math.floor(leftMs / DAY_MS)) }),
    note: t("firstEnds", { date: dateText(endsMs) }),
    tone: leftMs <= 0 ? "bad" : hasFinding(cluster, "certificate-expiring") ? "warn" : undefined,
  };
}
