/** Reads the records that the user may read, and follows their changes. */

import { type Bytes, NO_BYTES } from "../model/bytes";
import { Refusal } from "../model/refusal";
import type { Entry, Zones } from "../model/services";
import { find, summary } from "./browse";
import { follow, type News } from "./live";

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
  let from = NO_BYTES;
  do {
    signal.throwIfAborted();
    const page = await find("v3", zones.folder, from, { with_values: true, limit: 1000 });
    for (const { key, value, lease } of page.entries) put(key, value, lease);
    from = page.next;
  } while (from);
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
  const stop = follow("v3", zones.folder, onNews, { after: revision, withValues: true });
  signal.onabort = () => ended.resolve();
  await ended.promise.finally(stop);
}
