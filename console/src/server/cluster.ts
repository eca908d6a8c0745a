/** Members, their load, and maintenance. Fields are those of the JSON, which omits zeros. */

import { signal } from "@preact/signals";
import { type Bytes, fromBase64, toArray, toBase64 } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { call, stream, whyRefused } from "./http";
import { rightsIn, type StoreName } from "./session";
import { ensure, settled } from "./settle";

export type Alarm = "NOSPACE" | "CORRUPT";

/** Why a member has not answered. */
export type Failure = "refused" | "timeout" | "unreachable" | "name" | "tls" | "other";

export interface Certificate {
  /** Missing for the certificate of a connected client. */
  purpose?: "client" | "peer" | "client CA" | "peer CA";
  name?: string;
  ends_unix_ms?: string;
}

export type Participation =
  | "active"
  | "lagging"
  | "isolated"
  | "leaderless"
  | "foreign"
  | "down"
  | "not-started"
  | "unchecked";

/** A finding as the server reports it, with texts in English. */
export interface Reported {
  kind: string;
  severity: "critical" | "warning" | "unknown";
  member_ids?: string[];
  cause: string;
  remedy: string;
  detail?: string;
  amount?: string;
  url?: string;
  certificate?: Certificate;
}

export interface Member {
  id: string;
  participation?: Participation;
  is_go?: boolean;
  /** Where it was asked, if not at its peer URLs. */
  endpoint?: string;
  /** Missing until the member has started. */
  name?: string;
  peer_urls?: string[];
  client_urls?: string[];
  is_learner?: boolean;
  /** Missing if the member has not answered. */
  version?: string;
  silent_since_ms?: string;
  failure?: Failure;
  failure_text?: string;
  certificates?: Certificate[];
  has_figures?: boolean;
  lag?: string;
  database_bytes?: string;
  /** What counts towards the quota of an etch member. */
  used_bytes?: string;
  quota_bytes?: string;
  alarms?: Alarm[];
  /** Only for the member that writes the archive now. */
  archive?: Archive;
}

export interface Cluster {
  members: Member[];
  quorum?: Partial<Record<"voters" | "active" | "needed" | "may_fail", number>>;
  findings?: Reported[];
  local: string;
  leader?: string;
  revision: string;
  compacted_revision?: string;
  cluster_version?: string;
  /** The clock and the certificates of the member that answers. */
  unix_ms: string;
  certificates?: Certificate[];
}

/** What a member knows of the archive. Only the writer's knowledge is current. */
export interface Archive {
  url?: string;
  is_writer?: boolean;
  safe_unix_ms?: string;
  safe_revision?: string;
  lag_max_ms?: string;
  error?: string;
  unix_ms: string;
}

/** The traffic of one user, address, method or prefix at one member, per second. */
export interface Usage {
  name: Bytes;
  requests: number;
  bytes: number;
}

export const GROUPINGS = ["addresses", "users", "prefixes", "methods"] as const;
export type Grouping = (typeof GROUPINGS)[number];
export type Traffic = Record<Grouping, Usage[]> & {
  /** The members that have not counted. */
  missing: { name: string; error?: string }[];
};

export interface KeyCount {
  keys: number;
  /** Whether the counting has stopped before the end. */
  isPartial: boolean;
}

/** What the member measures the duration of. */
export type Timed = "read" | "write" | "log_sync" | "commit";

export type Figure =
  | "reads_per_second"
  | "writes_per_second"
  | "v2_per_second"
  | `${Timed}_${"ms" | "p50_ms" | "p99_ms"}`
  | "database_bytes"
  | "used_bytes";

export type Sample = { time_ms: string } & Partial<Record<Figure, number | string>>;

/** The last answer, which tells where to go when this member is gone. */
export const knownCluster = signal<Cluster | null>(null);

/** Examining a broken cluster takes some seconds; a much later response means that the member is stuck. */
const HEALTH_TIMEOUT_MS = 15_000;
/** A user with more spans than this gets a lower bound of the number of keys. */
const COUNTED_SPANS_MAX = 20;

/** The cluster's reasons to refuse a change of its members, with the advice for each. */
const MEMBER_ADVICE = [
  "tooFewConnected",
  "learnerBehind",
  "tooManyLearners",
  "peerUrlTaken",
  "badPeerUrl",
] as const;

let [asked, answered] = [0, 0];

/** Asks for the state of all members, and updates `knownCluster` unless that is newer. */
export async function cluster(): Promise<Cluster> {
  const turn = ++asked;
  const found = await call<Cluster>("etch/members", {}, AbortSignal.timeout(HEALTH_TIMEOUT_MS));
  if (turn > answered) [answered, knownCluster.value] = [turn, found];
  return found;
}

export const archive = (): Promise<Archive> =>
  call("etch/archive", {}, AbortSignal.timeout(HEALTH_TIMEOUT_MS));

/** Counts the requests to all members for a while. */
export async function traffic(durationMs: number, signal: AbortSignal): Promise<Traffic> {
  type Row = Partial<Record<"name" | "requests" | "received_bytes" | "sent_bytes", string>>;
  type Top = Partial<Record<Grouping, Row[]>> & { duration_ms?: string };
  type Tops = { members?: { name: string; top?: Top; error?: string }[] };
  const { members = [] } = await call<Tops>(
    "etch/cluster-top",
    { duration_ms: durationMs },
    signal,
  );
  const rows = (grouping: Grouping): Usage[] =>
    members.flatMap(({ top }) => {
      const seconds = Number(top?.duration_ms ?? durationMs) / 1000;
      return (top?.[grouping] ?? []).map((row) => ({
        name: fromBase64(row.name),
        requests: Number(row.requests ?? 0) / seconds,
        bytes: (Number(row.received_bytes ?? 0) + Number(row.sent_bytes ?? 0)) / seconds,
      }));
    });
  return {
    missing: members.filter(({ top }) => !top),
    addresses: rows("addresses"),
    users: rows("users"),
    prefixes: rows("prefixes"),
    methods: rows("methods"),
  };
}

/** Counts the keys that the user may read. Needs no quorum. */
export async function countKeys(store: StoreName): Promise<KeyCount> {
  if (store === "v2") {
    const sum = await call<{ keys?: string; next?: string }>("etch/summary", { v2: true });
    return { keys: Number(sum.keys ?? 0), isPartial: Boolean(sum.next) };
  }
  const { readable } = rightsIn("v3");
  // In a range, a zero byte stands for the first key, or for no end.
  const bound = (key: Bytes) => toBase64((key || "\0") as Bytes);
  let keys = 0;
  for (const { from, until } of readable.slice(0, COUNTED_SPANS_MAX)) {
    const range = {
      key: bound(from),
      range_end: bound(until),
      count_only: true,
      serializable: true,
    };
    keys += Number((await call<{ count?: string }>("kv/range", range)).count ?? 0);
  }
  return { keys, isPartial: readable.length > COUNTED_SPANS_MAX };
}

/** Whether a URL leads to the machine of whoever uses it. */
const isLoopback = (url: string): boolean =>
  /^unixs?:|^https?:\/\/(localhost|127(\.\d+){3}|0\.0\.0\.0|\[::1?\])(:\d+)?\/?$/i.test(url);

/** Returns the client URLs that may work on the browser's machine, loopback ones last. */
export function usableUrlsOf({ client_urls = [] }: Member): string[] {
  const local = isLoopback(location.origin) ? client_urls.filter(isLoopback) : [];
  return [...client_urls.filter((url) => !isLoopback(url)), ...local];
}

/** Leaves out the URLs that other members advertise too, such as 127.0.0.1 or a load balancer. */
export function ownUrlsOf(member: Member): string[] {
  const others = knownCluster.value?.members.filter(({ id }) => id !== member.id) ?? [];
  const isShared = (url: string) => others.some((other) => other.client_urls?.includes(url));
  return usableUrlsOf(member).filter((url) => !isShared(url));
}

/** Returns the address of a member's console, if this browser can reach that very member. */
export function consoleOf(member: Member): string | undefined {
  const url = ownUrlsOf(member).find((it) => /^https?:\/\//.test(it));
  return url && `${url}/console/`;
}

export async function samples(after: string): Promise<Sample[]> {
  return (await call<{ samples?: Sample[] }>("etch/samples", { after_ms: after })).samples ?? [];
}

export const compact = (revision: string, signal: AbortSignal): Promise<void> =>
  ensure(
    () => call("kv/compaction", { revision, physical: true }, signal),
    async () => Number((await cluster()).compacted_revision ?? 0) >= Number(revision),
  );

export const defragment = (signal: AbortSignal): Promise<void> =>
  ensure(() => call("maintenance/defragment", {}, signal));

/** Returns the size that counts towards a member's quota. */
export const chargedBytes = (member: Member): number =>
  Number((member.is_go ? member.database_bytes : member.used_bytes) ?? 0);

/** Returns the share of its quota that a member uses; 0 if it has none. */
export const fillOf = (member: Member): number =>
  Number(member.quota_bytes) > 0 ? chargedBytes(member) / Number(member.quota_bytes) : 0;

/** Drops all history, shrinks this member's file and disarms the alarm, if that makes room. */
export async function freeSpace(signal: AbortSignal): Promise<void> {
  await compact((await cluster()).revision, signal).catch((error) => {
    if (whyRefused(error) !== "compacted") throw error;
  });
  await defragment(signal);
  // The other members compact a moment later. Until then, a write would raise their alarm again.
  const isFull = (member: Member) => fillOf(member) > 0.9;
  for (let tries = 1; (await cluster()).members.some(isFull); tries++) {
    if (tries === 20) throw new Refusal("stillFull");
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
  await disarm("NOSPACE");
}

/** Adds a member that has yet to start, and returns it. */
export async function addMember(peerUrl: string, isLearner: boolean): Promise<Member> {
  type Added = { member: { ID: string; peerURLs: string[] } };
  const send = async (): Promise<Member> => {
    const request = { peerURLs: [peerUrl], isLearner };
    const { member } = await changeMembers<Added>("cluster/member/add", request);
    return { id: member.ID, peer_urls: member.peerURLs, is_learner: isLearner };
  };
  const known = new Set(knownCluster.peek()?.members.map((it) => it.id));
  const isAdded = (it: Member) => !known.has(it.id) && it.peer_urls?.includes(peerUrl);
  return settled(send, async () => (await cluster()).members.find(isAdded));
}

export const promoteMember = (id: string): Promise<void> =>
  ensure(
    () => changeMembers("cluster/member/promote", { ID: id }),
    async () => (await cluster()).members.some((it) => it.id === id && !it.is_learner),
  );

export const removeMember = (id: string): Promise<void> =>
  ensure(
    () => changeMembers("cluster/member/remove", { ID: id }),
    async () => (await cluster()).members.every((it) => it.id !== id),
  );

export const makeLeader = (id: string): Promise<void> =>
  ensure(
    () => changeMembers("etch/make-leader", { id }),
    async () => (await cluster()).leader === id,
  );

function changeMembers<T>(method: string, request: object): Promise<T> {
  return call<T>(method, request).catch((error) => {
    const advice = MEMBER_ADVICE.find((reason) => reason === whyRefused(error));
    throw advice ? new Refusal(advice) : error;
  });
}

/** Disarms the alarms of one kind: all of them, or those of one member. */
export async function disarm(kind: Alarm, member?: string): Promise<void> {
  type Raised = { alarms?: { memberID?: string; alarm: Alarm }[] };
  const { alarms = [] } = await call<Raised>("maintenance/alarm", { action: "GET", alarm: kind });
  for (const alarm of alarms.filter(({ memberID }) => !member || memberID === member)) {
    await ensure(() => call("maintenance/alarm", { ...alarm, action: "DEACTIVATE" }));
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
