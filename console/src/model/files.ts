/** Keys and values as files, for import and export. Keys are written as the console shows them. */

import { type Bytes, fromBase64, fromText, parse, show, toBase64, toText } from "./bytes";
import { checkComplete, markComplete } from "./completeness";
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
/** The flags with which Consul marks its locks and semaphores. */
const CONSUL_LOCKS = ["3304740253564472344", "16210313421097356768"].map(Number);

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
    return markComplete(writeProperties(pairs.map(line)));
  }
  const content = Object.fromEntries(
    pairs.map(({ key, value }) => [show(key), toText(value) ?? { [BASE64]: toBase64(value) }]),
  );
  // JSON shows by its closing brace that it is complete, and so does YAML without keys.
  if (format === "yaml" && pairs.length > 0)
    return markComplete((await import("./yaml")).writeYaml(content));
  return `${JSON.stringify(content, null, 2)}\n`;
}

/**
 * Reads a file. Nested objects and lists become folders. The output of `etcdctl get -w json` and
 * of `consul kv export` is understood.
 */
export async function readFile(content: string, format: ImportFormat): Promise<Pair[]> {
  const text = content.replace(/^\ufeff/, "");
  checkComplete(text);

  const pairs = new Map<Bytes, Bytes>();
  const count = limiter();
  const add: Add = (key, value) => {
    if (pairs.has(key)) throw new Refusal("repeatedKey", { key: show(key) });
    count({ key, value });
    pairs.set(key, value);
  };
  if (format === "properties" || format === "env") {
    for (const [name, value] of (format === "env" ? readEnv : readProperties)(text)) {
      if (name === "sops_mac" && isCiphertext(value)) throw new Refusal("encrypted");
      flatten(name, value, add);
    }
  } else if (format === "json") {
    addDocument(readJson(text), add);
  } else {
    // Several documents are usually alternatives, such as Spring's profiles.
    const documents = (await import("./yaml")).readYaml(text);
    if (documents.length > 1) throw new Refusal("severalDocuments");
    if (documents.length === 1) addDocument(documents[0], add);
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
  } else if (isV2Listing(content)) {
    throw new Refusal("v2Listing");
  } else {
    refuseEncrypted(content);
    for (const [name, inner] of Object.entries(content)) flatten(name, inner, add);
  }
}

/** Whether this is a response of the v2 API, or a directory from one. */
function isV2Listing(content: Record<string, unknown>): boolean {
  const hasIndex = (node: unknown) => isObject(node) && "modifiedIndex" in node;
  const isNode = (node: unknown) => {
    if (!isObject(node)) return false;
    const isDir = String(node.dir) === "true";
    if (Array.isArray(node.nodes)) return isDir || node.nodes.some(hasIndex);
    return "key" in node && (isDir || hasIndex(node));
  };
  return isNode(content) || isNode(content.node);
}

/** The values in a file of SOPS are ciphertext, which would replace the passwords. */
function refuseEncrypted({ sops }: Record<string, unknown>): void {
  if (isObject(sops) && isCiphertext(sops.mac)) throw new Refusal("encrypted");
}

const isCiphertext = (value: unknown): boolean =>
  typeof value === "string" && value.startsWith("ENC[");

/** Whether this is what etcdctl prints if it has found no key. */
const isEmptyRange = ({ header, count, more, ...rest }: Record<string, unknown>): boolean =>
  isObject(header) && "cluster_id" in header && Object.keys(rest).length === 0;

/** Adds the output of `etcdctl get -w json`, unless keys or values are missing from it. */
function addListing({ kvs, more, count }: Record<string, unknown>, add: Add): void {
  const pairs = Array.isArray(kvs) ? kvs : [];
  if (String(more) === "true" || Number(count) > pairs.length) throw new Refusal("cutOff");
  if (pairs.length > 0 && pairs.every((pair) => pair?.value === undefined))
    throw new Refusal("noValues");

  // Without its lease, a lock or a registration would stay for ever.
  for (const pair of pairs.filter((pair) => !Number(pair?.lease)))
    add(decode(pair?.key, "kvs"), decode(pair?.value, "kvs"));
}

/** Consul's command writes the names in lower case, its HTTP API with capitals. */
function addConsulEntry(entry: unknown, add: Add): void {
  if (!isObject(entry)) throw new Refusal("noObject");
  if ("modifiedIndex" in entry) throw new Refusal("v2Listing");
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
  const hasSession = Boolean(entry.session ?? entry.Session);
  const isLock = hasSession || CONSUL_LOCKS.includes(Number(entry.flags ?? entry.Flags));
  if (!isFolder && !isLock) add(fromText(name), value);
}

/** Adds the keys that `content` stands for. Returns whether there were any. */
function flatten(name: string, content: unknown, add: Add, depth = 0): boolean {
  if (depth > DEPTH_MAX) throw new Refusal("tooDeep", { levels: DEPTH_MAX });
  if (!isObject(content)) {
    const text = String(content ?? "");
    if (/\p{Surrogate}/u.test(`${name} ${text}`)) throw new Refusal("halfCharacter", { key: name });
    add(parse(name), fromText(text));
    return true;
  }

  refuseEncrypted(content);
  const children = Object.entries(content);
  if (children.length === 1 && children[0]?.[0] === BASE64) {
    add(parse(name), decode(children[0][1], name));
    return true;
  }

  const folder = name.endsWith(separator.value) ? name : name + separator.value;
  const added = children.map(([child, inner]) => flatten(folder + child, inner, add, depth + 1));
  if (added.includes(true)) return true;

  // An empty list has no items, but an empty map can switch something on, as Traefik's `tls` does.
  if (Array.isArray(content)) return false;
  return flatten(name, "", add, depth);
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
