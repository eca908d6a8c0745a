/** The time until a key, or a v2 directory, expires. */

import { useEffect, useState } from "preact/hooks";
import { t } from "../../messages";
import type { Item } from "../../server/browse";
import { leaseEnd } from "../../server/leases";
import { secondsLeft } from "../../server/v2";
import { Countdown } from "../../ui/controls";
import { store } from "../../ui/route";

/** Rows that only scroll past ask nothing. */
const FIRST_MS = 200;
const [AGAIN_MIN_MS, AGAIN_MAX_MS] = [1000, 10_000];

/** `endsAt` tells when `ttl` ends, for an entry that may have been listed long ago. */
type Expiring = Pick<Item, "key" | "isFolder" | "lease" | "ttl" | "revision"> & { endsAt?: number };

/**
 * Returns when an item expires, on the clock of `performance.now()`; 0 if it does not, or if that is
 * not known yet. It keeps asking, because renewing a lease or refreshing a TTL is no event.
 */
export function useEnd(item: Expiring): number {
  const { key, isFolder, lease, ttl, revision } = item;
  const [endsAt, setEndsAt] = useState(0);
  const isV2 = store.value.name === "v2";
  useEffect(() => {
    const endAfter = (seconds: number) => seconds && performance.now() + 1000 * seconds;
    const listed = ttl && (item.endsAt ?? endAfter(ttl));
    setEndsAt(listed);
    // A list does not have the TTL of a directory.
    if (isV2 ? !ttl && !isFolder : !lease) return;

    let [timer, isShown] = [0, true];
    const askBefore = (end: number) => {
      const halfMs = (end - performance.now()) / 2;
      timer = window.setTimeout(ask, Math.min(AGAIN_MAX_MS, Math.max(AGAIN_MIN_MS, halfMs)));
    };
    const ask = async () => {
      const end = await (isV2 ? secondsLeft(key).then(endAfter) : leaseEnd(lease)).catch(
        () => null,
      );
      if (!isShown) return;
      if (end !== null) setEndsAt(end);
      askBefore(end || Number.POSITIVE_INFINITY);
    };
    if (listed) askBefore(listed);
    else timer = window.setTimeout(ask, FIRST_MS);
    return () => {
      isShown = false;
      clearTimeout(timer);
    };
  }, [key, lease, revision]);
  return endsAt;
}

export function TimeLeft({ item }: { item: Expiring }) {
  const endsAt = useEnd(item);
  return endsAt ? <Countdown endsAt={endsAt} /> : item.lease ? t("lease") : null;
}
