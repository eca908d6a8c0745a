/** What the views need of a store, whether it is that of v3 or of v2. */

import type { Bytes } from "../model/bytes";
import type { Span } from "../model/spans";
import type { Item } from "./browse";
import type { StoreName } from "./session";

/** A write that happens only if nobody else has changed its keys. */
export type Change =
  /** `revision` is that of the key's last change, or 0 if the key must not exist. */
  | { kind: "put"; key: Bytes; revision: number; value: Bytes; lease: string; ttl: number }
  | { kind: "delete"; key: Bytes; revision: number }
  /** v3 only. No key of the span may have changed after `revision`. */
  | { kind: "deleteSpan"; span: Span; revision: number };

/** Changes that belong together. v3 makes all or none of them; v2 makes them in order. */
export type Step = Change[];

export interface WatchEvent {
  key: Bytes;
  /** `null` if the key was deleted. */
  value: Bytes | null;
  revision: number;
  /** v3 only. */
  lease?: string;
}

export interface Store {
  readonly name: StoreName;
  /** The prefix of all keys. */
  readonly root: Bytes;
  /** Reads a key as it is now, or as the change at `revision` has left it. */
  get(key: Bytes, revision?: number): Promise<Item | null>;
  /** Reads some keys, perhaps without their values. */
  lookUp(keys: Bytes[], signal: AbortSignal): Promise<(Item | null)[]>;
  /** Divides steps into the groups that `write` takes. */
  groups(steps: Step[]): Step[][];
  /** Returns the number of steps that were made. The others have met somebody else's change. */
  write(group: Step[]): Promise<number>;
  /**
   * Returns a function that yields events, and on a later call continues where it has failed.
   * It begins now, or in v3 at the revision `first`.
   */
  watcher(prefix: Bytes, first?: number): (signal: AbortSignal) => AsyncGenerator<WatchEvent[]>;
}
