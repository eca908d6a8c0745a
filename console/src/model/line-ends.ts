/** The three ways to end a line. */

/** The names under which users know the line ends. */
const NAMES: Record<string, string> = { "\n": "LF", "\r\n": "CRLF", "\r": "CR" };

/** Returns the end of each line that has one. */
export const lineEnds = (text: string): string[] => text.match(/\r\n?|\n/g) ?? [];

/** Returns the most frequent line end of a text; LF if it has none. */
export function usualEnd(text: string): string {
  const ends = lineEnds(text);
  const count = (end: string) => ends.reduce((sum, it) => sum + Number(it === end), 0);
  return Object.keys(NAMES).reduce((best, end) => (count(end) > count(best) ? end : best));
}

/** Names the line ends of a text, unless all are LF. */
export const unusualEnds = (text: string): string =>
  text.includes("\r") ? [...new Set(lineEnds(text))].map((end) => NAMES[end]).join(" + ") : "";
