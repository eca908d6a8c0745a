/** The shortcuts of the whole page. */

import { signal } from "@preact/signals";
import { hasShortcuts } from "../ui/preferences";
import { go, linkToView, VIEWS } from "../ui/route";
import { VIEW_MARKS } from "./views";

/** The time within which a letter must follow `g`. */
const CHORD_MS = 1500;

/** The dialog of the frame that is open. */
export const overlay = signal<"palette" | "help" | null>(null);

let chordEndsAt = 0;

/** No single key leaves a view: it may have been meant for a field that lacks the focus. */
export function onShortcut(event: KeyboardEvent): void {
  const { key, ctrlKey, metaKey, altKey, shiftKey } = event;
  if (key === "k" && (ctrlKey || metaKey) && !altKey && !shiftKey) {
    event.preventDefault();
    if (overlay.value === "palette") overlay.value = null;
    else if (!document.querySelector("dialog[open]")) overlay.value = "palette";
    return;
  }
  const typesText = (event.composedPath()[0] as HTMLElement).closest?.(
    "input, textarea, select, dialog, [contenteditable]",
  );
  const isChord = event.timeStamp < chordEndsAt;
  chordEndsAt = 0;
  if (!hasShortcuts.value || typesText || ctrlKey || metaKey || altKey) return;
  const target = isChord && VIEWS.find((it) => VIEW_MARKS[it].letter === key);
  if (target) go(linkToView(target));
  else if (key === "g") chordEndsAt = event.timeStamp + CHORD_MS;
  else if (key === "/") document.querySelector<HTMLElement>("main search input")?.focus();
  else if (key === "?") overlay.value = "help";
  else return;
  event.preventDefault();
}
