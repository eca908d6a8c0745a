/**
 * The editor and the view of differences; loaded when the first value is shown. Both live in a
 * shadow root, because there CodeMirror needs no `<style>` element, which the page's policy forbids.
 */

import { defaultKeymap, history, historyKeymap, insertNewline } from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { yaml } from "@codemirror/lang-yaml";
import { bracketMatching, HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { MergeView } from "@codemirror/merge";
import { searchKeymap } from "@codemirror/search";
import { Compartment, EditorState, type Extension, Transaction } from "@codemirror/state";
import {
  EditorView,
  highlightSpecialChars,
  highlightTrailingWhitespace,
  keymap,
  lineNumbers,
} from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { t } from "../messages";
import { sharedEnds } from "../model/differences";
import type { TextFormat } from "../model/formats";
import styles from "./editor.css?inline";
import { exactText, keepLineEnds, setLineEnds } from "./exact-text";
import { foldField, folding, hasFolds } from "./folding";

export interface Side {
  label: string;
  text: string;
  format: TextFormat;
  /** The name of a field of YAML or JSON whose content is folded at first. */
  foldedField?: string;
  /** Without this, the text is read-only. */
  onChange?: (text: string) => void;
}

export interface Mounted {
  /** Replaces the text, or that of the right side. */
  show(text: string): void;
  focus(): void;
  destroy(): void;
}

const colors = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warn)" },
  { tag: tags.comment, color: "var(--muted)" },
]);

const undoHistory = new Compartment();

const sheet = new CSSStyleSheet();
sheet.replaceSync(styles);

/** Shows one text, or its differences from a text on its left. */
export function mount(host: HTMLElement, side: Side, left?: Side): Mounted {
  const root = host.shadowRoot ?? host.attachShadow({ mode: "open" });
  if (!root.adoptedStyleSheets.includes(sheet)) root.adoptedStyleSheets.push(sheet);
  const whole = left
    ? new MergeView({
        a: { doc: left.text, extensions: extensionsOf(left) },
        b: { doc: side.text, extensions: extensionsOf(side) },
        root,
        parent: root,
        diffConfig: { scanLimit: 5000, timeout: 250 },
        collapseUnchanged: side.onChange ? undefined : { margin: 6, minSize: 20 },
        revertControls: side.onChange && "a-to-b",
        renderRevertControl: () => takeButton(t("takeTheirs")),
      })
    : new EditorView({ doc: side.text, extensions: extensionsOf(side), root, parent: root });
  const view = whole instanceof MergeView ? whole.b : whole;
  if (side.foldedField) foldField(view, side.foldedField);
  return {
    show(text) {
      if (text === exactText(view.state)) return;
      const wasFolded = hasFolds(view.state);
      replaceText(view, text);
      if (side.foldedField && wasFolded) foldField(view, side.foldedField);
    },
    focus: () => view.focus(),
    destroy: () => whole.destroy(),
  };
}

/** Changes only the part that differs, so that the cursor and the scrolling stay. */
function replaceText(view: EditorView, text: string): void {
  const [old, now] = [view.state.doc, view.state.toText(text)];
  const [start, end] = sharedEnds(old.toString(), now.toString());
  view.dispatch({
    changes: { from: start, to: old.length - end, insert: now.slice(start, now.length - end) },
    // Undoing somebody else's change would overwrite it without a conflict.
    effects: [setLineEnds(text), undoHistory.reconfigure([])],
    annotations: Transaction.remote.of(true),
  });
  view.dispatch({ effects: undoHistory.reconfigure(history()) });
}

function extensionsOf({ label, text, format, onChange }: Side): Extension {
  const language = format === "json" ? json() : format === "yaml" ? yaml() : null;
  return [
    keepLineEnds(text),
    EditorState.readOnly.of(!onChange),
    EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
    EditorView.updateListener.of(({ docChanged, transactions, state }) => {
      const isShown = transactions.some((it) => it.annotation(Transaction.remote));
      if (docChanged && !isShown) onChange?.(exactText(state));
    }),
    format === "hex" ? [] : [EditorView.lineWrapping, highlightTrailingWhitespace()],
    lineNumbers(),
    // By default, Enter also adds and removes blanks, which in plain text may have a meaning.
    language
      ? [language, folding()]
      : keymap.of([{ key: "Enter", run: insertNewline, shift: insertNewline }]),
    undoHistory.of(history()),
    highlightSpecialChars(),
    bracketMatching(),
    syntaxHighlighting(colors),
    keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
  ];
}

function takeButton(label: string): HTMLElement {
  const button = document.createElement("button");
  button.textContent = "→";
  button.title = label;
  button.setAttribute("aria-label", label);
  // The library listens to the mouse only; a click without a count comes from the keyboard.
  button.addEventListener("click", ({ detail }) => {
    if (detail === 0) button.dispatchEvent(new MouseEvent("mousedown", { bubbles: true }));
  });
  return button;
}
