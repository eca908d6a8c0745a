/** The `.properties` files of Java. */

import { Refusal } from "./refusal";

const LETTERS: Record<string, string> = { t: "\t", n: "\n", r: "\r", f: "\f" };

export function readProperties(text: string): [string, string][] {
  const pairs: [string, string][] = [];
  const lines = text.split(/\r\n|\r|\n/).map((line) => line.replace(/^[ \t\f]+/, ""));
  for (let at = 0; at < lines.length; at++) {
    let line = lines[at] ?? "";
    if (line === "" || /^[#!]/.test(line)) continue;
    if (/^\[[^=]*\]\s*$/.test(line)) throw new Refusal("iniSection", { line: at + 1 });
    while (continues(line)) line = line.slice(0, -1) + (lines[++at] ?? "");
    let end = 0;
    while (end < line.length && !" \t\f=:".includes(line.charAt(end))) {
      end += line[end] === "\\" ? 2 : 1;
    }
    const value = line.slice(end).replace(/^[ \t\f]*[=:]?[ \t\f]*/, "");
    pairs.push([unescaped(line.slice(0, end), at + 1), unescaped(value, at + 1)]);
  }
  return pairs;
}

export function writeProperties(pairs: [string, string][]): string {
  const line = ([key, value]: [string, string]) =>
    `${escaped(key).replace(/[ =:#!]/g, "\\$&")}=${escaped(value).replace(/^ | $/g, "\\u0020")}\n`;
  return pairs.map(line).join("");
}

/** Whether a line ends with an odd number of backslashes. */
function continues(line: string): boolean {
  let count = 0;
  while (line[line.length - 1 - count] === "\\") count++;
  return count % 2 === 1;
}

function unescaped(text: string, line: number): string {
  return text.replace(/\\(?:u([0-9a-fA-F]{4})|(.))/gs, (_, code?: string, letter = "") => {
    if (letter === "u") throw new Refusal("badEscape", { line });
    return code ? String.fromCharCode(Number.parseInt(code, 16)) : (LETTERS[letter] ?? letter);
  });
}

/** Writes ASCII only, which readers understand whether they expect Latin-1 or UTF-8. */
function escaped(text: string): string {
  return text.replace(/\\|[^ -~]/g, (found) => {
    const letter =
      found === "\\" ? found : Object.keys(LETTERS).find((it) => LETTERS[it] === found);
    return `\\${letter ?? `u${found.charCodeAt(0).toString(16).padStart(4, "0")}`}`;
  });
}
