/** Inputs that have a meaning in some format. */

import type { Bytes } from "../../src/model/bytes";

const PARTS = [
  "\\",
  "n",
  "x41",
  "u0041",
  "%41",
  " ",
  "\n",
  "\r",
  "#",
  "=",
  ": ",
  "\0",
  '"',
  "[]",
  "~",
  "<<",
  "\xff",
  "\xc2\x85",
  "\xef\xbb\xbf",
  "\xf0\x9f\x98\x80",
];

/** Returns all sequences of up to `length` such parts. */
export function awkwardBytes(length = 3): Bytes[] {
  const shorter = length > 1 ? awkwardBytes(length - 1) : [""];
  return ["", ...shorter.flatMap((start) => PARTS.map((part) => start + part))] as Bytes[];
}
