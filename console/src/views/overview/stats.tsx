/** The cluster's key figures, as tiles for the overview and the header. */

import { Archive as ArchiveIcon, Crown, Database, type IconNode, ShieldCheck, Vote } from "lucide";
import type { ComponentChildren } from "preact";
import { sizeText, t } from "../../messages";
import type { Archive, Cluster } from "../../server/cluster";
import { Icon } from "../../ui/icon";
import type { Tone } from "../../ui/layout";
import { Time } from "../../ui/time";
import {
  CERTIFICATE_WARNING_MS,
  certificatesOf,
  DAY_MS,
  dateText,
  isBehind,
} from "../cluster/findings";
import { QuotaBar } from "../cluster/member-table";
import { fillOf, fullestOf, leaderOf, nameOf, quorumOf } from "../cluster/members";
import { percentText } from "../metrics/units";
import "./stats.css";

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
  { label: t("archive"), icon: ArchiveIcon, ...archiveState(archive) },
  { label: t("certificates"), icon: ShieldCheck, ...certificateState(cluster) },
];

type State = Pick<Stat, "value" | "note" | "tone">;

function quorumStat({ members }: Cluster): Stat {
  const quorum = quorumOf(members);
  const { voters, up, needed, spare } = quorum;
  let note = t("mayFail", { count: spare });
  if (spare === 0) note = t(voters === 1 ? "singleMember" : "noneMayFail");
  if (spare < 0) note = t("quorumLost", { needed });
  const tone = spare < 0 ? "bad" : up < voters ? "warn" : "good";
  const bar = (
    <div class="votes">
      {Array.from({ length: voters }, (_, at) => (
        <span key={at} class={at < up ? tone : undefined} />
      ))}
    </div>
  );
  return { label: t("quorum"), icon: Vote, value: t("upOfVoters", { ...quorum }), note, bar, tone };
}

function leaderStat(cluster: Cluster): Stat {
  const leader = leaderOf(cluster);
  return {
    label: t("leaderTitle"),
    icon: Crown,
    value: leader ? nameOf(leader) : t("nobody"),
    note: t("atRevision", { revision: cluster.revision }),
    tone: leader ? undefined : "bad",
  };
}

function quotaStat(cluster: Cluster): Stat {
  const member = fullestOf(cluster);
  const quota = Number(member?.quota_bytes ?? 0);
  const value = sizeText(Number(member?.used_bytes ?? 0));
  const stat = { label: t("quota"), icon: Database, value };
  if (!member || quota <= 0) return { ...stat, note: t("noQuota") };
  const note = t("shareOfQuota", { percent: percentText(fillOf(member)), quota: sizeText(quota) });
  return { ...stat, note, bar: <QuotaBar member={member} /> };
}

function archiveState(archive: Archive | null): State {
  if (!archive?.url) return { value: t("archiveOff"), note: t("archiveOffNote") };
  if (!archive.is_writer) return { value: t("archiveOn"), note: t("noWriter") };
  const tone = archive.error || isBehind(archive) ? "warn" : undefined;
  if (!archive.safe_unix_ms) return { value: t("archiveEmpty"), note: t("archiveEmptyNote"), tone };
  const note = t("safeUntil", { revision: archive.safe_revision ?? "0" });
  return { value: <Time ms={Number(archive.safe_unix_ms)} />, note, tone };
}

function certificateState(cluster: Cluster): State {
  const [first] = certificatesOf(cluster);
  if (!first) return { value: t("noTls"), note: t("noTlsNote") };
  const leftMs = first.endsMs - Number(cluster.unix_ms);
  return {
    value: t("daysLeft", { count: Math.max(0, Math.floor(leftMs / DAY_MS)) }),
    note: t("firstEnds", { date: dateText(first.endsMs) }),
    tone: leftMs <= 0 ? "bad" : leftMs < CERTIFICATE_WARNING_MS ? "warn" : undefined,
  };
}
