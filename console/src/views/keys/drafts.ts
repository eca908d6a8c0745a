/** Edits that are not saved yet. They outlive a change of view, a lost member or login, and a reload. */

import { computed, effect, signal } from "@preact/signals";
import { t } from "../../messages";
import { type Bytes, NO_BYTES, showShort, toText } from "../../model/bytes";
import { check, fromEditor, type TextFormat, toEditor } from "../../model/formats";
import { merge } from "../../model/merge";
import type { Item } from "../../server/browse";
import { reloadViews, rightsIn, type StoreName, signOut } from "../../server/session";
import type { Store } from "../../server/store";
import { keep, kept, notKept } from "./kept-drafts";
import { type Expiry, write } from "./writes";

export interface Draft {
  /** What was stored when the editing began, or at the last conflict. */
  base: Item | null;
  /** The bytes from which `text` was made. */
  original: Bytes;
  format: TextFormat;
  text: string;
  /** For a new key. */
  expiry?: Expiry;
  conflict?: "conflictMerged" | "conflictClash" | "conflictDeleted";
}

interface Owned {
  store: StoreName;
  /** Empty without a login; whoever signs in takes such a draft over. */
  user: string;
  key: Bytes;
  draft: Draft;
}

const drafts = signal<ReadonlyMap<string, Owned>>(kept());
/** Who has last signed in to each store. That stays when the login ends. */
const users = signal({ v3: "", v2: "" });

const isOwn = ({ store, user }: Owned): boolean => user === "" || user === users.value[store];
const own = computed(() => [...drafts.value.values()].filter(isOwn));

/** Whether the user has an unsaved edit. */
export const hasDrafts = computed(() => own.value.length > 0);

effect(() => {
  for (const store of ["v3", "v2"] as const) {
    const { user } = rightsIn(store);
    if (!user || user === users.peek()[store]) continue;
    users.value = { ...users.peek(), [store]: user };
    const next = new Map(drafts.peek());
    for (const [id, it] of next) {
      if (it.store === store && it.user === "") next.set(id, { ...it, user });
      else if (it.store === store && it.user !== user) next.delete(id);
    }
    change(next);
  }
});

// A page cannot tell a reload from the end of its tab.
addEventListener("beforeunload", (event) => {
  if (hasDrafts.value) event.preventDefault();
});

function change(next: ReadonlyMap<string, Owned>): void {
  drafts.value = next;
  keep(next);
}

export function draftOf(store: Store, key: Bytes): Draft | undefined {
  const found = drafts.value.get(store.name + key);
  return found && isOwn(found) ? found.draft : undefined;
}

/** Returns the keys that have a draft. */
export const editedKeys = (store: Store): Bytes[] =>
  own.value.filter((it) => it.store === store.name).map((it) => it.key);

/** Whether the draft of a key is too large to outlive a reload. */
export const isTooLargeToKeep = (store: Store, key: Bytes): boolean =>
  notKept.value.has(store.name + key);

export function setDraft({ name: store }: Store, key: Bytes, draft: Draft | null): void {
  const next = new Map(drafts.value);
  if (draft) next.set(store + key, { store, user: users.value[store], key, draft });
  else next.delete(store + key);
  change(next);
}

/** Signs out, and leaves no draft in the tab. The browser still asks first if there is one. */
export function signOutWithDrafts(): void {
  keep(new Map());
  signOut();
}

export function newDraft(base: Item | null, original: Bytes, format: TextFormat): Draft {
  return { base, original, format, text: toEditor(original, format) };
}

export const bytesOf = ({ text, format, original }: Draft): Bytes =>
  fromEditor(text, format, original);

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
  const isWritten = await write(
    store,
    key,
    draft.base,
    value,
    t("keySaved", { key: showShort(key) }),
    draft.base ? undefined : draft.expiry,
  );
  const stored = await store.get(key);
  onStored(stored);
  // The user may have typed on meanwhile.
  const latest = draftOf(store, key) ?? draft;
  // An earlier attempt may have written the value, although its answer was lost.
  if (stored?.value === value) {
    setDraft(
      store,
      key,
      latest.text === draft.text
        ? null
        : { ...latest, base: stored, expiry: undefined, conflict: undefined },
    );
  } else if (isWritten && latest.text === draft.text) {
    setDraft(store, key, null);
  } else {
    setDraft(store, key, merged(latest, stored));
  }
  reloadViews();
  return isWritten || stored?.value === value;
}

/** Returns the draft with the changes that others have made since its base. */
export function merged(draft: Draft, stored: Item | null): Draft {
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
