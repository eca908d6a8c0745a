/** The v3 store, through the JSON gateway. */

import { type Bytes, fromBase64, NO_BYTES, toBase64 } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { below, type Span, within } from "../model/spans";
import type { Item } from "./browse";
import { call, ServerError, stream } from "./http";
import { rightsIn, session } from "./session";
import type { Change, Step, Store, WatchEvent } from "./store";

interface PairJson {
  key: string;
  value?: string;
  mod_revision: string;
  lease?: string;
}

interface WatchJson {
  header: { revision?: string };
  watch_id?: string;
  created?: boolean;
  canceled?: boolean;
  cancel_reason?: string;
  compact_revision?: string;
  events?: { type?: "DELETE"; kv: PairJson }[];
}

/** What a change adds to a request besides its keys and value. */
const CHANGE_OVERHEAD_BYTES = 64;

export const v3: Store = {
  name: "v3",
  root: NO_BYTES,

  async get(key, revision) {
    const request = { key: toBase64(key), revision, serializable: !session.peek()?.hasLeader };
    return itemOf((await call<{ kvs?: PairJson[] }>("kv/range", request)).kvs);
  },

  async lookUp(keys, signal) {
    const found: (Item | null)[] = [];
    for (const group of grouped(keys, (key) => [1, key.length + CHANGE_OVERHEAD_BYTES])) {
      signal.throwIfAborted();
      const success = group.map((key) => ({
        request_range: { key: toBase64(key), keys_only: true },
      }));
      type Answer = { responses: { response_range: { kvs?: PairJson[] } }[] };
      const { responses } = await call<Answer>("kv/txn", { success });
      found.push(...responses.map((response) => itemOf(response.response_range.kvs)));
    }
    return found;
  },

  groups: (steps: Step[]) =>
    grouped(steps, (step) => [step.length, step.reduce((sum, change) => sum + sizeOf(change), 0)]),

  async write(group) {
    const changes = group.flat();
    const request = { compare: changes.map(conditionOf), success: changes.map(operationOf) };
    return (await call<{ succeeded?: boolean }>("kv/txn", request)).succeeded ? group.length : 0;
  },

  watcher(prefix, first = 0) {
    // A watcher is refused as a whole if it covers one key that the user may not read.
    const parts = within(below(prefix), rightsIn("v3").readable).map((span) => ({
      span,
      next: first,
    }));
    return async function* (signal) {
      if (parts.length === 0) throw new Refusal("denied");
      const requests = parts.map(({ span, next }, at) => ({
        create_request: { ...rangeOf(span), start_revision: next, watch_id: at + 1 },
      }));
      for await (const responses of stream<WatchJson>("watch", requests, signal)) {
        const events: WatchEvent[] = [];
        const ended = responses.find((response) => response.canceled);
        for (const response of responses) {
          const part = parts[Number(response.watch_id) - 1];
          if (!part || response.canceled) continue;
          if (response.created) part.next ||= Number(response.header.revision) + 1;
          for (const { type, kv } of response.events ?? []) {
            const value = type === "DELETE" ? null : fromBase64(kv.value);
            const revision = Number(kv.mod_revision);
            events.push({ key: fromBase64(kv.key), value, revision, lease: kv.lease });
            part.next = revision + 1;
          }
        }
        yield events;
        if (ended?.compact_revision) throw new Refusal("watchOvertaken");
        if (ended) throw new ServerError(ended.cancel_reason ?? "", 0);
      }
      throw new Refusal("offline");
    };
  },
};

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
  if (change.kind === "delete") return { request_delete_range: { key } };
  return { request_put: { key, value: toBase64(change.value), lease: change.lease || "0" } };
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
      [operationsLeft, bytesLeft] = [maxTxnOps, maxRequestBytes / 2];
    }
    groups.at(-1)?.push(one);
    operationsLeft -= operations;
    bytesLeft -= bytes;
  }
  return groups;
}
