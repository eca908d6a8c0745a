/** Changes to many keys: each is planned and shown first, and then made exactly as shown. */

import { type Bytes, NO_BYTES, show } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { below, only, type Target, within } from "../model/spans";
import { find, type Item, summary } from "./browse";
import { protectedIn, reloadViews, rightsIn } from "./session";
import type { Change, Step, Store } from "./store";

/** What the page holds at once for an export, import, copy or move. */
export const KEYS_MAX = 100_000;
export const BYTES_MAX = 128 * 2 ** 20;
/** A v3 folder of any size is deleted without reading it, so only its first keys are listed. */
const LISTED_MAX = 1000;

export interface Plan {
  lines: { key: Bytes; to?: Bytes; effect: "deleted" | "created" | "replaced" | "skipped" }[];
  /** Number of keys that change, which may be more than the lines show. */
  count: number;
  steps: Step[];
}

/** A key to write, and the item that it is made from, if that is in the same store. */
export interface Write {
  key: Bytes;
  value: Bytes;
  source?: Item;
}

/** Reads all items of some targets, in order. */
export async function collect(
  store: Store,
  targets: Target[],
  signal: AbortSignal,
): Promise<Item[]> {
  const items: Item[] = [];
  let bytes = 0;
  const add = (item: Item) => {
    bytes += item.key.length + item.value.length;
    if (items.push(item) > KEYS_MAX || bytes > BYTES_MAX) throw tooMuch();
  };
  for (const { key, isFolder } of targets) {
    signal.throwIfAborted();
    const item = isFolder ? null : await store.get(key);
    if (item) add(item);
    for (let from = isFolder ? NO_BYTES : null; from !== null; ) {
      signal.throwIfAborted();
      const page = await find(store.name, key, from, { with_values: true, limit: 1000 });
      page.entries.forEach(add);
      from = page.next || null;
    }
  }
  return items;
}

export const tooMuch = () => new Refusal("tooMuch", { keys: KEYS_MAX, mib: BYTES_MAX / 2 ** 20 });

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
    count: items.length,
    steps: items.toReversed().map((item) => [deletionOf(item)]),
  };
  for (const { key } of targets.filter(isSpan)) {
    signal.throwIfAborted();
    const { keys, revision } = await summary("v3", key);
    const { entries } = await find("v3", key, NO_BYTES, { limit: LISTED_MAX });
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

/** Plans an import, a copy or a move. A moved key takes its lease along; others keep theirs. */
export async function planWrites(
  store: Store,
  writes: Write[],
  options: { replaces: boolean; moves: boolean },
  signal: AbortSignal,
): Promise<Plan> {
  const sources = new Set(writes.map((write) => write.source?.key));
  const clash = writes.find(({ key }) => key === "" || sources.has(key));
  if (clash)
    throw clash.key ? new Refusal("ontoItself", { key: show(clash.key) }) : new Refusal("emptyKey");
  const existing = await store.lookUp(
    writes.map((write) => write.key),
    signal,
  );
  const plan: Plan = { lines: [], count: 0, steps: [] };
  const [emptied, staying]: [Item[], Bytes[]] = [[], []];
  writes.forEach(({ key, value, source }, at) => {
    const old = existing[at];
    const isSkipped = old && (old.isFolder || old.key !== key || !options.replaces);
    const effect = isSkipped ? "skipped" : old ? "replaced" : "created";
    plan.lines.push(source ? { key: source.key, to: key, effect } : { key, effect });
    if (source?.isFolder && options.moves) emptied.push(source);
    if (isSkipped) {
      if (source && !source.isFolder) staying.push(source.key);
      return;
    }
    const { lease = "", ttl = 0 } = (options.moves ? source : old) ?? {};
    const step: Step = [{ kind: "put", key, value, revision: old?.revision ?? 0, lease, ttl }];
    if (source && options.moves && !source.isFolder) step.push(deletionOf(source));
    plan.steps.push(step);
    plan.count++;
  });
  for (const directory of emptied.reverse()) {
    if (!staying.some((key) => key.startsWith(directory.key)))
      plan.steps.push([deletionOf(directory)]);
  }
  refuseProtected(store, plan.steps);
  return plan;
}

/** Makes the steps, and stops at the first group that meets somebody else's change. */
export async function run(
  store: Store,
  steps: Step[],
  progress: (done: number) => void = () => {},
  signal?: AbortSignal,
): Promise<boolean> {
  refuseProtected(store, steps);
  let done = 0;
  try {
    for (const group of store.groups(steps)) {
      signal?.throwIfAborted();
      const made = await store.write(group);
      done += made;
      progress(done);
      if (made < group.length) return false;
    }
    return true;
  } finally {
    if (done > 0) reloadViews();
  }
}

function refuseProtected(store: Store, steps: Step[]): void {
  const spanOf = (change: Change) =>
    change.kind === "deleteSpan" ? change.span : only(change.key);
  if (steps.flat().some((change) => within(spanOf(change), protectedIn(store.name)).length > 0)) {
    throw new Refusal("kubernetesProtected");
  }
}

const deletionOf = ({ key, revision }: Item): Change => ({ kind: "delete", key, revision });
