/** The v3 store, through the JSON gateway. */

import { type Bytes, fromBase64, NO_BYTES, toBase64 } from "../model/bytes";
import { limiter } from "../model/limits";
import { only, type Span } from "../model/spans";
import type { Item } from "./browse";
import { call, credentials, request, whyRefused } from "./http";
import { session } from "./session";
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
    const txn = { compare: changes.map(conditionOf), success: changes.map(operationOf) };
    const answer = await (isRevert ? sendRevert(txn) : call<TxnJson>("kv/txn", txn));
    if (!answer.succeeded) return group.map(() => ({ isMade: false, written: [] }));
    let at = 0;
    const writtenOf = (change: Change): Written => {
      const { response_put: put, response_delete_range: deleted } = answer.responses?.[at++] ?? {};
      return {
        change,
        revision: Number(answer.header.revision),
        before: itemOf(put?.prev_kv ? [put.prev_kv] : deleted?.prev_kvs) ?? undefined,
        count: change.kind === "put" ? 1 : Number(deleted?.deleted ?? 0),
      };
    };
    return group.map((step) => ({ isMade: true, written: step.map(writtenOf) }));
  },
};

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
    : { key: toBase64(change.key), target: "MOD", result: "EQUAL", mod_revision: change.revision };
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
