/** Changes to many keys: each is planned and shown first, and then made exactly as shown. */

import { type Bytes, NO_BYTES, showKey } from "../model/bytes";
import { limiter } from "../model/limits";
import { Refusal } from "../model/refusal";
import { below, only, type Target, within } from "../model/spans";
import { find, summary } from "./browse";
import { protectedIn, reloadViews, rightsIn } from "./session";
import {
  type Change,
  isDirectory,
  type Outcome,
  type Step,
  type Store,
  type Stored,
} from "./store";

/** A v3 folder of any size is deleted without reading it, so only its first keys are listed. */
const LISTED_MAX = 1000;

export const EFFECTS = [
  "created",
  "replaced",
  "deleted",
  "skipped",
  "leased",
  "leaseEnded",
  "unchanged",
] as const;
export type Effect = (typeof EFFECTS)[number];

/** What happens to one key. Values that do not help to judge that are left out. */
export interface Line {
  key: Bytes;
  /** The key of which it is a copy. */
  source?: Bytes;
  effect: Effect;
  before?: Bytes;
  after?: Bytes;
  /** The user has unticked it, so `effect` does not happen. */
  isExcluded?: boolean;
}

export interface Plan {
  lines: Line[];
  /** Number of keys that change, which may be more than the lines show. */
  count: number;
  steps: Step[];
  isRevert?: boolean;
}

/** A key to write, and the one that it is made from, if that is in the same store. */
export interface Write {
  key: Bytes;
  value: Bytes;
  source?: Stored;
}

/** Reads all keys and directories of some targets. A directory comes before its content. */
export async function collect(
  store: Store,
  targets: Target[],
  signal: AbortSignal,
): Promise<Stored[]> {
  const keys = targets.flatMap(({ key, isFolder }) => (isFolder ? [] : key));
  const found = await store.lookUp(keys, signal);
  const items = found.flatMap((item, at) => (item && item.key === keys[at] ? item : []));
  const count = limiter();
  items.forEach(count);
  for (const { key } of targets.filter((target) => target.isFolder)) {
    for (let from: Bytes | null = NO_BYTES; from !== null;) {
      signal.throwIfAborted();
      const page = await find(store.name, key, from, { with_values: true, limit: 1000 });
      page.entries.forEach(count);
      items.push(...page.entries);
      from = page.next || null;
    }
  }
  return items;
}

/** Plans to delete some targets. */
export async function planDelete(
  store: Store,
  targets: Target[],
  signal: AbortSignal,
): Promise<Plan> {
  const isSpan = (target: Target) => store.name === "v3" && target.isFolder;
  const items = await collect(
    store,
    targets.filter((target) => !isSpan(target)),
    signal,
  );
  const plan: Plan = {
    lines: items.map(({ key }) => ({ key, effect: "deleted" })),
    count: items.filter(({ key }) => !isDirectory(store, key)).length,
    steps: items.toReversed().map((item) => [deletionOf(item)]),
  };
  for (const { key } of targets.filter(isSpan)) {
    signal.throwIfAborted();
    const { keys, revision } = await summary("v3", key);
    if (keys === 0) continue;
    const limit = LISTED_MAX - plan.lines.length;
    const entries = limit > 0 ? (await find("v3", key, NO_BYTES, { limit })).entries : [];
    for (const entry of entries) plan.lines.push({ key: entry.key, effect: "deleted" });
    plan.count += keys;
    let spans = within(below(key), rightsIn("v3").readable);
    for (const { from, until } of within(below(key), protectedIn("v3"))) {
      if ((await find("v3", from, NO_BYTES, { limit: 1 })).entries.length > 0) continue;
      // A folder such as `/` may be deleted if Kubernetes has no keys in it.
      const around = [
        { from: NO_BYTES, until: from },
        { from: until, until: NO_BYTES },
      ];
      spans = spans.flatMap((span) => within(span, around));
    }
    for (const span of spans) {
      plan.steps.push([{ kind: "deleteSpan", span, revision }]);
    }
  }
  refuseProtected(store, plan.steps);
  return plan;
}

/** Plans an import, a duplicate or a move. A moved key takes its lease along; others keep theirs. */
export async function planWrites(
  store: Store,
  writes: Write[],
  options: { replaces: boolean; moves: boolean },
  signal: AbortSignal,
): Promise<Plan> {
  refuseClashes(writes);
  const existing = await store.lookUp(
    writes.map((write) => write.key),
    signal,
  );
  const plan: Plan = { lines: [], count: 0, steps: [] };
  const [emptied, staying]: [Stored[], Bytes[]] = [[], []];
  writes.forEach(({ key, value, source }, at) => {
    const old = existing[at];
    const isFile = !isDirectory(store, key);
    const moved = options.moves ? source : undefined;
    const isSame = old?.key === key && old.value === value && !(moved && isFile);
    const isKept = old && (old.key !== key || !isFile || !options.replaces);
    const effect = isSame ? "unchanged" : isKept ? "skipped" : old ? "replaced" : "created";
    const before = isFile && !isSame && old?.key === key ? old.value : undefined;
    const after = isFile && (!source || before !== undefined) ? value : undefined;
    plan.lines.push({ key, source: source?.key, effect, before, after });
    const movesDirectory = moved && isDirectory(store, moved.key);
    if (movesDirectory) emptied.push(moved);
    if (isSame || isKept) {
      if (moved && !movesDirectory) staying.push(moved.key);
      return;
    }
    const [lease, ttl] = [(moved ?? old)?.lease ?? "", moved?.ttl ?? ("kept" as const)];
    const step: Step = [{ kind: "put", key, value, base: old, lease, ttl }];
    if (moved && !movesDirectory) step.push(deletionOf(moved));
    plan.steps.push(step);
    if (isFile) plan.count++;
  });
  for (const directory of emptied.reverse()) {
    if (!staying.some((key) => key.startsWith(directory.key)))
      plan.steps.push([deletionOf(directory)]);
  }
  refuseProtected(store, plan.steps);
  return plan;
}

function refuseClashes(writes: Write[]): void {
  const sources = new Set(writes.map((write) => write.source?.key));
  const seen = new Set<Bytes>();
  for (const { key } of writes) {
    if (key === "") throw new Refusal("emptyKey");
    if (sources.has(key)) throw new Refusal("ontoItself", { key: showKey(key) });
    if (seen.has(key)) throw new Refusal("repeatedKey", { key: showKey(key) });
    seen.add(key);
  }
}

export interface RunOptions {
  isRevert?: boolean;
  /** Leaves out the steps that meet somebody else's change, instead of stopping there. */
  skipsChanged?: boolean;
  /** Ends the work after the request that is on its way. */
  signal?: AbortSignal;
  onOutcome?: (outcome: Outcome, step: Step) => void;
}

/** Makes the steps. Returns false if it has stopped at somebody else's change. */
export async function run(store: Store, steps: Step[], options: RunOptions = {}): Promise<boolean> {
  refuseProtected(store, steps);
  const { isRevert = false, skipsChanged, signal, onOutcome } = options;
  let hasWritten = false;
  const write = async (group: Step[]): Promise<boolean> => {
    signal?.throwIfAborted();
    const outcomes = await store.write(group, isRevert);
    const isMade = outcomes.every((outcome) => outcome.isMade);
    const error = outcomes.find((outcome) => outcome.error)?.error;
    if (!isMade && !error && skipsChanged && store.name === "v3" && group.length > 1) {
      // A transaction does not tell which of its conditions has failed.
      const half = Math.ceil(group.length / 2);
      return (await write(group.slice(0, half))) && write(group.slice(half));
    }
    outcomes.forEach((outcome, at) => {
      hasWritten ||= outcome.written.length > 0;
      onOutcome?.(outcome, group[at] ?? []);
    });
    if (error) throw error;
    return isMade || Boolean(skipsChanged);
  };
  const warn = (event: Event) => event.preventDefault();
  if (steps.length > 1) addEventListener("beforeunload", warn);
  try {
    for (const group of store.groups(steps)) if (!(await write(group))) return false;
    return true;
  } finally {
    removeEventListener("beforeunload", warn);
    if (hasWritten) reloadViews();
  }
}

/** Refuses steps that would change the keys of Kubernetes, unless the user has allowed that. */
export function refuseProtected(store: Store, steps: Step[]): void {
  const spanOf = (change: Change) =>
    change.kind === "deleteSpan" ? change.span : only(change.key);
  if (steps.flat().some((change) => within(spanOf(change), protectedIn(store.name)).length > 0)) {
    throw new Refusal("kubernetesProtected");
  }
}

/** Deletes a key if it is still as it was read. */
export const deletionOf = (base: Stored): Change => ({ kind: "delete", key: base.key, base });
