/** The time until a key of a table expires. */

import { useEffect, useState } from "preact/hooks";
import { t } from "../../messages";
import type { Entry } from "../../server/browse";
import { leaseEnd } from "../../server/leases";
import { Countdown } from "../../ui/controls";

/** Rows that only scroll past ask nothing. */
const FIRST_MS = 200;
const [AGAIN_MIN_MS, AGAIN_MAX_MS] = [5000, 30_000];

/** Asks about the key's lease: a follower's pages lack its time, and renewing it is no event. */
export function TimeLeft({ entry }: { entry: Entry }) {
  const listed = entry.ttl > 0 ? entry.endsAt : 0;
  const [asked, setAsked] = useState<{ endsAt: number }>();
  const endsAt = Math.max(listed, asked?.endsAt ?? 0);
  useEffect(() => {
    if (!entry.lease) return;
    const ask = async () => setAsked({ endsAt: await leaseEnd(entry.lease).catch(() => endsAt) });
    const againMs = Math.min(
      AGAIN_MAX_MS,
      Math.max(AGAIN_MIN_MS, (endsAt - performance.now()) / 2),
    );
    const timer = setTimeout(ask, endsAt || asked ? againMs : FIRST_MS);
    return () => clearTimeout(timer);
  }, [asked]);
  return endsAt ? <Countdown endsAt={endsAt} /> : t("lease");
}
