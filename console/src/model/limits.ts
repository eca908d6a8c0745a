/** What the page holds at once for an export, import, move, revert or undo. */

import { Refusal } from "./refusal";

export const KEYS_MAX = 100_000;
export const BYTES_MAX = 128 * 2 ** 20;

export const tooMuch = (): Refusal =>
  new Refusal("tooMuch", { keys: KEYS_MAX, mib: BYTES_MAX / 2 ** 20 });

/** Returns a function that adds up the pairs which it is given, and refuses too many. */
export function limiter(): (pair: { key: string; value: string }) => void {
  let [keys, bytes] = [0, 0];
  return ({ key, value }) => {
    bytes += key.length + value.length;
    if (++keys > KEYS_MAX || bytes > BYTES_MAX) throw tooMuch();
  };
}
