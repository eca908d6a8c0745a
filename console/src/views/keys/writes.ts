/** Writes one key. */

import type { Bytes } from "../../model/bytes";
import type { Item } from "../../server/browse";
import { grant, lease as readLease, revoke } from "../../server/leases";
import type { Store } from "../../server/store";
import { commit } from "../../server/undo";

/** An existing lease, or seconds to live, or neither. In v3, seconds stand for a new lease. */
export type Expiry = Pick<Item, "lease" | "ttl">;

/**
 * Writes a value if the key is still `base`, and then shows `doneText` with Undo. Without an
 * `expiry`, the key keeps its lease or what is left of its TTL.
 */
export async function write(
  store: Store,
  key: Bytes,
  base: Item | null,
  value: Bytes,
  doneText: string,
  expiry?: Expiry,
): Promise<boolean> {
  const granted = store.name === "v3" && expiry?.ttl ? await grant(expiry.ttl) : "";
  const kept = { lease: base?.lease ?? "", ttl: "kept" } as const;
  const end = granted ? { lease: granted, ttl: 0 } : (expiry ?? kept);
  const isWritten = await commit(
    store,
    [[{ kind: "put", key, value, base, ...end }]],
    doneText,
    granted ? () => revokeIfUnused(granted) : undefined,
  );
  // After an error the lease stays, because the key may have been written all the same.
  if (granted && !isWritten) await revoke(granted);
  return isWritten;
}

async function revokeIfUnused(id: string): Promise<void> {
  if ((await readLease(id))?.keyCount === 0) await revoke(id);
}
