/** Joins two edits of one text. */

import { type Difference, differences } from "./differences";
import { usualEnd } from "./line-ends";

/** Takes the changes of both sides. Where both have changed the same lines, `mine` stays. */
export function merge(
  mine: string,
  base: string,
  theirs: string,
): { text: string; clashes: boolean } {
  // With an end on the last line too, a line that is added after it does not change it.
  const end = usualEnd(base);
  const linesOf = (text: string): string[] => (text + end).match(/[^\r\n]*(?:\r\n?|\n)/g) ?? [];
  const old = linesOf(base);
  const own = differences(old, linesOf(mine));
  const others = differences(old, linesOf(theirs)).filter(
    (other) => !own.some((it) => isSame(it, other)),
  );
  const taken = others.filter((other) => !own.some((it) => overlap(it, other)));
  let [text, at] = ["", 0];
  for (const it of [...own, ...taken].sort((a, b) => a.from - b.from || a.until - b.until)) {
    text += old.slice(at, it.from).join("") + it.parts.join("");
    at = it.until;
  }
  text += old.slice(at).join("");
  return {
    text: text.endsWith(end) ? text.slice(0, -end.length) : text,
    clashes: taken.length < others.length,
  };
}

const isAtSamePlace = (a: Difference, b: Difference) => a.from === b.from && a.until === b.until;

const isSame = (a: Difference, b: Difference) =>
  isAtSamePlace(a, b) && a.parts.join("") === b.parts.join("");

/** Two insertions at one place overlap too, because nothing tells their order. */
const overlap = (a: Difference, b: Difference) =>
  isAtSamePlace(a, b) || (a.from < b.until && b.from < a.until);
