/** Joins two edits of one text. */

import { diff3Merge } from "node-diff3";

/** Longer texts would keep the page busy for seconds; the user merges them by hand. */
const LINES_MAX = 2000;

/** Takes the changes of both sides. Where both have changed the same lines, `mine` stays. */
export function merge(
  mine: string,
  base: string,
  theirs: string,
): { text: string; clashes: boolean } {
  const [a = [], o = [], b = []] = [mine, base, theirs].map((text) => text.split("\n"));
  if (Math.max(a.length, o.length, b.length) > LINES_MAX) return { text: mine, clashes: true };
  const regions = diff3Merge(a, o, b);
  return {
    text: regions.flatMap((region) => region.ok ?? region.conflict.a).join("\n"),
    clashes: regions.some((region) => region.conflict),
  };
}
