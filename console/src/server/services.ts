/** Reads the records that the user may read, and follows their changes. */

import { type Bytes, NO_BYTES } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { type Pair, type Registry, servicesIn } from "../model/registries";
import { type Entry, type Service, STATUS_FOLDER, type Zones } from "../model/services";
import { find, summary } from "./browse";
import { follow, type News } from "./live";
import type { StoreName } from "./session";
import { mayReadV2 } from "./v2-keys";

const RECORDS_MAX = 100_000;
const RECORDS_MAX_BYTES = 64 * 2 ** 20;

/**
 * Passes the entries to `show`, and again after changes. Returns when the signal fires, or when
 * changes were missed, so that all must be read again.
 */
export async function followEntries(
  zones: Zones,
  show: (entries: Iterable<Entry>) => void,
  signal: AbortSignal,
): Promise<void> {
  const entries = new Map<Bytes, Entry>();
  const tooMany = new Refusal("tooManyRecords", { count: RECORDS_MAX });
  const put = (key: Bytes, value: Bytes, lease = "") => {
    const entry = zones.entry(key, value, lease);
    if (entry) entries.set(key, entry);
    if (entries.size > RECORDS_MAX) throw tooMany;
  };
  const { keys, bytes, revision } = await summary("v3", zones.folder);
  if (keys > RECORDS_MAX || bytes > RECORDS_MAX_BYTES) throw tooMany;
  const folders = STATUS_FOLDER.startsWith(zones.folder)
    ? [zones.folder]
    : [zones.folder, STATUS_FOLDER];
  for (const folder of folders) {
    for (const { key, value, lease } of await readAll("v3", folder, NO_BYTES, signal))
      put(key, value, lease);
  }
  signal.throwIfAborted();
  show(entries.values());

  const ended = Promise.withResolvers<void>();
  const onNews = ({ events, hasGap, error }: News) => {
    try {
      if (error) throw error;
      if (hasGap) return ended.resolve();
      for (const { key, value, lease } of events) {
        if (value === null) entries.delete(key);
        else put(key, value, lease);
      }
      if (events.length > 0) show(entries.values());
    } catch (error) {
      ended.reject(error);
    }
  };
  // The pages are no snapshot. The events repeat all that has happened since before the first one.
  const stops = folders.map((folder) =>
    follow("v3", folder, onNews, { after: revision, withValues: true }),
  );
  signal.onabort = () => ended.resolve();
  await ended.promise.finally(() => {
    for (const stop of stops) stop();
  });
}

/** Reads the services of another registry. Without a prefix, keys that begin with a slash are skipped. */
export async function readRegistry(
  registry: Registry,
  prefix: Bytes,
  signal: AbortSignal,
): Promise<Service[]> {
  const inV3 = await readAll("v3", prefix, prefix || ("0" as Bytes), signal);
  if (!registry.isAlsoInV2 || !prefix.startsWith("/") || !mayReadV2(prefix))
    return servicesIn(registry, prefix, inV3);

  // As in templates, v2 wins. If the values are equal, the v3 key is kept, to show its lease.
  const pairs = new Map<Bytes, Pair>(inV3.map((pair) => [pair.key, pair]));
  for (const { key, value, ttl, endsAt } of await readAll("v2", prefix, NO_BYTES, signal)) {
    if (pairs.get(key)?.value === value) continue;
    pairs.set(key, { key, value, lease: "", v2: { endsAt: ttl > 0 ? endsAt : undefined } });
  }
  const sorted = [...pairs.values()].sort((one, other) => (one.key < other.key ? -1 : 1));
  return servicesIn(registry, prefix, sorted);
}

async function readAll(store: StoreName, prefix: Bytes, first: Bytes, signal: AbortSignal) {
  const pairs = [];
  let bytes = 0;
  let from = first;
  do {
    signal.throwIfAborted();
    const page = await find(store, prefix, from, { with_values: true, limit: 1000 });
    for (const { key, value } of page.entries) bytes += key.length + value.length;
    if (pairs.push(...page.entries) > RECORDS_MAX || bytes > RECORDS_MAX_BYTES)
      throw new Refusal("tooManyRecords", { count: RECORDS_MAX });
    from = page.next;
  } while (from);
  return pairs;
}
