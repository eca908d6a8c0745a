/** Keys and values as files, for import and export. Keys are written as the console shows them. */

import {
  type Bytes,
  fromArray,
  fromBase64,
  fromText,
  parse,
  show,
  toBase64,
  toText,
} from "./bytes";
import { readJson } from "./json";
import { readProperties, writeProperties } from "./properties";
import { Refusal } from "./refusal";

export const FILE_FORMATS = ["json", "yaml", "properties"] as const;
export type FileFormat = (typeof FILE_FORMATS)[number];

export interface Pair {
  key: Bytes;
  value: Bytes;
}

/** An object with only this field stands for a value that is no UTF-8. */
const BASE64 = "$base64";

export function formatOfFile(name: string): FileFormat | undefined {
  const ending = name.toLowerCase().split(".").at(-1);
  return FILE_FORMATS.find((format) => format === (ending === "yml" ? "yaml" : ending));
}

export async function writeFile(pairs: Pair[], format: FileFormat): Promise<string> {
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

/** Decodes a file as editors save it: in UTF-8 or UTF-16, with or without a byte order mark. */
export function decodeFile(content: Uint8Array, format: FileFormat): string {
  const start = fromArray(content.subarray(0, 2));
  const isLittle = start === "\xff\xfe" || start[1] === "\0";
  const isBig = start === "\xfe\xff" || start[0] === "\0";
  try {
    const encoding = isLittle ? "utf-16le" : isBig ? "utf-16be" : "utf-8";
    return new TextDecoder(encoding, { fatal: true }).decode(content);
  } catch {
    // Latin-1 is the traditional encoding of this one format.
    if (format === "properties") return new TextDecoder("latin1").decode(content);
    throw new Refusal("badEncoding");
  }
}

/** Reads a file. Nested objects and lists become folders; `etcdctl get -w json` is understood. */
export async function readFile(text: string, format: FileFormat): Promise<Pair[]> {
  const pairs = new Map<Bytes, Bytes>();
  const add = (key: Bytes, value: Bytes) => {
    if (pairs.has(key)) throw new Refusal("repeatedKey", { key: show(key) });
    pairs.set(key, value);
  };
  if (format === "properties") {
    for (const [key, value] of readProperties(text)) add(parse(key), fromText(value));
  } else {
    const documents =
      format === "json" ? [readJson(text)] : (await import("./yaml")).readYaml(text);
    for (const content of documents) {
      if (!isObject(content) || Array.isArray(content)) throw new Refusal("noObject");
      if (isObject(content.header) && Array.isArray(content.kvs)) {
        for (const pair of content.kvs) add(decode(pair?.key, "kvs"), decode(pair?.value, "kvs"));
      } else {
        for (const [name, inner] of Object.entries(content)) flatten(name, inner, add);
      }
    }
  }
  return [...pairs].map(([key, value]) => ({ key, value }));
}

function flatten(name: string, content: unknown, add: (key: Bytes, value: Bytes) => void): void {
  if (!isObject(content)) {
    add(parse(name), fromText(String(content ?? "")));
  } else if (Object.keys(content).join() === BASE64) {
    add(parse(name), decode(content[BASE64], name));
  } else {
    const folder = name.endsWith("/") ? name : `${name}/`;
    for (const [child, inner] of Object.entries(content)) flatten(folder + child, inner, add);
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
