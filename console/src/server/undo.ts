/** Writes that can be taken back. An undo never overwrites what somebody has changed since. */

import { t } from "../messages";
import type { Bytes } from "../model/bytes";
import { KEYS_MAX } from "../model/limits";
import { Refusal } from "../model/refusal";
import { foldersAbove, only } from "../model/spans";
import { notify } from "../ui/toasts";
import { isLockKey } from "./leases";
import { deletionOf, type RunOptions, run } from "./plans";
import { mayWrite } from "./session";
import { isUncertain } from "./settle";
import type { Change, Step, Store, Stored, Written } from "./store";
import { restoredRevision, Undoing } from "./undoing";
import { missingDirectories } from "./v2";
import { endedLeases, isCompacted, listSpan, readKeys } from "./v3";

/** The changes of one step, and when they were made, on the clock of `performance.now()`. */
interface Entry {
  written: Written[];
  madeAt: number;
}

/**
 * Runs the steps, then shows `doneText` in a message with Undo. Returns false, without a message,
 * if someone else has changed one of the keys. `cleanUp` runs after a complete undo.
 */
export async function commit(
  store: Store,
  steps: Step[],
  doneText: string,
  cleanUp?: () => Promise<void>,
): Promise<boolean> {
  const journal = new Journal(store, cleanUp);
  const isMade = await journal.run(steps);
  if (isMade) journal.announce(doneText);
  return isMade;
}

/** Remembers what one action has written, perhaps in several attempts. */
export class Journal {
  /** The number of keys that were changed. A key that was moved counts once. */
  count = 0;
  private entries: Entry[] = [];
  /** The steps whose outcome the member has not told, because it was unavailable. */
  private uncertain: Step[] = [];
  /** Outlives an undo that fails halfway, so that the next attempt goes on from there. */
  private undoing?: Undoing;

  constructor(
    private readonly store: Store,
    private readonly cleanUp?: () => Promise<void>,
  ) {}

  get isEmpty(): boolean {
    return this.entries.length + this.uncertain.length === 0;
  }

  /** Like `run`, and keeps what is needed to undo it. */
  async run(steps: Step[], options: RunOptions = {}): Promise<boolean> {
    this.undoing = undefined;
    await this.settle();
    return run(this.store, steps, {
      ...options,
      onOutcome: (outcome, step) => {
        if (isUncertain(outcome.error)) this.uncertain.push(step);
        else this.record(outcome.written, outcome.isMade);
        options.onOutcome?.(outcome, step);
      },
    });
  }

  private record(written: Written[], isMade: boolean): void {
    if (written.length > 0) this.entries.push({ written, madeAt: performance.now() });
    if (isMade) this.count += written[0]?.count ?? 0;
  }

  /** Records those uncertain steps that were made, so that an undo includes them. */
  private async settle(): Promise<void> {
    for (const step of [...this.uncertain]) {
      const written = await this.store.readBack(step);
      this.record(written, written.length === step.length);
      this.uncertain.shift();
    }
  }

  /** Shows a message with Undo, or with what to do instead. */
  announce(text: string, subject?: string): void {
    if (this.count > KEYS_MAX) notify(`${text} ${t("tooManyToUndo", this.origin)}`);
    else notify(text, (signal) => this.undo(signal), subject);
  }

  /** Takes back all that can be, and says in a message what was left out. */
  async undo(signal: AbortSignal): Promise<void> {
    await this.settle();
    this.undoing ??= await this.planUndo(signal);
    const { undoing } = this;
    await undoing.run(signal);
    if (undoing.isComplete) await this.cleanUp?.();
    notify(undoing.text);
  }

  /** The revision before the first write. */
  private get origin(): { revision: string } {
    return { revision: String((this.entries[0]?.written[0]?.revision ?? 1) - 1) };
  }

  private async planUndo(signal: AbortSignal) {
    const { store } = this;
    const entries = await this.readEntries(signal);
    const befores = entries.flatMap(({ written }) => written.flatMap(({ before }) => before ?? []));
    const gone = await endedLeases(befores, signal);
    const plan = new Undoing(store, befores);
    const seen = new Set<Bytes>();
    const lostDirectories = await this.lostDirectories(entries, signal);
    for (const { written, madeAt } of entries.toReversed()) {
      const age = Math.floor((performance.now() - madeAt) / 1000);
      const hasEnded = ({ change, before }: Written) => {
        const isTtlKept = change.kind === "put" && change.ttl === "kept";
        return (
          before && (gone.has(before.lease) || (!isTtlKept && before.ttl > 0 && before.ttl <= age))
        );
      };
      const step = written.toReversed().flatMap((it) => inverseOf(store, it, age));
      const keys = step.flatMap((change) => ("key" in change ? change.key : []));
      const isHomeless = (key: Bytes) =>
        foldersAbove(key, "/").some((it) => it !== key && lostDirectories.has(it));

      // A key is written twice only if somebody has changed it between two attempts.
      if (keys.some((key) => seen.has(key))) plan.skip(step, "changed");
      else if (written.some(hasEnded)) plan.skip(step, "ended");
      else if (written.some(hasEndedLock)) plan.skip(step, "lock");
      else if (keys.some(isHomeless)) plan.skip(step, "directory");
      else {
        plan.add(step);
        for (const key of keys) lostDirectories.delete(key);
      }
      for (const key of keys) seen.add(key);
    }
    for (const directory of await this.impliedDirectories(seen, signal))
      plan.add([deletionOf(directory)]);
    return plan;
  }

  /** Returns the entries, with one for each key of a span, whose values only the history has. */
  private async readEntries(signal: AbortSignal): Promise<Entry[]> {
    const parts: Entry[][] = [];
    for (const entry of this.entries) {
      const { change, revision = 0, count = 0 } = entry.written[0] ?? {};
      if (change?.kind !== "deleteSpan") parts.push([entry]);
      if (change?.kind !== "deleteSpan" || count === 0) continue;
      try {
        if (this.count > KEYS_MAX) throw new Refusal("tooManyToUndo", this.origin);
        const keys: Bytes[] = [];
        for await (const { key } of listSpan(change.span, revision - 1, signal)) keys.push(key);
        const entryOf = (before: Stored): Entry => ({
          ...entry,
          written: [{ change: deletionOf(before), revision, before, count: 1 }],
        });
        const pairs = await readKeys(keys, revision - 1, signal);
        parts.push(pairs.flatMap((pair) => (pair ? entryOf(pair) : [])));
      } catch (error) {
        if (isCompacted(error)) throw new Refusal("undoCompacted", this.origin);
        const isTooMuch = error instanceof Refusal && error.text === "tooMuch";
        throw isTooMuch ? new Refusal("tooManyToUndo", this.origin) : error;
      }
    }
    return parts.flat();
  }

  /** Returns the v2 directories above deleted keys that no longer exist. */
  private async lostDirectories(entries: Entry[], signal: AbortSignal): Promise<Set<Bytes>> {
    if (this.store.name !== "v2") return new Set();
    const changes = entries.flatMap(({ written }) => written.map((it) => it.change));
    const deleted = changes.flatMap((it) => (it.kind === "delete" ? it.key : []));
    return new Set(await missingDirectories(deleted, signal));
  }

  /** Returns the v2 directories that came into being with a key, innermost first. */
  private async impliedDirectories(handled: Set<Bytes>, signal: AbortSignal): Promise<Stored[]> {
    if (this.store.name !== "v2") return [];
    const created = this.entries.flatMap(({ written }) => written.filter((it) => !it.before));
    const indexes = new Set(created.map((it) => it.revision));
    const above = created.flatMap(({ change }) =>
      "key" in change ? foldersAbove(change.key, "/") : [],
    );
    const keys = [...new Set(above)].filter(
      (key) => !handled.has(key) && mayWrite("v2", only(key)),
    );
    const found = await this.store.lookUp(keys.sort().reverse(), signal);
    return found.flatMap((it) => (it && indexes.has(it.revision) ? it : []));
  }
}

/** Returns the change that takes one back, which was made `age` seconds ago. */
function inverseOf(store: Store, { change, revision, before }: Written, age: number): Change[] {
  if (change.kind === "deleteSpan") return [];
  const { key } = change;
  const keepsTtl = change.kind === "put" && change.ttl === "kept";
  // With a TTL, the base follows refreshes. After a change of the TTL itself, any write is a conflict.
  const base = change.kind === "put" && {
    ...change,
    revision: restoredRevision(store, key, revision),
    ttl: keepsTtl ? (before?.ttl ?? 0) : 0,
  };
  if (!before) return base ? [deletionOf(base)] : [];
  const { value, lease } = before;
  const ttl = keepsTtl ? "kept" : before.ttl && before.ttl - age;
  return [{ kind: "put", key, base: base || null, value, lease, ttl }];
}

/** Whether a change has deleted the key of a lock. Written again, it would be last in the queue. */
const hasEndedLock = ({ change, before }: Written): boolean =>
  change.kind === "delete" && before !== undefined && isLockKey(before.key, before.lease);
