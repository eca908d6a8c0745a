/** Finds out whether v2 has keys, for the views and choices that would otherwise assume v3. */

import { signal } from "@preact/signals";
import { type Bytes, NO_BYTES } from "../model/bytes";
import { below, within } from "../model/spans";
import { find, isUsedInV2 } from "./browse";
import { isServedByEtcdctl, rightsIn, type StoreName, session } from "./session";

/** With `refused`, `off` and `unsupported`, v2 may have keys that the page cannot read. */
export type V2Keys = "none" | "some" | "refused" | "off" | "unsupported";

/** Entries read to find a key. Directories come first, so one entry is not enough. */
const PROBE_ENTRIES = 50;

/** Whether the user can see keys in v2, and none in v3. */
export const hasOnlyV2Keys = signal(false);

/** Sets `hasOnlyV2Keys`. After a failure it stays as it was; the views report their own errors. */
export async function checkStores(): Promise<void> {
  try {
    hasOnlyV2Keys.value =
      rightsIn("v2").isAdmitted &&
      rightsIn("v3").isAdmitted &&
      !(await hasKeys("v3", NO_BYTES)) &&
      (await hasKeys("v2", "/" as Bytes));
  } catch {}
}

/** Tells whether v2 has keys that begin with a v3 prefix. */
export async function v2KeysUnder(v3Prefix: Bytes): Promise<V2Keys> {
  const prefix = (v3Prefix || "/") as Bytes;
  if (!prefix.startsWith("/")) return "none";
  if (!session.value?.v2 && isServedByEtcdctl()) return "unsupported";
  if (mayReadV2(prefix)) return (await hasKeys("v2", prefix)) ? "some" : "none";

  // Even if v2 refuses the user or is off, the member tells whether a whole folder is empty.
  const folder = prefix.slice(0, prefix.lastIndexOf("/") + 1) as Bytes;
  const isUsed = await isUsedInV2(folder).catch(() => true);
  if (!isUsed) return "none";
  return session.value?.v2 ? "refused" : "off";
}

/** Whether the user may read any v2 key under a prefix. */
export function mayReadV2(prefix: Bytes): boolean {
  const { isAdmitted, readable } = rightsIn("v2");
  return isAdmitted && within(below(prefix), readable).length > 0;
}

async function hasKeys(store: StoreName, prefix: Bytes): Promise<boolean> {
  const { entries, next } = await find(store, prefix, NO_BYTES, { limit: PROBE_ENTRIES });
  return Boolean(next) || entries.some((entry) => !entry.isFolder);
}
