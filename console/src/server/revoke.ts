/** Revokes a lease, in a way that can be undone unless the lease holds or awaits a lock. */

import { t } from "../messages";
import { NO_BYTES } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { covers, only } from "../model/spans";
import { notify } from "../ui/toasts";
import { lastSeen, whyRefused } from "./http";
import { grant, isLockKey, type Lease, lease, leaseHex, revoke } from "./leases";
import { keysChangedAt } from "./revert";
import { protectedIn, reloadViews } from "./session";
import type { Stored } from "./store";
import { Undoing } from "./undoing";
import { readKeys, v3 } from "./v3";

/** Whether a lease has a lock. Its holder would return to the end of the queue, even if it has exited. */
export const hasLock = ({ id, keys }: Lease): boolean => keys.some((key) => isLockKey(key, id));

/** Revokes the lease that the user has seen, and says so in a message. */
export async function revokeWithUndo(shown: Lease): Promise<void> {
  // Other new keys can be restored, and a busy lease may never stop getting them.
  const { found, readAt, revision } = await revokeUnless(
    shown,
    (now) => hasLock(now) && !hasLock(shown),
  );

  // The values are read at once, because a compaction may remove them before the user presses Undo.
  const pairs = await deletedPairs(found, readAt, revision).catch(() => null);
  const text = t("leaseRevoked", { id: leaseHex(shown.id) });
  if (pairs && !pairs.some(({ key, lease }) => isLockKey(key, lease)))
    notify(text, undoOf(found, pairs));
  else notify(`${text} ${t("cannotBeUndone")}`);
}

/** Revokes a lease for good, if it still has exactly the keys that the user has seen. */
export async function revokeAsShown(shown: Lease): Promise<void> {
  await revokeUnless(shown, (now) => JSON.stringify(now.keys) !== JSON.stringify(shown.keys));
}

async function revokeUnless({ id }: Lease, hasChanged: (now: Lease) => boolean) {
  const found = await lease(id);
  const readAt = lastSeen.revision;
  if (!found) throw new Refusal("leaseEnded");
  if (hasChanged(found)) {
    reloadViews();
    throw new Refusal("leaseChanged");
  }
  if (found.keys.some((key) => covers(protectedIn("v3"), only(key))))
    throw new Refusal("kubernetesProtected");

  const revision = await revoke(id).catch((error) => {
    throw whyRefused(error) === "leaseGone" ? new Refusal("leaseEnded") : error;
  });
  return { found, readAt, revision };
}

/**
 * Returns the keys that a revoke has deleted. They may have changed since the lease was read at the
 * revision `readAt`. A lease without keys makes no revision, and after a lost response it is unknown.
 */
async function deletedPairs(
  { id, keys }: Lease,
  readAt: number,
  revision: number,
): Promise<Stored[]> {
  const { signal } = new AbortController();
  const isKnown = revision > readAt;
  const changed = isKnown ? await keysChangedAt(NO_BYTES, revision, signal) : [];
  const pairs = await readKeys(
    [...new Set([...keys, ...changed])],
    isKnown ? revision - 1 : readAt,
    signal,
  );
  return pairs.flatMap((pair) => (pair?.lease === id ? pair : []));
}

/** The undo grants the lease again, and writes those of its keys that nobody has created since. */
function undoOf({ id, grantedSeconds }: Lease, pairs: Stored[]) {
  const undoing = new Undoing(v3, pairs);
  for (const { key, value } of pairs) undoing.add([{ kind: "put", key, value, lease: id, ttl: 0 }]);

  return async (signal: AbortSignal) => {
    // An attempt that failed later may have granted the lease already.
    if (!(await lease(id))) await grant(grantedSeconds, id);
    await undoing.run(signal);
    notify(undoing.text);
    reloadViews();
  };
}
