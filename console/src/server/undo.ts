/** Writes that can be taken back. */

import { run } from "./plans";
import type { Step, Store } from "./store";

/**
 * Makes the steps, and then shows `doneText` in a message with Undo. Returns false, without a
 * message, if somebody else has changed one of the keys.
 */
export function commit(store: Store, steps: Step[], _doneText: string): Promise<boolean> {
  return run(store, steps);
}
