/** Members, their load, and maintenance. Fields are those of the JSON, which omits zeros. */

import { signal } from "@preact/signals";
import { fromBase64, toArray } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { call, ServerError, stream } from "./http";

export type Alarm = "NOSPACE" | "CORRUPT";

export interface Member {
  id: string;
  name?: string;
  client_urls?: string[];
  is_learner?: boolean;
  version?: string;
  has_figures?: boolean;
  lag?: string;
  database_bytes?: string;
  used_bytes?: string;
  quota_bytes?: string;
  alarms?: Alarm[];
}

export interface Cluster {
  members: Member[];
  local: string;
  leader?: string;
  revision: string;
  compacted_revision?: string;
  cluster_version?: string;
}

export type Figure =
  | "reads_per_second"
  | "writes_per_second"
  | "v2_per_second"
  | "read_ms"
  | "write_ms"
  | "log_sync_ms"
  | "commit_ms"
  | "database_bytes"
  | "used_bytes";

export type Sample = { time_ms: string } & Partial<Record<Figure, number | string>>;

/** The last answer, which tells where to go when this member is gone. */
export const knownCluster = signal<Cluster | null>(null);

export async function cluster(): Promise<Cluster> {
  knownCluster.value = await call<Cluster>("etch/members");
  return knownCluster.value;
}

/** Returns the address of a member's console, if a browser can open it. */
export function consoleOf(member: Member): string | undefined {
  const url = member.client_urls?.find((it) => /^https?:\/\//.test(it));
  return url && `${url}/console/`;
}

export async function samples(after: string): Promise<Sample[]> {
  return (await call<{ samples?: Sample[] }>("etch/samples", { after_ms: after })).samples ?? [];
}

export const compact = (revision: string, signal: AbortSignal): Promise<unknown> =>
  call("kv/compaction", { revision, physical: true }, signal);

export const defragment = (signal: AbortSignal): Promise<unknown> =>
  call("maintenance/defragment", {}, signal);

/** Drops all history, shrinks this member's file and disarms the alarm, if that makes room. */
export async function freeSpace(signal: AbortSignal): Promise<void> {
  await compact((await cluster()).revision, signal).catch((error) => {
    if (!(error instanceof ServerError && /compacted/.test(error.message))) throw error;
  });
  await defragment(signal);
  // The other members compact a moment later. Until then, a write would raise their alarm again.
  const isFull = ({ used_bytes = "0", quota_bytes = "0" }: Member) =>
    Number(quota_bytes) > 0 && Number(used_bytes) > 0.9 * Number(quota_bytes);
  for (let tries = 1; (await cluster()).members.some(isFull); tries++) {
    if (tries === 20) throw new Refusal("stillFull");
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
  await disarm("NOSPACE");
}

export async function removeMember(id: string): Promise<void> {
  await call("cluster/member/remove", { ID: id });
}

/** Disarms the alarms of one kind: all of them, or those of one member. */
export async function disarm(kind: Alarm, member?: string): Promise<void> {
  type Raised = { alarms?: { memberID?: string; alarm: Alarm }[] };
  const { alarms = [] } = await call<Raised>("maintenance/alarm", { action: "GET", alarm: kind });
  for (const alarm of alarms.filter(({ memberID }) => !member || memberID === member)) {
    await call("maintenance/alarm", { ...alarm, action: "DEACTIVATE" });
  }
}

/** Returns the same file as `etcdctl snapshot save`. */
export async function snapshot(
  progress: (bytes: number) => void,
  signal: AbortSignal,
): Promise<Blob> {
  const parts: Blob[] = [];
  let [bytes, last] = [0, 0];
  for await (const responses of stream<{ blob?: string }>("maintenance/snapshot", [{}], signal)) {
    const arrays = responses.map(({ blob }) => toArray(fromBase64(blob)));
    // The browser may move a blob to its disk.
    parts.push(new Blob(arrays));
    bytes += parts.at(-1)?.size ?? 0;
    last = arrays.at(-1)?.length ?? last;
    progress(bytes);
  }
  // The last message of a whole snapshot is its SHA-256.
  if (last !== 32) throw new Refusal("offline");
  return new Blob(parts);
}
