/** The bar at the top: views, stores, preferences, the user, and the shortcuts of the whole page. */

import { useEffect, useState } from "preact/hooks";
import { language, type MessageName, t } from "./messages";
import { rightsIn, session, signOut } from "./server/session";
import { Check, Select } from "./ui/controls";
import { Dialog } from "./ui/dialog";
import { hasShortcuts, theme } from "./ui/preferences";
import { go, hasTwoStores, linkTo, store, VIEWS, view } from "./ui/route";

const SHORTCUTS: [string, MessageName][] = [
  ["1 … 8", "shortcutView"],
  ["/", "shortcutSearch"],
  ["↑ ↓ ← →", "shortcutMove"],
  ["Enter", "shortcutOpen"],
  ["Space", "shortcutSelect"],
  ["Delete", "shortcutDelete"],
  ["Ctrl+S", "shortcutSave"],
  ["?", "shortcuts"],
];

export function Header({ onSignIn, onSkip }: { onSignIn: () => void; onSkip: () => void }) {
  const [showsHelp, setShowsHelp] = useState(false);
  const { user, isAuthOn } = rightsIn(store.value.name);
  const name = user || (isAuthOn ? "" : rightsIn("v3").user);
  useEffect(() => {
    const onKeyDown = (event: KeyboardEvent) => shortcut(event, () => setShowsHelp(true));
    addEventListener("keydown", onKeyDown);
    return () => removeEventListener("keydown", onKeyDown);
  }, []);
  return (
    <header>
      <button type="button" class="skip" onClick={onSkip}>
        {t("skipToContent")}
      </button>
      <span class="brand">
        <img src="icon.svg" alt="" width="22" height="22" />
        <b>etch</b>
        <small>{session.value?.memberName}</small>
      </span>
      <nav class="tabs" aria-label={t("views")}>
        {VIEWS.map((it) => (
          <a key={it} href={linkTo(it)} aria-current={it === view.value && "page"}>
            {t(it)}
          </a>
        ))}
      </nav>
      <div class="row">
        {session.value?.v2 && hasTwoStores.value && (
          <nav class="switch" aria-label={t("store")}>
            {["v3", "v2"].map((it) => (
              <a
                key={it}
                href={linkTo(view.value, { store: it === "v2" ? it : "" })}
                aria-current={it === store.value.name}
              >
                {it}
              </a>
            ))}
          </nav>
        )}
        <Select
          label={t("language")}
          hidesLabel
          options={[
            ["en", "English"],
            ["zh", "中文"],
          ]}
          value={language.value}
          onChange={(it) => {
            language.value = it;
          }}
        />
        <Select
          label={t("theme")}
          hidesLabel
          options={[
            ["auto", t("themeAuto")],
            ["light", t("themeLight")],
            ["dark", t("themeDark")],
          ]}
          value={theme.value}
          onChange={(it) => {
            theme.value = it;
          }}
        />
        <button
          type="button"
          class="wide-only"
          aria-label={t("shortcuts")}
          onClick={() => setShowsHelp(true)}
        >
          ?
        </button>
        {name && <b>{name}</b>}
        {(name || isAuthOn) && (
          <button type="button" onClick={name ? signOut : onSignIn}>
            {t(name ? "signOut" : "signIn")}
          </button>
        )}
      </div>
      {showsHelp && <Help onClose={() => setShowsHelp(false)} />}
    </header>
  );
}

function shortcut(event: KeyboardEvent, showHelp: () => void): void {
  const typesText = (event.composedPath()[0] as HTMLElement).closest?.(
    "input, textarea, select, dialog, [contenteditable]",
  );
  if (!hasShortcuts.value || typesText || event.ctrlKey || event.metaKey || event.altKey) return;
  const target = VIEWS[Number(event.key) - 1];
  if (target) go(linkTo(target));
  else if (event.key === "/") document.querySelector<HTMLElement>("main search input")?.focus();
  else if (event.key === "?") showHelp();
  else return;
  event.preventDefault();
}

function Help({ onClose }: { onClose: () => void }) {
  return (
    <Dialog title={t("shortcuts")} onClose={onClose}>
      <div class="stack">
        <dl class="shortcuts">
          {SHORTCUTS.map(([keys, text]) => (
            <div key={keys}>
              <dt>
                <kbd>{keys}</kbd>
              </dt>
              <dd>{t(text)}</dd>
            </div>
          ))}
        </dl>
        <Check
          label={t("useShortcuts")}
          checked={hasShortcuts.value}
          onChange={(on) => {
            hasShortcuts.value = on;
          }}
        />
        <div class="row apart">
          <a href="licenses.txt">{t("licenses")}</a>
          <button type="button" onClick={onClose}>
            {t("close")}
          </button>
        </div>
      </div>
    </Dialog>
  );
}
