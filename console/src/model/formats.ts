/** The ways to show a value. Each one gives back the same bytes for an unchanged text. */

import { type Bytes, fromText, hex, toBase64, toText } from "./bytes";
import { checkJson, indent, isJson, spaceLike } from "./json";
import { Refusal } from "./refusal";

export type TextFormat = "text" | "json" | "yaml" | "hex";
export type Format = TextFormat | "image" | "kubernetes";

const IMAGES: [RegExp, string][] = [
  [/^\x89PNG/, "png"],
  [/^\xff\xd8\xff/, "jpeg"],
  [/^GIF8[79]a/, "gif"],
  [/^RIFF.{4}WEBP/s, "webp"],
  [/^\s*(<\?xml[^>]*>\s*)?<svg[\s>]/, "svg+xml"],
];

export const isTextFormat = (format: Format): format is TextFormat =>
  format !== "image" && format !== "kubernetes";

const imageType = (value: Bytes) => IMAGES.find(([start]) => start.test(value))?.[1];

/** Scripts in an SVG do not run in an image, and a `data:` URL has no origin if it is opened. */
export const imageUrl = (value: Bytes): string =>
  `data:image/${imageType(value)};base64,${toBase64(value)}`;

/** Returns the formats in which a value can be shown, the best one first. */
export function formatsOf(key: Bytes, value: Bytes): [Format, ...Format[]] {
  const text = toText(value);
  const isObject = text !== null && isJson(text);
  const best: Format[] = [];
  if (/^(k8s[\0:]|\xd9\xd9\xf7)/.test(value) || (isObject && key.startsWith("/registry/"))) {
    best.push("kubernetes");
  }
  if (imageType(value)) best.push("image");
  if (text === null || text.includes("\0")) best.push("hex");
  else if (isObject) best.push("json");
  else if (/\.ya?ml$/.test(key) || /^---\r?\n/.test(text)) best.push("yaml");
  const others: Format[] = text === null ? [] : ["text", "json", "yaml", "hex"];
  return [...new Set([...best, ...others])] as [Format, ...Format[]];
}

/** JSON on one line is edited with indentation, and stored on one line with its blanks again. */
const isOneLineJson = (text: string): boolean => !/[\r\n]/.test(text.trim()) && isJson(text);

export function toEditor(value: Bytes, format: TextFormat): string {
  if (format === "hex") {
    const line = (row: string) =>
      `${[...row].map(hex).join(" ").padEnd(47)}  # ${row.replace(/[^ -~]/g, ".")}`;
    return (value.match(/.{1,16}/gs) ?? []).map(line).join("\n");
  }
  const text = toText(value) ?? "";
  return format === "json" && isOneLineJson(text) ? indent(text) : text;
}

/** Returns the bytes for an edited text. `original` is the value that the text was made from. */
export function fromEditor(text: string, format: TextFormat, original: Bytes): Bytes {
  if (format === "hex") return fromHex(text);
  const before = toText(original) ?? "";
  if (format !== "json" || !isOneLineJson(before) || !isJson(text)) return fromText(text);
  return fromText(spaceLike(before, text));
}

/** Throws a refusal if a text is not what its format promises. */
export async function check(text: string, format: TextFormat): Promise<void> {
  if (format === "json") checkJson(text);
  if (format === "yaml") (await import("./yaml")).checkYaml(text);
}

function fromHex(text: string): Bytes {
  const line = (row: string, at: number) => {
    const digits = row.replace(/#.*|\s/g, "");
    if (digits.length % 2 || /[^0-9a-f]/i.test(digits))
      throw new Refusal("badHex", { line: at + 1 });
    return digits.replace(/../g, (code) => String.fromCharCode(Number.parseInt(code, 16)));
  };
  return text.split("\n").map(line).join("") as Bytes;
}
