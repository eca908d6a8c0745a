/** Keys and values as files, for import and export. Keys are written as the console shows them. */

import { type Bytes, fromBase64, fromText, parse, show, toBase64, toText } from "./bytes";
import { readEnv } from "./env";
import { readJson } from "./json";
import { limiter } from "./limits";
import { readProperties, writeProperties } from "./properties";
import { Refusal } from "./refusal";
import { separator } from "./separator";

export const EXPORT_FORMATS = ["json", "yaml", "properties"] as const;
export const IMPORT_FORMATS = [...EXPORT_FORMATS, "env"] as const;
export type ExportFormat = (typeof EXPORT_FORMATS)[number];
export type ImportFormat = (typeof IMPORT_FORMATS)[number];

export interface Pair {
  key: Bytes;
  value: Bytes;
}

/** An object with only this field stands for a value that is no UTF-8. */
const BASE64 = "$base64";
/** Also ends a YAML alias that holds itself. */
const DEPTH_MAX = 100;

/** Returns the format that the name of a file states, if it does. */
export function formatOfFile(name: string): ImportFormat | undefined {
  const parts = name
    .toLowerCase()
    .replace(/\.yml$/, ".yaml")
    .split(".");
  const stated = IMPORT_FORMATS.find((format) => format === parts.at(-1));
  return stated ?? (parts.includes("env") ? "env" : undefined);
}

/** Returns the format that the first line of a text looks like. */
export function formatOfText(text: string): ImportFormat {
  const line = /^[ \t]*([^\s#!].{0,400})/m.exec(text)?.[1] ?? "{";
  if (/^[{[]/.test(line)) return "json";
  if (/^(export |[A-Z][A-Z\d_]*=)/.test(line)) return "env";
  return /^[^:]*=/.test(line) ? "properties" : "yaml";
}

/** Writes keys with their full names. */
export async function writeFile(pairs: Pair[], format: ExportFormat): Promise<string> {
  if (format === "properties") {
    const line = ({ key, value }: Pair): [string, string] => {
      const text = toText(value);
      if (text === null) throw new Refusal("binaryInProperties", { key: show(key) });
      return [show(key), text];
    };
    return writeProperties(pairs.map(line));
  }
  const content = Object.fromEntries(
    pairs.map(({ key, value }) => [show(key), toText(value) ?? { [BASE64]: toBase64(value) }]),
  );
  if (format === "yaml") return (await import("./yaml")).writeYaml(content);
  return `${JSON.stringify(content, null, 2)}\n`;
}

/**
 * Reads a file. Nested objects and lists become folders. The output of `etcdctl get -w json` and
 * of `consul kv export` is understood.
 */
export async function readFile(content: string, format: ImportFormat): Promise<Pair[]> {
  const text = content.replace(/^\ufeff/, "");
  const pairs = new Map<Bytes, Bytes>();
  const count = limiter();
  const add: Add = (key, value) => {
    if (pairs.has(key)) throw new Refusal("repeatedKey", { key: show(key) });
    count({ key, value });
    pairs.set(key, value);
  };
  if (format === "properties" || format === "env") {
    for (const [name, value] of (format === "env" ? readEnv : readProperties)(text))
      flatten(name, value, add);
  } else if (format === "json") {
    addDocument(readJson(text), add);
  } else {
    for (const document of (await import("./yaml")).readYaml(text)) addDocument(document, add);
  }
  return [...pairs].map(([key, value]) => ({ key, value }));
}

type Add = (key: Bytes, value: Bytes) => void;

function addDocument(content: unknown, add: Add): void {
  if (!isObject(content)) throw new Refusal("noObject");
  if (Array.isArray(content)) {
    for (const entry of content) addConsulEntry(entry, add);
  } else if (isObject(content.header) && (Array.isArray(content.kvs) || isEmptyRange(content))) {
    addListing(content, add);
  } else {
    for (const [name, inner] of Object.entries(content)) flatten(name, inner, add);
  }
}

/** Whether this is what etcdctl prints if it has found no key. */
const isEmptyRange = ({ header, count, more, ...rest }: Record<string, unknown>): boolean =>
  isObject(header) && "cluster_id" in header && Object.keys(rest).length === 0;

/** Adds the output of `etcdctl get -w json`, unless keys or values are missing from it. */
function addListing({ kvs, more, count }: Record<string, unknown>, add: Add): void {
  const pairs = Array.isArray(kvs) ? kvs : [];
  if (String(more) === "true" || Number(count) > pairs.length) throw new Refusal("cutOff");
  if (pairs.length > 0 && pairs.every((pair) => pair?.value === undefined))
    throw new Refusal("noValues");

  for (const pair of pairs) add(decode(pair?.key, "kvs"), decode(pair?.value, "kvs"));
}

/** Consul's command writes the names in lower case, its HTTP API with capitals. */
function addConsulEntry(entry: unknown, add: Add): void {
  if (!isObject(entry)) throw new Refusal("noObject");
  const name = entry.key ?? entry.Key;
  if (typeof name !== "string") throw new Refusal("noObject");
  const encoded = entry.value ?? entry.Value;
  const value = decode(encoded, name);

  // Without flags, the list could be anybody's, and texts such as `/var/log` are valid Base64.
  if (!("flags" in entry || "Flags" in entry)) {
    if (!("value" in entry || "Value" in entry)) throw new Refusal("noObject");
    if (!String(encoded).endsWith("=") && toText(value) === null)
      throw new Refusal("doubtfulBase64", { key: name });
  }

  const isFolder = name.endsWith("/") && value === "";
  if (!isFolder) add(fromText(name), value);
}

function flatten(name: string, content: unknown, add: Add, depth = 0): void {
  if (depth > DEPTH_MAX) throw new Refusal("tooDeep", { levels: DEPTH_MAX });
  const children = isObject(content) ? Object.entries(content) : [];
  if (children.length === 0) {
    const text = isObject(content) ? JSON.stringify(content) : String(content ?? "");
    if (/\p{Surrogate}/u.test(`${name} ${text}`)) throw new Refusal("halfCharacter", { key: name });
    add(parse(name), fromText(text));
  } else if (children.length === 1 && children[0]?.[0] === BASE64) {
    add(parse(name), decode(children[0][1], name));
  } else {
    const folder = name.endsWith(separator.value) ? name : name + separator.value;
    for (const [child, inner] of children) flatten(folder + child, inner, add, depth + 1);
  }
}

function decode(base64: unknown, key: string): Bytes {
  try {
    return fromBase64(String(base64 ?? ""));
  } catch {
    throw new Refusal("badBase64", { key });
  }
}

const isObject = (it: unknown): it is Record<string, unknown> =>
  typeof it === "object" && it !== null;
