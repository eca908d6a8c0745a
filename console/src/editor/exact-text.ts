/** CodeMirror forgets how each line has ended. This keeps the line ends beside its document. */

import { invertedEffects } from "@codemirror/commands";
import { type EditorState, type Extension, StateEffect, StateField } from "@codemirror/state";
import { lineEnds, usualEnd } from "../model/line-ends";

interface Ends {
  /** For each line but the last, its end as a position in `KINDS`: a text is small and cheap to cut. */
  codes: string;
  /** The code for new lines. */
  usual: string;
}

const KINDS = ["\n", "\r\n", "\r"];

const replaced = StateEffect.define<Ends>();

const ends = StateField.define<Ends>({
  create: () => endsOf(""),
  update(old, { effects, changes, startState }) {
    const given = effects.findLast((effect) => effect.is(replaced));
    if (given) return given.value;
    let [codes, kept] = ["", 0];
    changes.iterChanges((from, to, _from, _to, inserted) => {
      codes += old.codes.slice(kept, startState.doc.lineAt(from).number - 1);
      codes += old.usual.repeat(inserted.lines - 1);
      kept = startState.doc.lineAt(to).number - 1;
    });
    codes += old.codes.slice(kept);
    return codes === old.codes ? old : { ...old, codes };
  },
});

/** Keeps the line ends of `text`. Lines that are typed or pasted get its most frequent one. */
export const keepLineEnds = (text: string): Extension => [
  ends.init(() => endsOf(text)),
  invertedEffects.of(({ startState, state }) =>
    startState.field(ends) === state.field(ends) ? [] : [replaced.of(startState.field(ends))],
  ),
];

/** Goes with a change that makes `text` the document. */
export const setLineEnds = (text: string): StateEffect<unknown> => replaced.of(endsOf(text));

/** Returns the document with its line ends. */
export function exactText(state: EditorState): string {
  const { codes } = state.field(ends);
  let line = 0;
  return state.doc.toString().replace(/\n/g, () => KINDS[Number(codes[line++])] ?? "\n");
}

function endsOf(text: string): Ends {
  const codeOf = (end: string) => String(KINDS.indexOf(end));
  return { codes: lineEnds(text).map(codeOf).join(""), usual: codeOf(usualEnd(text)) };
}
