/** Keeps unsaved edits in the tab's storage, which outlives a reload but not the tab. */

import { signal } from "@preact/signals";

const STORED = "etch-drafts";
/** Browsers give a tab room for about 2.5 million characters at least. */
const CHARACTERS_MAX = 2_000_000;
const DELAY_MS = 300;

/** The IDs of the edits for which there was no room. */
export const notKept = signal<ReadonlySet<string>>(new Set());

let waiting: ReadonlyMap<string, unknown> | null = null;
let timer = 0;

addEventListener("pagehide", flush);

/** Returns what was kept before the reload. */
export function kept<T>(): Map<string, T> {
  try {
    return new Map(JSON.parse(sessionStorage.getItem(STORED) ?? "[]"));
  } catch {
    return new Map();
  }
}

/** Stores the edits soon, or when the page goes. */
export function keep(drafts: ReadonlyMap<string, unknown>): void {
  waiting = drafts;
  clearTimeout(timer);
  timer = window.setTimeout(flush, DELAY_MS);
}

function flush(): void {
  if (!waiting) return;
  const [texts, left] = [[] as string[], new Set<string>()];
  let room = CHARACTERS_MAX;
  for (const pair of waiting) {
    const text = JSON.stringify(pair);
    if (text.length > room) left.add(pair[0]);
    else {
      texts.push(text);
      room -= text.length;
    }
  }
  // If the browser has less room, an older state must not come back.
  sessionStorage.removeItem(STORED);
  try {
    if (texts.length > 0) sessionStorage.setItem(STORED, `[${texts.join()}]`);
  } catch {
    for (const id of waiting.keys()) left.add(id);
  }
  waiting = null;
  if (left.size > 0 || notKept.value.size > 0) notKept.value = left;
}
