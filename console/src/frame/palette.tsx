/** The command palette: views, actions and keys, found by typing. */

import { FileText, Folder, Plus, Search } from "lucide";
import { useLayoutEffect, useState } from "preact/hooks";
import { t } from "../messages";
import { fromText, NO_BYTES, parse, showShort } from "../model/bytes";
import { children, find } from "../server/browse";
import { rightsIn } from "../server/session";
import { v2 } from "../server/v2";
import { Dialog } from "../ui/dialog";
import { useRead } from "../ui/hooks";
import { Icon } from "../ui/icon";
import type { MenuItem } from "../ui/menu";
import { go, keyStore, linkTo, linkToView, type Parameters, VIEWS } from "../ui/route";
import { preferenceItems } from "./preference-items";
import { isAvailable, VIEW_MARKS } from "./views";

const KEYS_MAX = 8;
const SEARCH_BUDGET_MS = 300;
/** A search begins when the user has not typed for this long. */
const PAUSE_MS = 120;

type Choice = MenuItem & { shortcut?: string; isKey?: boolean };

export function Palette({ onClose }: { onClose: () => void }) {
  const [text, setText] = useState("");
  const [cursor, setCursor] = useState(0);
  const keys = useRead((signal) => keysLike(text, signal), [text]).value ?? [];
  const matches = ({ label }: Choice) => label.toLowerCase().includes(text.trim().toLowerCase());
  const search = toKeys(t("searchFor", { text }), Search, { search: fromText(text) });
  // The keys come late. They go last, so that they move no choice from under Enter.
  const choices = [...commands().filter(matches), ...(text ? [search] : []), ...keys];
  const active = Math.min(cursor, choices.length - 1);
  useLayoutEffect(
    () => document.getElementById(`choice-${active}`)?.scrollIntoView({ block: "nearest" }),
    [active],
  );
  const choose = (choice?: Choice) => {
    onClose();
    choice?.onSelect();
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: choices.length - 1 }[event.key];
    if (step !== undefined) setCursor((active + step) % choices.length);
    else if (event.key === "Enter" && !event.isComposing) choose(choices[active]);
    else return;
    event.preventDefault();
  };
  return (
    <Dialog title={t("palette")} onClose={onClose}>
      <div class="palette">
        <input
          role="combobox"
          aria-label={t("paletteHint")}
          aria-expanded="true"
          aria-controls="choices"
          aria-activedescendant={`choice-${active}`}
          placeholder={t("paletteHint")}
          spellcheck={false}
          value={text}
          onInput={(event) => {
            setText(event.currentTarget.value);
            setCursor(0);
          }}
          onKeyDown={onKeyDown}
        />
        <div id="choices" role="listbox" aria-label={t("palette")}>
          {choices.map((choice, at) => (
            // biome-ignore lint/a11y/useKeyWithClickEvents lint/a11y/useFocusableInteractive: the field has the focus
            <div
              key={at}
              id={`choice-${at}`}
              role="option"
              aria-selected={at === active}
              onClick={() => choose(choice)}
            >
              {choice.icon && <Icon of={choice.icon} />}
              <span class={choice.isKey ? "name" : undefined}>{choice.label}</span>
              {choice.shortcut && <kbd>{choice.shortcut}</kbd>}
            </div>
          ))}
        </div>
      </div>
    </Dialog>
  );
}

const toKeys = (label: string, icon: Choice["icon"], parameters: Parameters): Choice => ({
  label,
  icon,
  onSelect: () => go(linkTo("keys", { store: keyStore.value === v2 ? "v2" : "", ...parameters })),
});

function commands(): Choice[] {
  const views = VIEWS.filter(isAvailable).map((it) => ({
    label: t(it),
    icon: VIEW_MARKS[it].icon,
    shortcut: `g ${VIEW_MARKS[it].letter}`,
    onSelect: () => go(linkToView(it)),
  }));
  const { writes, writable } = rightsIn(keyStore.value.name);
  const create = writes && writable.length > 0 ? [toKeys(t("newKey"), Plus, { new: "1" })] : [];
  return [...views, ...create, ...preferenceItems()];
}

/** Returns the keys and folders that begin with a text, or else the keys that contain it. */
async function keysLike(text: string, signal: AbortSignal): Promise<Choice[]> {
  await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  if (!text || signal.aborted) return [];
  const { name, root } = keyStore.value;
  const query = { pattern: text, ignores_case: true, limit: KEYS_MAX, budget_ms: SEARCH_BUDGET_MS };
  let { entries } = await children(name, parse(text), NO_BYTES);
  if (entries.length === 0) ({ entries } = await find(name, root, NO_BYTES, query));
  return entries.slice(0, KEYS_MAX).map(({ key, isFolder }) => ({
    ...toKeys(showShort(key), isFolder ? Folder : FileText, isFolder ? { folder: key } : { key }),
    isKey: true,
  }));
}
