/** What the views need of a store, whether it is that of v3 or of v2. */

import type { Bytes } from "../model/bytes";
import type { Span } from "../model/spans";
import type { Item } from "./browse";
import type { StoreName } from "./session";

/** A write that happens only if nobody else has changed its keys. */
export type Change =
  /**
   * `base` is the key as it was read; without it, the key must not exist. A `ttl` that is "kept" is
   * what the key has left at the time of the write, because its owner may refresh it.
   */
  | {
      kind: "put";
      key: Bytes;
      base?: Stored | null;
      value: Bytes;
      lease: string;
      ttl: number | "kept";
    }
  | { kind: "delete"; key: Bytes; base: Stored }
  /** v3 only. No key of the span may have changed after `revision`. */
  | { kind: "deleteSpan"; span: Span; revision: number };

/** Changes that belong together. v3 makes all or none of them; v2 makes them in order. */
export type Step = Change[];

/** What a key has held. */
export type Stored = Pick<Item, "key" | "value" | "revision" | "lease" | "ttl">;

/** A change that was made at `revision`, with what is needed to take it back. */
export interface Written {
  change: Change;
  revision: number;
  /** Missing for a key that is new, and for a span. */
  before?: Stored;
  /** The number of keys that it has changed. */
  count: number;
}

/** What has become of a step. If it is not made and has no error, it has met somebody's change. */
export interface Outcome {
  isMade: boolean;
  /** In v2, a step that is not made may have written its first changes. */
  written: Written[];
  error?: unknown;
}

/** Whether a key stands for a v2 directory, which is not counted among the keys. */
export const isDirectory = (store: Store, key: Bytes): boolean =>
  store.name === "v2" && key.endsWith("/");

export interface Store {
  readonly name: StoreName;
  /** The prefix of all keys. */
  readonly root: Bytes;
  /** Reads a key as it is now, or as the change at `revision` has left it. */
  get(key: Bytes, revision?: number): Promise<Item | null>;
  /** Reads some keys. In v2, a directory may stand in the place of a file, and the reverse. */
  lookUp(keys: Bytes[], signal: AbortSignal): Promise<(Stored | null)[]>;
  /** Divides steps into the groups that `write` takes. */
  groups(steps: Step[]): Step[][];
  /** Returns the outcome of each step. With `isRevert`, v3 records that as the cause. */
  write(group: Step[], isRevert: boolean): Promise<Outcome[]>;
  /** Returns the changes of a step that were made, after `write` has ended with an uncertain error. */
  readBack(step: Step): Promise<Written[]>;
}
