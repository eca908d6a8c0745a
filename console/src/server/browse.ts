/** Pages, sums and histories of either store, from the service `etch.Browse`. */

import { type Bytes, fromBase64, NO_BYTES, toBase64 } from "../model/bytes";
import { separator } from "../model/separator";
import type { Target } from "../model/spans";
import { type Author, type AuthorJson, authorOf } from "./changes";
import { call } from "./http";
import type { StoreName } from "./session";

/** A key with its value; or a v2 directory, whose key ends with a slash. */
export interface Item extends Target {
  value: Bytes;
  /** The revision, or the v2 index, of the last change. */
  revision: number;
  /** In decimal, because an ID has 64 bits; empty for none. */
  lease: string;
  /** v2: seconds until the node expires; 0 if it does not. */
  ttl: number;
}

export interface Totals {
  keys: number;
  bytes: number;
}

/** A line of a page. Its value is empty unless the query has asked for values. */
export interface Entry extends Item, Totals {
  isPartial: boolean;
  /** The match in the value; or else, with details, the value's first bytes. */
  excerpt: Bytes;
  /** Of the last change. Only with details, which also give a v3 key the `ttl` of its lease. */
  author: Author;
  /** When `ttl` ends, on the clock of `performance.now()`. */
  endsAt: number;
}

export interface Page {
  entries: Entry[];
  /** Empty after the last page. */
  next: Bytes;
  searched: number;
}

export interface Query {
  pattern?: string;
  is_regex?: boolean;
  ignores_case?: boolean;
  searches_values?: boolean;
  with_values?: boolean;
  with_details?: boolean;
  limit?: number;
}

export interface PastChange {
  revision: number;
  isDelete: boolean;
  isCompacted: boolean;
  /** A v2 directory above the key was deleted, and it is unknown whether the key existed then. */
  isUncertain: boolean;
}

type Texts<Names extends string> = Partial<Record<Names, string>>;
type EntryJson = Texts<
  "key" | "keys" | "bytes" | "mod_revision" | "lease" | "ttl" | "value" | "excerpt"
> &
  AuthorJson & {
    is_folder?: boolean;
    is_partial?: boolean;
  };

export const PAGE_ENTRIES = 200;

export function children(
  store: StoreName,
  prefix: Bytes,
  from: Bytes,
  options: Pick<Query, "with_details" | "limit"> & { skips_sizes?: boolean } = {},
): Promise<Page> {
  const split = store === "v3" && separator.value !== "/" && { separator: btoa(separator.value) };
  return page("etch/children", {
    ...place(store, prefix, from),
    ...split,
    limit: PAGE_ENTRIES,
    ...options,
  });
}

export function find(store: StoreName, prefix: Bytes, from: Bytes, query: Query): Promise<Page> {
  return page("etch/find", { ...place(store, prefix, from), limit: PAGE_ENTRIES, ...query });
}

/** Adds up a folder. `revision` is that of the store before the counting began. */
export async function summary(
  store: StoreName,
  prefix: Bytes,
): Promise<Totals & { revision: number }> {
  const sum = { keys: 0, bytes: 0, revision: Number.POSITIVE_INFINITY };
  let from = NO_BYTES;
  do {
    const part = await call<Texts<"keys" | "bytes" | "next" | "revision">>(
      "etch/summary",
      place(store, prefix, from),
    );
    sum.keys += Number(part.keys ?? 0);
    sum.bytes += Number(part.bytes ?? 0);
    sum.revision = Math.min(sum.revision, Number(part.revision ?? 0));
    from = fromBase64(part.next);
  } while (from);
  return sum;
}

/** Returns changes before a revision, newest first; `next` is 0 after the oldest. */
export async function history(store: StoreName, key: Bytes, before: number) {
  type ChangeJson = {
    revision: string;
    is_delete?: boolean;
    is_compacted?: boolean;
    is_uncertain?: boolean;
  };
  const request = { v2: store === "v2", key: toBase64(key), before };
  const found = await call<{ changes?: ChangeJson[]; next?: string }>("etch/history", request);
  const changes = (found.changes ?? []).map(
    (json): PastChange => ({
      revision: Number(json.revision),
      isDelete: json.is_delete ?? false,
      isCompacted: json.is_compacted ?? false,
      isUncertain: json.is_uncertain ?? false,
    }),
  );
  return { changes, next: Number(found.next ?? 0) };
}

export function decode(key: Bytes, revision: number) {
  return call<Texts<"yaml" | "encrypted_with" | "damage">>("etch/decode", {
    key: toBase64(key),
    revision,
  });
}

function place(store: StoreName, prefix: Bytes, from: Bytes) {
  return { v2: store === "v2", prefix: toBase64(prefix), from: toBase64(from) };
}

async function page(method: string, request: object): Promise<Page> {
  const found = await call<{ entries?: EntryJson[] } & Texts<"next" | "searched">>(method, request);
  const entry = (json: EntryJson): Entry => ({
    key: fromBase64(json.key),
    isFolder: json.is_folder ?? false,
    value: fromBase64(json.value),
    revision: Number(json.mod_revision ?? 0),
    lease: json.lease ?? "",
    ttl: Number(json.ttl ?? 0),
    keys: Number(json.keys ?? 0),
    bytes: Number(json.bytes ?? 0),
    isPartial: json.is_partial ?? false,
    excerpt: fromBase64(json.excerpt),
    author: authorOf(json),
    endsAt: performance.now() + 1000 * Number(json.ttl ?? 0),
  });
  return {
    entries: (found.entries ?? []).map(entry),
    next: fromBase64(found.next),
    searched: Number(found.searched ?? 0),
  };
}

/** Whether v2 has a key at or under the name of a folder, including keys that the user may not read. */
export async function isUsedInV2(folder: Bytes): Promise<boolean> {
  const request = { ...place("v2", folder, NO_BYTES), checks_name: true };
  const { keys } = await call<Texts<"keys">>("etch/summary", request);
  return Number(keys ?? 0) > 0;
}
