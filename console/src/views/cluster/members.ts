/** What follows from the list of members: their names and roles, and the quorum. */

import { type Cluster, chargedBytes, fillOf, type Member } from "../../server/cluster";

const INACTIVE_ROLES = {
  lagging: "memberLags",
  isolated: "memberIsolated",
  leaderless: "memberLeaderless",
  foreign: "memberForeign",
  down: "unreachable",
  "not-started": "notStarted",
} as const;

export type Role =
  "leader" | "follower" | "isLearner" | (typeof INACTIVE_ROLES)[keyof typeof INACTIVE_ROLES];

export interface Quorum {
  voters: number;
  /** The voters that take part. */
  up: number;
  needed: number;
  /** How many more voters may fail; negative if the quorum is lost. */
  spare: number;
}

/** The ID as `etcdctl` writes it. */
export const idOf = (member: Member): string => BigInt(member.id).toString(16);
export const nameOf = (member: Member): string => member.name || idOf(member);
export const takesPart = (member: Member): boolean => member.participation === "active";

/** Whether the server reports a finding of one of these kinds. */
export const hasFinding = ({ findings = [] }: Cluster, ...kinds: string[]): boolean =>
  findings.some(({ kind }) => kinds.includes(kind));

/** Returns the number of available voters if there is no quorum. None of them takes part then. */
export function votersWithoutQuorum({ findings = [] }: Cluster): number | undefined {
  const finding = findings.find(({ kind }) => kind === "no-quorum");
  return finding && Number(finding.amount ?? 0);
}

/** Sorts by name. Members that have not started have none, and come last. */
export const sorted = (members: Member[]): Member[] =>
  members.toSorted(
    (a, b) =>
      Number(!a.name) - Number(!b.name) ||
      nameOf(a).localeCompare(nameOf(b), "en", { numeric: true }),
  );

/** Returns the leader, unless it is about to lose that role because it has no quorum. */
export const leaderOf = (cluster: Cluster): Member | undefined =>
  hasFinding(cluster, "no-quorum")
    ? undefined
    : cluster.members.find((it) => it.id === cluster.leader);

export function roleOf(member: Member, cluster: Cluster): Role {
  const { participation = "unchecked" } = member;
  if (participation !== "active" && participation !== "unchecked")
    return INACTIVE_ROLES[participation];
  if (member.id === leaderOf(cluster)?.id) return "leader";
  return member.is_learner ? "isLearner" : "follower";
}

/** Returns the quorum that these members would have after a change. */
export function quorumOf(members: Member[]): Quorum {
  const voters = members.filter((member) => !member.is_learner);
  const [up, needed] = [voters.filter(takesPart).length, Math.floor(voters.length / 2) + 1];
  return { voters: voters.length, up, needed, spare: up - needed };
}

/** From this share of its quota on, a member logs a warning. */
export const QUOTA_WARNING = 0.8;

/** Returns the member that will reach its quota first, or else the largest. */
export function fullestOf({ members }: Cluster): Member | undefined {
  return members
    .filter((member) => member.has_figures)
    .sort((a, b) => fillOf(b) - fillOf(a) || chargedBytes(b) - chargedBytes(a))[0];
}
