/** YAML, in a file of its own because the library is loaded only when it is needed. */

import { isMap, parseAllDocuments, stringify, visit } from "yaml";
import { Refusal } from "./refusal";

function documents(text: string) {
  // All scalars stay text, as they are written: `010` is not 10, and `no` is not false.
  const all = parseAllDocuments(text.replace(/\r(?!\n)/g, "\n"), {
    schema: "failsafe",
    uniqueKeys: false,
    merge: true,
  });
  const error = all.flatMap((document) => document.errors)[0];
  if (error) throw new Refusal("badYaml", { reason: error.message.split(":\n")[0] ?? "" });
  return all;
}

export function checkYaml(text: string): void {
  documents(text);
}

/** Returns the content of each document that has any. */
export function readYaml(text: string): unknown[] {
  const read = documents(text).map((document) => {
    // The library's own check for repeated keys takes quadratic time.
    visit(document, (_, node) => {
      const seen = new Set<string>();
      for (const key of isMap(node) ? node.items.map((pair) => String(pair.key)) : []) {
        if (seen.has(key)) throw new Refusal("repeatedKey", { key });
        seen.add(key);
      }
    });
    return document.toJS() as unknown;
  });
  return read.filter((content) => content !== null && content !== "");
}

export const writeYaml = (content: object): string =>
  stringify(content, {
    lineWidth: 0,
    compat: "yaml-1.1",
    blockQuote: !hasBlankValue(content),
    aliasDuplicateObjects: false,
  });

/** The library loses spaces when it writes a value of only white space as a block scalar. */
const hasBlankValue = (content: object): boolean =>
  Object.values(content).some((value) => typeof value === "string" && /^\s+$/.test(value));
