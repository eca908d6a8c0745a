/** Revokes a lease in a way that can be undone. */

import { t } from "../messages";
import { Refusal } from "../model/refusal";
import { notify } from "../ui/toasts";
import { grant, type Lease, lease, leaseHex, revoke } from "./leases";
import { run } from "./plans";
import { reloadViews } from "./session";
import type { Outcome, Step } from "./store";
import { undoneText } from "./undo";
import { isCompacted, readKeys, v3 } from "./v3";

/** Revokes a lease, and says so in a message with Undo. */
export async function revokeWithUndo(id: string): Promise<void> {
  const found = await lease(id);
  const revision = (await revoke(id)) - 1;
  const undo = found ? (signal: AbortSignal) => restore(found, revision, signal) : undefined;
  notify(t("leaseRevoked", { id: leaseHex(id) }), undo);
}

/** Grants the lease again, and writes those of its keys that nobody has created since. */
async function restore({ id, grantedSeconds, keys }: Lease, revision: number, signal: AbortSignal) {
  const pairs = await readKeys(keys, revision, signal).catch((error) => {
    throw isCompacted(error) ? new Refusal("undoCompacted", { revision: String(revision) }) : error;
  });
  // An earlier attempt may have got this far.
  if (!(await lease(id))) await grant(grantedSeconds, id);
  const steps = pairs.flatMap((it): Step[] =>
    it?.lease === id
      ? [[{ kind: "put", key: it.key, value: it.value, revision: 0, lease: id, ttl: 0 }]]
      : [],
  );
  const counts = { undone: 0, changed: 0, ended: 0 };
  const onOutcome = ({ isMade }: Outcome) => {
    counts[isMade ? "undone" : "changed"]++;
  };
  await run(v3, steps, { isRevert: true, skipsChanged: true, signal, onOutcome });
  notify(undoneText(counts));
  reloadViews();
}
