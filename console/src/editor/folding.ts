/** Folds parts of YAML and JSON away. */

import {
  codeFolding,
  foldEffect,
  foldedRanges,
  foldGutter,
  foldKeymap,
} from "@codemirror/language";
import { EditorState, type Extension } from "@codemirror/state";
import { type EditorView, keymap } from "@codemirror/view";
import { t } from "../messages";

/** Marks beside the lines that fold them, and a button in the place of what is folded. */
export const folding = (): Extension => [
  codeFolding({
    preparePlaceholder: ({ doc }, { from, to }) => doc.lineAt(to).number - doc.lineAt(from).number,
    placeholderDOM(_, onClick, count: number) {
      const button = document.createElement("button");
      button.className = "cm-foldPlaceholder";
      button.textContent = t("showLines", { count });
      button.onclick = onClick;
      return button;
    },
  }),
  EditorState.phrases.of({ "Fold line": t("foldLines"), "Unfold line": t("unfoldLines") }),
  foldGutter(),
  keymap.of(foldKeymap),
];

/** Whether anything is folded. */
export const hasFolds = (state: EditorState): boolean => foldedRanges(state).size > 0;

/** Folds the first field of that name. It goes by indentation, because the parser works lazily. */
export function foldField(view: EditorView, name: string): void {
  const field = new RegExp(`^(( +)"?${name}"?:.*)(?:\\n\\2[ -].*)+`, "m");
  const found = field.exec(view.state.doc.toString());
  if (!found) return;
  const [whole, head = ""] = found;
  const range = { from: found.index + head.length, to: found.index + whole.length };
  view.dispatch({ effects: foldEffect.of(range) });
}
