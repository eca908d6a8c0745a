/** The members as the cluster itself knows them. */

import { join } from "node:path";
import { type Cluster, freePorts, Member, ownAddress } from "./cluster";

export interface ListedMember {
  ID: string;
  name?: string;
  peerURLs: string[];
  isLearner?: boolean;
}

/** Adds a learner to a cluster, starts it, and returns its ID. */
export async function startLearner(cluster: Cluster, name: string): Promise<string> {
  const host = ownAddress();
  const [clientUrl = "", peerUrl = ""] = (await freePorts(host, 2)).map(
    (port) => `http://${host}:${port}`,
  );
  const request = { peerURLs: [peerUrl], isLearner: true };
  const { member } = await cluster.call<{ member: ListedMember }>("cluster/member/add", request);
  const all = (await listMembers(cluster)).map((it) => `${it.name ?? name}=${it.peerURLs}`);
  const learner = new Member(name, clientUrl, [
    `--name=${name}`,
    `--data-dir=${join(cluster.directory, name)}`,
    `--listen-client-urls=${clientUrl}`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=${all}`,
    "--initial-cluster-state=existing",
    "--election-timeout=5000",
  ]);
  cluster.members.push(learner);
  await learner.start();
  return member.ID;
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
