/** The members as the cluster itself knows them. */

import type { Cluster } from "./cluster";

export interface ListedMember {
  ID: string;
  name?: string;
  peerURLs: string[];
  isLearner?: boolean;
}

export async function listMembers(cluster: Cluster): Promise<ListedMember[]> {
  const request = { linearizable: true };
  return (await cluster.call<{ members: ListedMember[] }>("cluster/member/list", request)).members;
}

/** Returns the name of the leader. */
export async function leaderName(cluster: Cluster): Promise<string | undefined> {
  const members = await listMembers(cluster);
  const { leader } = await cluster.call<{ leader?: string }>("maintenance/status");
  return members.find(({ ID }) => ID === leader)?.name;
}
