/** Intervals of keys, and the folders that the separator makes of keys. */

import { type Bytes, NO_BYTES, slice } from "./bytes";
import { separator } from "./separator";

/** The keys from `from` to before `until`. An empty `until` stands for no end. */
export interface Span {
  from: Bytes;
  until: Bytes;
}

/** A key, or a folder with all that is below it. A v3 key may end with a slash too. */
export interface Target {
  key: Bytes;
  isFolder: boolean;
}

export function below(prefix: Bytes): Span {
  let last = prefix.length - 1;
  while (last >= 0 && prefix[last] === "\xff") last--;
  const next = String.fromCharCode(prefix.charCodeAt(last) + 1);
  return { from: prefix, until: last < 0 ? NO_BYTES : ((prefix.slice(0, last) + next) as Bytes) };
}

export const only = (key: Bytes): Span => ({ from: key, until: `${key}\0` as Bytes });
export const spanOf = ({ key, isFolder }: Target): Span => (isFolder ? below(key) : only(key));

/** Returns the parts of `span` that lie in one of `allowed`. */
export function within(span: Span, allowed: Span[]): Span[] {
  return allowed.flatMap((other) => {
    const from = span.from > other.from ? span.from : other.from;
    const until =
      !other.until || (span.until && span.until < other.until) ? span.until : other.until;
    return until && until <= from ? [] : [{ from, until }];
  });
}

/** Splits a span into the parts around some keys. */
export function withoutKeys(span: Span, keys: Bytes[]): Span[] {
  const sorted = keys.toSorted();
  const gaps = [NO_BYTES, ...sorted.map((key) => only(key).until)].map((from, at) => ({
    from,
    until: sorted[at] ?? NO_BYTES,
  }));
  // No key sorts before a zero byte, and etcd would read that end as "all keys".
  return within(span, gaps).filter(({ until }) => until !== "\0");
}

/** Returns the keys of `spans` that are in none of `others`, as the fewest spans and in order. */
export const without = (spans: Span[], others: Span[]): Span[] =>
  complement([...complement(spans), ...others]);

function complement(spans: Span[]): Span[] {
  const gaps: Span[] = [];
  let from = NO_BYTES;
  for (const span of spans.toSorted((a, b) => (a.from < b.from ? -1 : 1))) {
    if (span.from > from) gaps.push({ from, until: span.from });
    if (!span.until) return gaps;
    if (span.until > from) from = span.until;
  }
  return [...gaps, { from, until: NO_BYTES }];
}

/** Whether one of `allowed` holds all of `span`. */
export const covers = (allowed: Span[], span: Span): boolean =>
  within(span, allowed).some(({ from, until }) => from === span.from && until === span.until);

/** Returns the folder in which a key or folder is listed. */
export function parentOf({ key, isFolder }: Target): Bytes {
  return slice(key, 0, (isFolder ? key.slice(0, -1) : key).lastIndexOf(separator.value) + 1);
}

/** Returns all folders above a key, outermost first. */
export function foldersAbove(key: Bytes, by = separator.value): Bytes[] {
  const folders: Bytes[] = [];
  for (let at = key.indexOf(by); at >= 0; at = key.indexOf(by, at + 1))
    folders.push(slice(key, 0, at + 1));
  return folders;
}

/** Returns the innermost folder that holds all targets. */
export function commonParent(targets: Target[]): Bytes {
  const parents = targets.map(parentOf);
  const candidates = foldersAbove(parents[0] ?? NO_BYTES);
  return candidates.findLast((it) => parents.every((parent) => parent.startsWith(it))) ?? NO_BYTES;
}

/** Sorts targets, and drops those that another one contains. */
export function outermost(targets: Target[]): Target[] {
  const sorted = targets.toSorted((a, b) =>
    a.key === b.key ? Number(b.isFolder) - Number(a.isFolder) : a.key < b.key ? -1 : 1,
  );
  const kept: Target[] = [];
  for (const target of sorted) {
    const last = kept.at(-1);
    if (!(last?.isFolder && target.key.startsWith(last.key))) kept.push(target);
  }
  return kept;
}

/** Adds the separator that keeps `test` apart from `test2`. */
export const asFolder = (name: Bytes): Bytes =>
  name === "" || name.endsWith(separator.value) ? name : ((name + separator.value) as Bytes);
