/** What takes the space that the quota counts, and the limits of prefixes. */

import { type Bytes, fromBase64, slice, toBase64 } from "../model/bytes";
import { KEYS_MAX, tooMuch } from "../model/limits";
import { separator } from "../model/separator";
import type { Place } from "./changes";
import { call } from "./http";

/** The revisions of a key, a folder or a writer. */
export interface Space {
  name: Bytes;
  liveBytes: number;
  oldBytes: number;
}

/** `rate` and `size` are 0 if they are not limited. */
export interface Limit {
  prefix: Bytes;
  rate: number;
  size: number;
  bytesPerSecond: number;
  liveBytes: number;
  /** The writers that this member has just delayed or refused. */
  heldWriters: string[];
}

export const bytesOf = ({ liveBytes, oldBytes }: Space): number => liveBytes + oldBytes;

/** Adds up the revisions under a prefix, by its keys and folders or by writer. The largest come first. */
export async function space(
  prefix: Bytes,
  byWriter: boolean,
  signal: AbortSignal,
): Promise<Space[]> {
  type Sum = Partial<Record<"name" | "live_bytes" | "old_bytes", string>>;
  type Page = { sums?: Sum[]; next?: Place; revision?: string };
  const request = { prefix: toBase64(prefix), by_writer: byWriter };
  const sums = new Map<Bytes, Space>();

  let page: Page = {};
  do {
    signal.throwIfAborted();
    page = await call<Page>("etch/space", { ...request, from: page.next, revision: page.revision });
    for (const json of page.sums ?? []) {
      const name = byWriter ? fromBase64(json.name) : childOf(prefix, fromBase64(json.name));
      const sum = sums.get(name) ?? { name, liveBytes: 0, oldBytes: 0 };
      sum.liveBytes += Number(json.live_bytes ?? 0);
      sum.oldBytes += Number(json.old_bytes ?? 0);
      if (sums.set(name, sum).size > KEYS_MAX) throw tooMuch();
    }
  } while (page.next);
  return [...sums.values()].sort((a, b) => bytesOf(b) - bytesOf(a));
}

/** Returns the key, or its folder, directly under `prefix`. A separator at the start belongs to the name. */
function childOf(prefix: Bytes, key: Bytes): Bytes {
  const end = key.indexOf(separator.value, prefix.length + 1);
  return end < 0 ? key : slice(key, 0, end + 1);
}

export async function limits(): Promise<Limit[]> {
  type Json = Partial<
    Record<"prefix" | "rate" | "size" | "bytes_per_second" | "live_bytes", string>
  >;
  const { prefixes = [] } = await call<{ prefixes?: (Json & { held_writers?: string[] })[] }>(
    "etch/limits",
  );
  return prefixes.map((json) => ({
    prefix: fromBase64(json.prefix),
    rate: Number(json.rate ?? 0),
    size: Number(json.size ?? 0),
    bytesPerSecond: Number(json.bytes_per_second ?? 0),
    liveBytes: Number(json.live_bytes ?? 0),
    heldWriters: json.held_writers ?? [],
  }));
}
