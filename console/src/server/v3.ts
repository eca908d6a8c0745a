/** The v3 store, through the JSON gateway. */

import { type Bytes, fromBase64, NO_BYTES, toBase64 } from "../model/bytes";
import { limiter } from "../model/limits";
import { only, type Span } from "../model/spans";
import { history, type Item } from "./browse";
import { call, credentials, lastSeen, request, whyRefused } from "./http";
import { session } from "./session";
import { settled } from "./settle";
import type { Change, Step, Store, Stored, Written } from "./store";

interface PairJson {
  key: string;
  value?: string;
  mod_revision: string;
  lease?: string;
}

/** What a change adds to a request besides its keys and value. */
const CHANGE_OVERHEAD_BYTES = 64;
/** Each operation may return a value, so a member's higher limit would allow huge answers. */
const OPERATIONS_MAX = 128;
/** In base64, this stays below nginx's default limit of 1 MiB for a request. */
const BATCH_BYTES_MAX = 640 << 10;
const LISTED_KEYS = 5000;
/** A lost transaction is looked for among this many of a key's latest changes. */
const CANDIDATES_MAX = 20;
const CHANGED = new Error("somebody has changed the keys");

/** A revision from before each change was sent. An older write of the same value is not that change. */
const sentAfter = new WeakMap<Change, number>();

interface TxnJson {
  header: { revision: string };
  succeeded?: boolean;
  responses?: {
    response_range?: { kvs?: PairJson[] };
    response_put?: { prev_kv?: PairJson };
    response_delete_range?: { deleted?: string; prev_kvs?: PairJson[] };
  }[];
}

export const v3: Store = {
  name: "v3",
  root: NO_BYTES,

  async get(key, revision) {
    const range = { key: toBase64(key), revision, serializable: !session.peek()?.hasLeader };
    return itemOf((await call<{ kvs?: PairJson[] }>("kv/range", range)).kvs);
  },

  lookUp: (keys, signal) => readKeys(keys, 0, signal),

  groups: (steps: Step[]) =>
    grouped(steps, (step) => [step.length, step.reduce((sum, change) => sum + sizeOf(change), 0)]),

  async write(group, isRevert) {
    const changes = group.flat();
    for (const change of changes) sentAfter.set(change, lastSeen.revision);
    const send = () => transact(changes, isRevert);
    try {
      const written = await settled(send, () => findWritten(changes));
      return group.map((step) => ({ isMade: true, written: written.splice(0, step.length) }));
    } catch (error) {
      const unlessChanged = error === CHANGED ? undefined : error;
      return group.map(() => ({ isMade: false, written: [], error: unlessChanged }));
    }
  },

  readBack: async (step) => (await findWritten(step)) ?? [],
};

/** Makes changes in one transaction. Throws `CHANGED` if one of their conditions fails. */
async function transact(changes: Change[], isRevert: boolean): Promise<Written[]> {
  const txn = { compare: changes.map(conditionOf), success: changes.map(operationOf) };
  const answer = await (isRevert ? sendRevert(txn) : call<TxnJson>("kv/txn", txn));
  if (!answer.succeeded) throw CHANGED;

  return changes.map((change, at): Written => {
    const { response_put: put, response_delete_range: deleted } = answer.responses?.[at] ?? {};
    return {
      change,
      revision: Number(answer.header.revision),
      before: itemOf(put?.prev_kv ? [put.prev_kv] : deleted?.prev_kvs) ?? undefined,
      count: change.kind === "put" ? 1 : Number(deleted?.deleted ?? 0),
    };
  });
}

/** Looks in the history for the transaction that has made these changes. */
async function findWritten(changes: Change[]): Promise<Written[] | undefined> {
  const witness = await witnessOf(changes);
  if (!witness) return undefined;

  const page = await history("v3", witness.key, 0);
  const candidates = page.changes.filter((it) => it.revision > witness.after && !it.isCompacted);
  for (const { revision } of candidates.slice(0, CANDIDATES_MAX)) {
    const written = await writtenAt(changes, revision);
    if (written) return written;
  }
  return undefined;
}

/** Returns a key that the changes write or delete, and a revision from before they were sent. */
async function witnessOf(changes: Change[]) {
  for (const change of changes) {
    const after = sentAfter.get(change) ?? 0;
    if (change.kind !== "deleteSpan") return { key: change.key, after };
    const [first] = await rangeAt(change.span, change.revision).then((it) => it.kvs ?? []);
    if (first) return { key: fromBase64(first.key), after };
  }
  return undefined;
}

/** Returns what the changes have replaced, if the transaction of `revision` has made all of them. */
async function writtenAt(changes: Change[], revision: number): Promise<Written[] | undefined> {
  const keys = changes.flatMap((change) => ("key" in change ? change.key : []));
  const read = (at: number) => readKeys(keys, at, new AbortController().signal);
  const [befores, afters] = [await read(revision - 1), await read(revision)];

  const written: Written[] = [];
  for (const change of changes) {
    if (change.kind === "deleteSpan") {
      if ((await rangeAt(change.span, revision)).kvs) return undefined;
      const count = Number((await rangeAt(change.span, revision - 1)).count ?? 0);
      written.push({ change, revision, count });
      continue;
    }

    const [before, after] = [befores.shift() ?? undefined, afters.shift()];
    const isMade =
      change.kind === "put" ? after?.revision === revision && after.value === change.value : !after;
    if (!isMade || (before?.revision ?? 0) !== revisionOf(change)) return undefined;
    written.push({ change, revision, before, count: 1 });
  }
  return written;
}

/** Returns the first key that a span had at a revision, and the number of all. */
const rangeAt = (span: Span, revision: number) =>
  call<{ kvs?: PairJson[]; count?: string }>("kv/range", {
    ...rangeOf(span),
    revision,
    keys_only: true,
    limit: 1,
  });

const revisionOf = ({ base }: Exclude<Change, { kind: "deleteSpan" }>): number =>
  base?.revision ?? 0;

/** Reads some keys as they were at a revision, or with 0 as they are. */
export async function readKeys(
  keys: Bytes[],
  revision: number,
  signal: AbortSignal,
): Promise<(Stored | null)[]> {
  const found: (Stored | null)[] = [];
  const count = limiter();
  const serializable = !session.peek()?.hasLeader;
  for (const group of grouped(keys, (key) => [1, key.length + CHANGE_OVERHEAD_BYTES])) {
    signal.throwIfAborted();
    const success = group.map((key) => ({
      request_range: { key: toBase64(key), revision, serializable },
    }));
    for (const response of (await call<TxnJson>("kv/txn", { success })).responses ?? []) {
      const item = itemOf(response.response_range?.kvs);
      if (item) count(item);
      found.push(item);
    }
  }
  return found;
}

/** Yields the keys that a span had at a revision, in order and without their values. */
export async function* listSpan(
  span: Span,
  revision: number,
  signal: AbortSignal,
): AsyncGenerator<Stored, undefined> {
  for (let from = span.from; ;) {
    signal.throwIfAborted();
    const range = { ...rangeOf({ ...span, from }), revision, keys_only: true, limit: LISTED_KEYS };
    const { kvs = [], more } = await call<{ kvs?: PairJson[]; more?: boolean }>("kv/range", range);
    yield* kvs.flatMap((pair) => itemOf([pair]) ?? []);
    if (!more) return;
    from = only(fromBase64(kvs.at(-1)?.key)).until;
  }
}

/** Returns those leases of some keys that no longer exist. */
export async function endedLeases(keys: Stored[], signal: AbortSignal): Promise<Set<string>> {
  const ended = new Set<string>();
  for (const ID of new Set(keys.flatMap(({ lease }) => lease || []))) {
    signal.throwIfAborted();
    if (Number((await call<{ TTL?: string }>("lease/timetolive", { ID })).TTL) < 0) ended.add(ID);
  }
  return ended;
}

function sendRevert(txn: object): Promise<TxnJson> {
  const headers = {
    "grpc-metadata-etch-cause": "revert",
    // Read at each attempt, because the token may be renewed between them.
    get "grpc-metadata-token"() {
      return credentials.token;
    },
  };
  return request("v3/kv/txn", { method: "POST", body: JSON.stringify(txn), headers });
}

export function rangeOf({ from, until }: Span) {
  const orZero = (key: Bytes) => toBase64(key || ("\0" as Bytes));
  return { key: orZero(from), range_end: orZero(until) };
}

function itemOf([pair]: PairJson[] = []): Item | null {
  if (!pair) return null;
  const [key, value] = [fromBase64(pair.key), fromBase64(pair.value)];
  const revision = Number(pair.mod_revision);
  return { key, value, revision, lease: pair.lease ?? "", ttl: 0, isFolder: false };
}

function conditionOf(change: Change) {
  return change.kind === "deleteSpan"
    ? { ...rangeOf(change.span), target: "MOD", result: "LESS", mod_revision: change.revision + 1 }
    : {
        key: toBase64(change.key),
        target: "MOD",
        result: "EQUAL",
        mod_revision: revisionOf(change),
      };
}

function operationOf(change: Change) {
  if (change.kind === "deleteSpan") return { request_delete_range: rangeOf(change.span) };
  const key = toBase64(change.key);
  if (change.kind === "delete") return { request_delete_range: { key, prev_kv: true } };
  const value = toBase64(change.value);
  return { request_put: { key, value, lease: change.lease || "0", prev_kv: true } };
}

function sizeOf(change: Change): number {
  const keys = change.kind === "deleteSpan" ? change.span.from + change.span.until : change.key;
  return (
    2 * keys.length + (change.kind === "put" ? change.value.length : 0) + CHANGE_OVERHEAD_BYTES
  );
}

/** Makes groups that fit into one transaction each. `cost` gives operations and bytes. */
function grouped<T>(all: T[], cost: (one: T) => [number, number]): T[][] {
  const { maxTxnOps = 0, maxRequestBytes = 0 } = session.peek() ?? {};
  const groups: T[][] = [];
  let [operationsLeft, bytesLeft] = [0, 0];
  for (const one of all) {
    const [operations, bytes] = cost(one);
    if (operations > operationsLeft || bytes > bytesLeft) {
      groups.push([]);
      [operationsLeft, bytesLeft] = [
        Math.min(maxTxnOps, OPERATIONS_MAX),
        Math.min(maxRequestBytes / 2, BATCH_BYTES_MAX),
      ];
    }
    groups.at(-1)?.push(one);
    operationsLeft -= operations;
    bytesLeft -= bytes;
  }
  return groups;
}

/** Whether a read has failed because its revision is no longer kept. */
export const isCompacted = (error: unknown): boolean => whyRefused(error) === "compacted";
