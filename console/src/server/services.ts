/** Reads the records that the user may read, and follows their changes. */

import { type Bytes, NO_BYTES } from "../model/bytes";
import { Refusal } from "../model/refusal";
import type { Entry, Zones } from "../model/services";
import { find, summary } from "./browse";
import { v3 } from "./v3";

const RECORDS_MAX = 100_000;
const RECORDS_MAX_BYTES = 64 * 2 ** 20;

/** Yields the entries by key, and again after each change. It is the same map each time. */
export async function* followEntries(zones: Zones, signal: AbortSignal) {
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
  yield entries;
  // The pages are no snapshot. The watch repeats all that has happened since before the first one.
  for await (const events of v3.watcher(zones.folder, revision + 1)(signal)) {
    for (const { key, value, lease } of events) {
      if (value === null) entries.delete(key);
      else put(key, value, lease);
    }
    if (events.length > 0) yield entries;
  }
}
