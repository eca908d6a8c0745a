/** Reads and formats JSON by its tokens, because `JSON.parse` would round large numbers. */

import { differences } from "./differences";
import { Refusal } from "./refusal";

/** Deeper levels are indented no further, or the text could grow with the square of its length. */
const DEPTH_MAX = 32;

function tokens(json: string): string[] {
  const found: string[] = [];
  const next = /[{}[\],:"]|[^{}[\],:"\s]+/g;
  for (let token = next.exec(json); token; token = next.exec(json)) {
    if (token[0] === '"') {
      let end = next.lastIndex;
      while (end < json.length && json[end] !== '"') end += json[end] === "\\" ? 2 : 1;
      next.lastIndex = end + 1;
    }
    found.push(json.slice(token.index, next.lastIndex));
  }
  return found;
}

/** Throws a refusal that says where the text is no JSON. */
export function checkJson(text: string): void {
  try {
    JSON.parse(text);
  } catch (error) {
    throw new Refusal("badJson", { reason: (error as Error).message });
  }
}

export function isJson(text: string): boolean {
  try {
    return typeof JSON.parse(text) === "object";
  } catch {
    return false;
  }
}

/** Parses JSON with its numbers as text, and refuses a name that one object has twice. */
export function readJson(text: string): unknown {
  checkJson(text);
  const names: Set<string>[] = [];
  const quoted = tokens(text).map((token, at, all) => {
    if (token === "{") names.push(new Set());
    if (token === "}") names.pop();
    if (all[at + 1] === ":") {
      const key = JSON.parse(token) as string;
      if (names.at(-1)?.has(key)) throw new Refusal("repeatedKey", { key });
      names.at(-1)?.add(key);
    }
    return /^[-\d]/.test(token) ? `"${token}"` : token;
  });
  return JSON.parse(quoted.join(""));
}

/** Returns the names in an object with the JSON of their values, or `null` if the text is no object. */
export function fieldsOf(text: string): [string, string][] | null {
  const all = isJson(text) ? tokens(text) : [];
  if (all[0] !== "{") return null;
  const fields: [string, string][] = [];
  let [depth, name] = [0, 1];
  all.forEach((token, at) => {
    if (depth === 1 && at > name && (token === "," || token === "}")) {
      fields.push([JSON.parse(all[name] as string), all.slice(name + 2, at).join("")]);
      name = at + 1;
    }
    depth += Number(token === "{" || token === "[") - Number(token === "}" || token === "]");
  });
  return fields;
}

export const compact = (json: string): string => tokens(json).join("");

/**
 * Writes `edited` with the blanks of `original`. Tokens that were neighbours there keep the blanks
 * between them; others get those that the original has first in such a place.
 */
export function spaceLike(original: string, edited: string): string {
  const [old, now] = [tokens(original), tokens(edited)];
  const kindOf = (token = "") => (/^[{}[\],:]/.test(token) ? token : "value");
  const placeOf = (all: string[], at: number) => {
    const [before, after] = [kindOf(all[at - 1]), kindOf(all[at])];
    return before === "," || before === ":" ? before : `${before} ${after}`;
  };
  const usual = new Map<string, string>();
  let end = 0;
  const blanks = old.map((token, at) => {
    const blank = original.slice(end, original.indexOf(token, end));
    end += blank.length + token.length;
    if (at > 0 && !usual.has(placeOf(old, at))) usual.set(placeOf(old, at), blank);
    return blank;
  });
  if (!usual.has(",")) usual.set(",", usual.get(":") ?? "");

  // For each new token, the position of the old one whose place it has; -1 for none.
  const origins: number[] = [];
  let next = 0;
  const keepUntil = (until: number) => {
    while (next < until) origins.push(next++);
  };
  const hasSameShape =
    old.length === now.length && old.every((it, at) => kindOf(it) === kindOf(now[at]));
  for (const { from, until, parts } of hasSameShape ? [] : differences(old, now)) {
    if (parts.length === until - from) continue;
    keepUntil(from);
    for (const _ of parts) origins.push(-1);
    next = until;
  }
  keepUntil(old.length);

  const spaced = now.map((token, at) => {
    if (at === 0) return blanks[0] + token;
    const origin = origins[at] ?? -1;
    const isKept =
      origin > 0 && origins[at - 1] === origin - 1 && placeOf(old, origin) === placeOf(now, at);
    return ((isKept ? blanks[origin] : usual.get(placeOf(now, at))) ?? "") + token;
  });
  return spaced.join("") + original.slice(end);
}

export function indent(json: string): string {
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, DEPTH_MAX))}`;
  const opens = (token?: string) => token === "{" || token === "[";
  const closes = (token?: string) => token === "}" || token === "]";
  const spaced = tokens(json).map((token, at, all) => {
    depth += Number(opens(token)) - Number(closes(token));
    if (opens(token)) return closes(all[at + 1]) ? token : token + line();
    if (closes(token)) return opens(all[at - 1]) ? token : line() + token;
    return token === "," ? token + line() : token === ":" ? ": " : token;
  });
  return spaced.join("");
}
