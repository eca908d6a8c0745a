/** Plans to give a v3 key, or all below a prefix, the values that they had, as `etcdctl revert` does. */

import type { Bytes } from "../model/bytes";
import { KEYS_MAX, tooMuch } from "../model/limits";
import type { Moment } from "../model/moments";
import { Refusal } from "../model/refusal";
import { type Span, spanOf, type Target, within } from "../model/spans";
import { clockText } from "../ui/time";
import { summary } from "./browse";
import { changes, moment, type Place } from "./changes";
import { deletionOf, type Plan, refuseProtected } from "./plans";
import { rightsIn } from "./session";
import { endedLeases, isCompacted, listSpan, readKeys, v3 } from "./v3";

/** The revision to go back to. For a time, `MomentResponse` describes the other fields. */
export interface Chosen {
  revision: number;
  unixMs?: number;
  disordered?: number;
}

/** Returns the changes that lead from the present state to that of a moment. */
export async function planRevert(
  target: Target,
  to: Moment,
  signal: AbortSignal,
): Promise<Plan & { chosen: Chosen }> {
  const chosen = "revision" in to ? to : await choose(to.ms);
  const [old, { revision: now }] = [chosen.revision, await summary("v3", target.key)];
  if (old > now) throw new Refusal("futureRevision", { revision: String(now) });
  const keys: Bytes[] = [];
  try {
    for (const span of within(spanOf(target), rightsIn("v3").readable)) {
      for await (const key of changedKeys(span, old, now, signal))
        if (keys.push(key) > KEYS_MAX) throw tooMuch();
    }
    return { ...(await planKeys(keys, old, now, signal)), chosen };
  } catch (error) {
    throw isCompacted(error) ? new Refusal("revertCompacted", { revision: String(old) }) : error;
  }
}

/** Plans to restore only the keys under `prefix` that `revision` changed, to their state before it. */
export async function planRevertChange(
  prefix: Bytes,
  revision: number,
  signal: AbortSignal,
): Promise<Plan> {
  return planKeys(await keysChangedAt(prefix, revision, signal), revision - 1, 0, signal);
}

/** Returns the keys under `prefix` that one revision has changed, in order. Go's etcd tells none. */
export async function keysChangedAt(
  prefix: Bytes,
  revision: number,
  signal: AbortSignal,
): Promise<Bytes[]> {
  const old = revision - 1;
  const keys = new Set<Bytes>();
  let before: Place | undefined = { revision: String(revision + 1) };
  while (before) {
    signal.throwIfAborted();
    const page = await changes("v3", { key: prefix, isFolder: true }, { after: old, before });
    if (page.compactedRevision > old)
      throw new Refusal("revertCompacted", { revision: String(old) });
    for (const { key } of page.changes) keys.add(key);
    if (keys.size > KEYS_MAX) throw tooMuch();
    before = page.next;
  }
  return [...keys].sort();
}

async function choose(ms: number): Promise<Chosen> {
  const found = await moment("v3", ms);
  if (found.revision === 0) {
    throw found.oldestUnixMs
      ? new Refusal("momentCompacted", { oldest: clockText(found.oldestUnixMs, true) })
      : new Refusal("momentUnknown");
  }
  if (found.revision === 1) throw new Refusal("momentBeforeAll");

  // A change without a time may be older than `ms`, so reverting it could go too far back.
  if (found.unknown > 0) {
    const last = found.revision + found.unknown;
    throw new Refusal("momentUncertain", { first: String(found.revision), last: String(last) });
  }
  return found;
}

/** Yields the keys that were created, written or deleted between two revisions. */
async function* changedKeys(span: Span, old: number, now: number, signal: AbortSignal) {
  const [earlier, later] = [listSpan(span, old, signal), listSpan(span, now, signal)];
  let [before, after] = [(await earlier.next()).value, (await later.next()).value];
  for (;;) {
    const first = before && (!after || before.key < after.key) ? before : after;
    if (!first) return;
    const [existed, exists] = [before?.key === first.key, after?.key === first.key];
    if (!exists || first.revision > old) yield first.key;
    if (existed) before = (await earlier.next()).value;
    if (exists) after = (await later.next()).value;
  }
}

async function planKeys(keys: Bytes[], old: number, now: number, signal: AbortSignal) {
  const [earlier, later] = [await readKeys(keys, old, signal), await readKeys(keys, now, signal)];
  const ended = await endedLeases(
    earlier.flatMap((pair) => pair ?? []),
    signal,
  );
  const plan: Plan = { lines: [], count: 0, steps: [], isRevert: true };
  keys.forEach((key, at) => {
    const [wanted, present] = [earlier[at], later[at]];
    const line = { key, before: present?.value, after: wanted?.value };
    const hasEnded = wanted && ended.has(wanted.lease);
    // A client that has written the same value with a new lease has restored the key itself.
    if (wanted?.value === present?.value && (wanted?.lease === present?.lease || hasEnded)) return;
    if (wanted?.lease || present?.lease) {
      // Such a key is live state of the lease's holder, such as a lock.
      plan.lines.push({ ...line, effect: hasEnded ? "leaseEnded" : "leased" });
    } else if (wanted) {
      plan.lines.push({ ...line, effect: present ? "replaced" : "created" });
      plan.steps.push([
        { kind: "put", key, value: wanted.value, base: present, lease: "", ttl: 0 },
      ]);
    } else if (present) {
      plan.lines.push({ ...line, effect: "deleted" });
      plan.steps.push([deletionOf(present)]);
    }
  });
  refuseProtected(v3, plan.steps);
  return { ...plan, count: plan.steps.length };
}
