/** The pages that have been loaded of a tree, a flat list or a search, and the rows they make. */

import { signal } from "@preact/signals";
import { type Bytes, NO_BYTES } from "../../model/bytes";
import {
  children,
  type Entry,
  find,
  PAGE_ENTRIES,
  type Page,
  type Query,
  summary,
} from "../../server/browse";
import { generation, type StoreName } from "../../server/session";
import { noticed } from "../../ui/hooks";

/** A refresh reads at most this many entries of a list again; the others follow on scrolling. */
const REFRESHED_MAX = 2000;

/** The entries of one folder or query, as far as they have been loaded. */
export interface List {
  prefix: Bytes;
  entries: Entry[];
  /** Where the next page begins, or `null` after the last one. */
  next: Bytes | null;
  searched: number;
  /** Whether the last page has run out of time, so that the user decides about the next one. */
  isPaused: boolean;
  /** Identifies the read in progress. */
  reading: object | null;
  error?: unknown;
}

/** An entry, or without one the end of a list that has more. */
export interface Row {
  list: List;
  depth: number;
  position: number;
  entry?: Entry;
}

export class Listing {
  /** Grows with each change, for the views. */
  readonly version = signal(0);
  readonly top: List;
  private readonly open = new Map<Bytes, List>();
  private readonly counting = new WeakSet<Entry>();
  private generation = generation.peek();
  private counted: Promise<void> = Promise.resolve();

  /** Without a query, the keys are shown as a tree. */
  constructor(
    private readonly store: StoreName,
    prefix: Bytes,
    readonly query: Query | null,
  ) {
    this.top = emptyList(prefix);
  }

  rows(list = this.top, depth = 0, rows: Row[] = []): Row[] {
    list.entries.forEach((entry, position) => {
      rows.push({ list, depth, position, entry });
      const inner = entry.isFolder && this.open.get(entry.key);
      if (inner) this.rows(inner, depth + 1, rows);
    });
    if (list.next !== null || list.error) rows.push({ list, depth, position: list.entries.length });
    return rows;
  }

  isOpen = (folder: Bytes): boolean => this.open.has(folder);

  setOpen(folder: Bytes, isOpen: boolean): void {
    if (this.query || isOpen === this.isOpen(folder)) return;
    if (isOpen) this.open.set(folder, emptyList(folder));
    else this.open.delete(folder);
    this.version.value++;
  }

  loadMore(list: List): void {
    if (!list.reading) void this.read(list, list.next === null ? emptyList(list.prefix) : list, 0);
  }

  /** Reads all again in a new generation. The old entries stay until the new ones are there. */
  refresh(now: number): void {
    if (now === this.generation) return;
    this.generation = now;
    for (const list of [this.top, ...this.open.values()]) {
      void this.read(list, emptyList(list.prefix), Math.min(list.entries.length, REFRESHED_MAX));
    }
  }

  /** Fetches the size of a folder for which its page had no time, one folder after the other. */
  completeTotals(list: List, entry: Entry, isStillShown: () => boolean): void {
    if (list.error || !entry.isPartial || this.counting.has(entry)) return;
    this.counting.add(entry);
    this.counted = this.counted.then(async () => {
      try {
        if (list.error || !isStillShown()) return;
        const { keys, bytes } = await summary(this.store, entry.key);
        Object.assign(entry, { keys, bytes, isPartial: false });
      } catch (error) {
        list.error = noticed(error);
      } finally {
        this.counting.delete(entry);
      }
      this.version.value++;
    });
  }

  /** Continues from `from` for one page, or until there are `wanted` entries; then updates `list`. */
  private async read(list: List, from: List, wanted: number): Promise<void> {
    const reading = {};
    let result: List = { ...from, reading: null, error: undefined };
    Object.assign(list, { reading, error: undefined });
    this.version.value++;
    try {
      do {
        const page = await this.page(list.prefix, result.next ?? NO_BYTES);
        result = {
          ...result,
          entries: result.entries.concat(page.entries),
          next: page.next || null,
          searched: result.searched + page.searched,
          isPaused: Boolean(this.query?.pattern) && page.entries.length < PAGE_ENTRIES,
        };
      } while (result.next !== null && !result.isPaused && result.entries.length < wanted);
    } catch (error) {
      result = { ...list, reading: null, error: noticed(error) };
    }
    if (list.reading !== reading) return;
    const [only, second] = result.entries;
    if (list.entries.length === 0 && only?.isFolder && !second) this.setOpen(only.key, true);
    Object.assign(list, result);
    this.version.value++;
  }

  private page(prefix: Bytes, from: Bytes): Promise<Page> {
    return this.query
      ? find(this.store, prefix, from, this.query)
      : children(this.store, prefix, from);
  }
}

function emptyList(prefix: Bytes): List {
  return { prefix, entries: [], next: NO_BYTES, searched: 0, isPaused: false, reading: null };
}
