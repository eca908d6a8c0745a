/**
 * The editor and the view of differences; loaded when the first value is shown. Both live in a
 * shadow root, because there CodeMirror needs no `<style>` element, which the page's policy forbids.
 */

import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { yaml } from "@codemirror/lang-yaml";
import { bracketMatching, HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { MergeView } from "@codemirror/merge";
import { searchKeymap } from "@codemirror/search";
import { EditorState, type Extension, Transaction } from "@codemirror/state";
import {
  EditorView,
  highlightSpecialChars,
  highlightTrailingWhitespace,
  keymap,
  lineNumbers,
} from "@codemirror/view";
import { tags } from "@lezer/highlight";
import type { TextFormat } from "../model/formats";
import styles from "./editor.css?inline";

export interface Side {
  label: string;
  text: string;
  format: TextFormat;
  /** Without this, the text is read-only. */
  onChange?: (text: string) => void;
}

export interface Mounted {
  /** Replaces the text, or that of the right side. */
  show(text: string): void;
  destroy(): void;
}

const colors = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warn)" },
  { tag: tags.comment, color: "var(--muted)" },
]);

const sheet = new CSSStyleSheet();
sheet.replaceSync(styles);

/** Shows one text, or its differences from a text on its left. */
export function mount(host: HTMLElement, side: Side, left?: Side, takeLabel = ""): Mounted {
  const root = host.shadowRoot ?? host.attachShadow({ mode: "open" });
  if (!root.adoptedStyleSheets.includes(sheet)) root.adoptedStyleSheets.push(sheet);
  const whole = left
    ? new MergeView({
        a: { doc: stateOf(left).doc, extensions: extensionsOf(left) },
        b: { doc: stateOf(side).doc, extensions: extensionsOf(side) },
        root,
        parent: root,
        diffConfig: { scanLimit: 5000, timeout: 250 },
        collapseUnchanged: side.onChange ? undefined : { margin: 6, minSize: 20 },
        revertControls: side.onChange && "a-to-b",
        renderRevertControl: () => takeButton(takeLabel),
      })
    : new EditorView({ state: stateOf(side), root, parent: root });
  const view = whole instanceof MergeView ? whole.b : whole;
  return {
    show(text) {
      if (text !== view.state.sliceDoc()) {
        view.dispatch({
          changes: { from: 0, to: view.state.doc.length, insert: text },
          // Undoing somebody else's change would overwrite it without a conflict.
          annotations: [Transaction.remote.of(true), Transaction.addToHistory.of(false)],
        });
      }
    },
    destroy: () => whole.destroy(),
  };
}

const stateOf = (side: Side) =>
  EditorState.create({ doc: side.text, extensions: extensionsOf(side) });

function extensionsOf({ label, format, onChange }: Side): Extension {
  return [
    // By default, CodeMirror would turn every carriage return into a line feed.
    EditorState.lineSeparator.of("\n"),
    EditorState.readOnly.of(!onChange),
    EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
    EditorView.updateListener.of(({ docChanged, transactions, state }) => {
      const isShown = transactions.some((it) => it.annotation(Transaction.remote));
      if (docChanged && !isShown) onChange?.(state.sliceDoc());
    }),
    format === "hex" ? [] : [EditorView.lineWrapping, highlightTrailingWhitespace()],
    format === "json" ? json() : format === "yaml" ? yaml() : [],
    lineNumbers(),
    history(),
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
