/** Edits that are not saved yet. They outlive a change of view, a lost member and a lost login. */

import { signal } from "@preact/signals";
import { type Bytes, NO_BYTES, toText } from "../../model/bytes";
import { check, fromEditor, type TextFormat, toEditor } from "../../model/formats";
import { merge } from "../../model/merge";
import type { Item } from "../../server/browse";
import { run } from "../../server/plans";
import { reloadViews } from "../../server/session";
import type { Store } from "../../server/store";

export interface Draft {
  /** What was stored when the editing began, or at the last conflict. */
  base: Item | null;
  /** The bytes from which `text` was made. */
  original: Bytes;
  format: TextFormat;
  text: string;
  conflict?: "conflictMerged" | "conflictClash" | "conflictDeleted";
}

const drafts = signal<ReadonlyMap<string, Draft>>(new Map());

addEventListener("beforeunload", (event) => {
  if (drafts.value.size > 0) event.preventDefault();
});

export const draftOf = (store: Store, key: Bytes): Draft | undefined =>
  drafts.value.get(store.name + key);

export function setDraft(store: Store, key: Bytes, draft: Draft | null): void {
  const next = new Map(drafts.value);
  if (draft) next.set(store.name + key, draft);
  else next.delete(store.name + key);
  drafts.value = next;
}

export function dropDrafts(): void {
  drafts.value = new Map();
}

export function newDraft(base: Item | null, original: Bytes, format: TextFormat): Draft {
  return { base, original, format, text: toEditor(original, format) };
}

export const bytesOf = ({ text, format, original }: Draft): Bytes =>
  fromEditor(text, format, original);

/** Writes a value if the key is still `base`, and keeps its lease or what is left of its TTL. */
export async function replace(
  store: Store,
  key: Bytes,
  base: Item | null,
  value: Bytes,
): Promise<boolean> {
  const ttl = base?.ttl ? ((await store.get(key))?.ttl ?? 0) : 0;
  const { revision = 0, lease = "" } = base ?? {};
  return run(store, [[{ kind: "put", key, value, revision, lease, ttl }]]);
}

/**
 * Saves a draft. If somebody else has changed the key, merges their value into the draft instead and
 * returns false. `onStored` is called with the stored item before the draft is removed or changed.
 */
export async function save(
  store: Store,
  key: Bytes,
  draft: Draft,
  onStored: (item: Item | null) => void,
): Promise<boolean> {
  await check(draft.text, draft.format);
  const value = bytesOf(draft);
  const isWritten = await replace(store, key, draft.base, value);
  const stored = await store.get(key);
  onStored(stored);
  // The user may have typed on meanwhile.
  const latest = draftOf(store, key) ?? draft;
  // An earlier attempt may have written the value, although its answer was lost.
  if (stored?.value === value) {
    setDraft(
      store,
      key,
      latest.text === draft.text ? null : { ...latest, base: stored, conflict: undefined },
    );
  } else if (isWritten && latest.text === draft.text) {
    setDraft(store, key, null);
  } else {
    setDraft(store, key, merged(latest, stored));
  }
  reloadViews();
  return isWritten || stored?.value === value;
}

function merged(draft: Draft, stored: Item | null): Draft {
  if (!stored) return { ...draft, base: null, conflict: "conflictDeleted" };
  if (draft.format === "hex" || toText(stored.value) === null) {
    // Lines of a hex dump shift with each inserted byte, so they are not merged.
    return { ...newDraft(stored, bytesOf(draft), "hex"), conflict: "conflictClash" };
  }
  const textOf = (value: Bytes) => toEditor(value, draft.format);
  const { text, clashes } = merge(
    draft.text,
    textOf(draft.base?.value ?? NO_BYTES),
    textOf(stored.value),
  );
  return {
    ...draft,
    base: stored,
    original: stored.value,
    text,
    conflict: clashes ? "conflictClash" : "conflictMerged",
  };
}
