/** The `.env` files of Docker Compose, dotenv and shells. Variables in values are not expanded. */

import { Refusal } from "./refusal";

const ESCAPES: Record<string, string> = { n: "\n", r: "\r", t: "\t", "\n": "" };
const NAME = /^\s*(?:export\s+)?([^\s=#"']+)\s*=/;
const NOTHING_MORE = /^\s*(#|$)/;

/** Returns the names with their values, in the order of the file. */
export function readEnv(text: string): [string, string][] {
  const pairs: [string, string][] = [];
  const lines = text.split(/\r\n|\r|\n/);
  for (let at = 0; at < lines.length; at++) {
    const line = lines[at] ?? "";
    if (NOTHING_MORE.test(line)) continue;
    const number = at + 1;
    const [start, name] = NAME.exec(line) ?? [];
    if (!start || !name) throw new Refusal("badEnvLine", { line: number });
    const written = line.slice(start.length);
    const quote = /^\s*(["'`])/.exec(written)?.[1];
    if (!quote) {
      pairs.push([name, (written.split(/\s#/, 1)[0] ?? "").trim()]);
      continue;
    }
    const parts: string[] = [];
    let rest: string | undefined = written.trimStart().slice(1);
    while (rest !== undefined && endOf(rest, quote) < 0) {
      parts.push(rest);
      rest = lines[++at];
    }
    const end = endOf(rest ?? "", quote);
    if (rest === undefined || !NOTHING_MORE.test(rest.slice(end + 1)))
      throw new Refusal("badEnvQuote", { line: number });
    const value = [...parts, rest.slice(0, end)].join("\n");
    pairs.push([name, quote === '"' ? unescaped(value) : value]);
  }
  return pairs;
}

/** Returns the place of the closing quote, or -1. */
function endOf(line: string, quote: string): number {
  for (let at = 0; at < line.length; at++) {
    if (line[at] === quote) return at;
    if (line[at] === "\\" && quote === '"') at++;
  }
  return -1;
}

const unescaped = (value: string): string =>
  value.replace(/\\([nrt\n"\\$`])/g, (_, letter: string) => ESCAPES[letter] ?? letter);
