/** The two comments by which an export shows that it was not cut off. `etcdctl` writes the same. */

import { Refusal } from "./refusal";

const CLOSING = "# end of export";
const OPENING = `# etcdctl export: incomplete without the line "${CLOSING}"`;

export const markComplete = (text: string): string => `${OPENING}\n${text}${CLOSING}\n`;

/** The lines may be anywhere, so that an export can be edited, or joined with another one. */
export function checkComplete(text: string): void {
  const lines = text.split(/[\r\n]/).map((line) => line.trimEnd());
  const count = (wanted: string) => lines.filter((line) => line === wanted).length;
  if (count(CLOSING) < count(OPENING)) throw new Refusal("unfinished", { line: CLOSING });
  if (count(OPENING) < count(CLOSING)) throw new Refusal("unfinished", { line: OPENING });
}
