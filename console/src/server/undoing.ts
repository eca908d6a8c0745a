/** Runs the steps of an undo, in as many attempts as that takes, and says what it has left out. */

import { t } from "../messages";
import type { Bytes } from "../model/bytes";
import { KEYS_MAX } from "../model/limits";
import { notify } from "../ui/toasts";
import { run } from "./plans";
import { isUncertain } from "./settle";
import { isDirectory, type Outcome, type Step, type Store, type Stored } from "./store";

/** Maps a version of a key to the revision at which an undo restored it. */
const restored = new Map<string, number>();
const placeOf = (store: Store, key: Bytes, revision: number) => `${store.name} ${revision} ${key}`;

/** Records that an undo restored `before`, so that the write which created it can be undone next. */
function recordRestored(store: Store, before: Stored, revision: number): void {
  restored.set(placeOf(store, before.key, before.revision), revision);
  if (restored.size > 2 * KEYS_MAX) {
    for (const place of [...restored.keys()].slice(0, KEYS_MAX)) restored.delete(place);
  }
}

/** Returns the revision that a version of a key has now, after any number of undos. */
export function restoredRevision(store: Store, key: Bytes, revision: number): number {
  const next = restored.get(placeOf(store, key, revision)) ?? 0;
  return next > revision ? restoredRevision(store, key, next) : revision;
}

/** Why an undo leaves a key as it is, with the sentence that says so. */
const REASONS = {
  changed: "undoKeptChanged",
  ended: "undoKeptEnded",
  lock: "undoKeptLocks",
  directory: "undoKeptHomeless",
} as const;
type Reason = keyof typeof REASONS;

export class Undoing {
  private readonly steps = new Set<Step>();
  /** Those of the steps whose outcome the member has not told. */
  private readonly uncertain = new Set<Step>();
  private readonly originals: Map<Bytes, Stored>;
  private readonly skipped = new Map<Reason, number>();
  private undone = 0;

  /** `originals` are the keys as the undo restores them. */
  constructor(
    private readonly store: Store,
    originals: Stored[],
  ) {
    this.originals = new Map(originals.map((it) => [it.key, it]));
  }

  add(step: Step): void {
    this.steps.add(step);
  }

  skip(step: Step, reason: Reason): void {
    // A directory that stays because of somebody's new key is as it should be.
    const count = reason === "ended" ? 1 : this.keyCount(step);
    if (count > 0) this.skipped.set(reason, (this.skipped.get(reason) ?? 0) + count);
  }

  get isComplete(): boolean {
    return this.skipped.size === 0;
  }

  /** The message at the end. */
  get text(): string {
    const first = this.isComplete ? t("undoneAll") : t("undoneSome", { count: this.undone });
    const rest = [...this.skipped].map(([reason, count]) => t(REASONS[reason], { count }));
    return [first, ...rest].join(" ");
  }

  /** Makes the remaining steps. After an error, it can be called again. */
  async run(signal: AbortSignal): Promise<void> {
    // What an earlier attempt has restored must not be taken for somebody else's change.
    for (const step of this.uncertain) {
      const written = await this.store.readBack(step);
      if (written.length === step.length) this.record({ isMade: true, written }, step);
      this.uncertain.delete(step);
    }

    const onOutcome = (outcome: Outcome, step: Step) => this.record(outcome, step);
    const options = { isRevert: true, skipsChanged: true, signal, onOutcome };
    await run(this.store, [...this.steps], options).catch((error) => {
      if (this.undone > 0) notify(t("undonePartly", { count: this.undone }));
      throw error;
    });
  }

  private record({ isMade, written, error }: Outcome, step: Step): void {
    if (isUncertain(error)) this.uncertain.add(step);
    if (error) return;

    this.steps.delete(step);
    if (isMade) this.undone += this.keyCount(step);
    else this.skip(step, "changed");
    for (const { change, revision } of written) {
      const original = change.kind === "put" && this.originals.get(change.key);
      if (original) recordRestored(this.store, original, revision);
    }
  }

  private keyCount([first]: Step): number {
    return first && "key" in first && !isDirectory(this.store, first.key) ? 1 : 0;
  }
}
