/** YAML, in a file of its own because the library is loaded only when it is needed. */

import {
  Document,
  isCollection,
  isMap,
  isNode,
  isScalar,
  parseAllDocuments,
  visit,
  type YAMLMap,
} from "yaml";
import { Refusal } from "./refusal";

/** Any other tag, such as `!Ref` or `!vault`, gives a value a meaning that a key cannot keep. */
const KNOWN_TAGS = /^(!?|!!(str|int|float|bool|null|timestamp|binary|map|seq|merge))$/;
const ALIASES_MAX = 2000;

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

/** Returns the content of each document that has any. `!!binary` becomes `{ $base64 }`. */
export function readYaml(text: string): unknown[] {
  const read = documents(text).map((document) => {
    visit(document, (place, node) => {
      if (isMap(node)) checkKeys(node);
      if (!isNode(node)) return;
      const tag = node.tag?.replace("tag:yaml.org,2002:", "!!") ?? "";
      if (!KNOWN_TAGS.test(tag) || (tag === "!!binary" && place === "key"))
        throw new Refusal("unknownTag", { tag });
      if (!isScalar(node) || place === "key") return;
      const isNull = !tag && node.type === "PLAIN" && /^(~|null|Null|NULL)$/.test(`${node.value}`);
      if (isNull || tag === "!!null") node.value = "";
      if (tag === "!!binary") node.value = { $base64: node.source };
    });
    try {
      return document.toJS({ maxAliasCount: ALIASES_MAX }) as unknown;
    } catch (error) {
      throw new Refusal("badYaml", { reason: (error as Error).message });
    }
  });
  return read.filter((content) => content !== null && content !== "");
}

/** The library's own check for repeated keys takes quadratic time. */
function checkKeys(map: YAMLMap): void {
  const seen = new Set<string>();
  for (const pair of map.items) {
    const key = String(pair.key);
    // A template's `{{ name }}` is such a map, whose key is another one.
    if (isCollection(pair.key)) throw new Refusal("nestedName", { key });
    if (seen.has(key)) throw new Refusal("repeatedKey", { key });
    seen.add(key);
  }
}

/** Characters that YAML does not allow, or reads as a line end, unless they are escaped. */
const SPECIAL = /[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]/g;

export function writeYaml(content: object): string {
  const document = new Document(content, { compat: "yaml-1.1", aliasDuplicateObjects: false });

  // The library writes these characters as they are. Only double quotes can hold their escapes.
  visit(document, {
    Scalar(_, node) {
      if (String(node.value).search(SPECIAL) >= 0) node.type = "QUOTE_DOUBLE";
    },
  });
  return document
    .toString({ lineWidth: 0, blockQuote: !hasBlankValue(content) })
    .replace(SPECIAL, (it) => `\\u${it.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/** The library loses spaces when it writes a value of only white space as a block scalar. */
const hasBlankValue = (content: object): boolean =>
  Object.values(content).some((value) => typeof value === "string" && /^\s+$/.test(value));
