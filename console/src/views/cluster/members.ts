/** What follows from the list of members: their names and roles, and the quorum. */

import type { Cluster, Member } from "../../server/cluster";

export type Role = "leader" | "follower" | "isLearner" | "unreachable" | "notStarted";

export interface Quorum {
  voters: number;
  /** The voters that answer. */
  up: number;
  needed: number;
  /** How many more voters may fail; negative if the quorum is lost. */
  spare: number;
}

/** The ID as `etcdctl` writes it. */
export const idOf = (member: Member): string => BigInt(member.id).toString(16);
export const nameOf = (member: Member): string => member.name || idOf(member);
export const answers = (member: Member): boolean => Boolean(member.version);

/** Sorts by name. Members that have not started have none, and come last. */
export const sorted = (members: Member[]): Member[] =>
  members.toSorted(
    (a, b) =>
      Number(!a.name) - Number(!b.name) ||
      nameOf(a).localeCompare(nameOf(b), "en", { numeric: true }),
  );

/** Returns the leader, unless it is about to lose that role: it is silent, or has no quorum. */
export const leaderOf = ({ members, leader }: Cluster): Member | undefined =>
  quorumOf(members).spare < 0 ? undefined : members.find((it) => it.id === leader && answers(it));

export function roleOf(member: Member, cluster: Cluster): Role {
  if (!answers(member)) return member.name ? "unreachable" : "notStarted";
  if (member.id === leaderOf(cluster)?.id) return "leader";
  return member.is_learner ? "isLearner" : "follower";
}

export function quorumOf(members: Member[]): Quorum {
  const voters = members.filter((member) => !member.is_learner);
  const [up, needed] = [voters.filter(answers).length, Math.floor(voters.length / 2) + 1];
  return { voters: voters.length, up, needed, spare: up - needed };
}

/** From this share of its quota on, a member logs a warning. */
export const QUOTA_WARNING = 0.8;

/** Returns the share of its quota that a member uses; 0 if it has none. */
export function fillOf({ used_bytes = "0", quota_bytes = "0" }: Member): number {
  return Number(quota_bytes) > 0 ? Number(used_bytes) / Number(quota_bytes) : 0;
}

/** Returns the member that will reach its quota first, or else the largest. */
export function fullestOf({ members }: Cluster): Member | undefined {
  const used = (member: Member) => Number(member.used_bytes ?? 0);
  return members
    .filter((member) => member.has_figures)
    .sort((a, b) => fillOf(b) - fillOf(a) || used(b) - used(a))[0];
}
