/** Where two lists of lines or tokens differ. */

import { diffIndices } from "node-diff3";

/** A longer stretch would keep the page busy for seconds, so it counts as one difference. */
const COMPARED_MAX = 2000;

/** `parts` have taken the place of the old ones from `from` to before `until`. */
export interface Difference {
  from: number;
  until: number;
  parts: string[];
}

/** Returns how many items two lists or texts share at their start, and besides at their end. */
export function sharedEnds(a: ArrayLike<string>, b: ArrayLike<string>): [number, number] {
  const most = Math.min(a.length, b.length);
  let [start, end] = [0, 0];
  while (start < most && a[start] === b[start]) start++;
  while (start + end < most && a[a.length - 1 - end] === b[b.length - 1 - end]) end++;
  return [start, end];
}

/** Returns the differences in order. */
export function differences(old: string[], now: string[]): Difference[] {
  const [start, end] = sharedEnds(old, now);
  const [before, after] = [old.slice(start, old.length - end), now.slice(start, now.length - end)];
  if (Math.max(before.length, after.length) > COMPARED_MAX)
    return [{ from: start, until: old.length - end, parts: after }];
  return diffIndices(before, after).map(({ buffer1: [at, length], buffer2Content }) => ({
    from: start + at,
    until: start + at + length,
    parts: buffer2Content,
  }));
}
