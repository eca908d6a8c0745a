/** Turns the bytes of a file into text. */

import { Refusal } from "./refusal";

/** The encodings that a user can choose, by the labels of `TextDecoder`, with their usual names. */
export const ENCODINGS = {
  "utf-8": "UTF-8",
  "utf-16le": "UTF-16 LE",
  "utf-16be": "UTF-16 BE",
  gb18030: "GBK, GB 18030 (简体中文)",
  big5: "Big5 (繁體中文)",
  shift_jis: "Shift JIS (日本語)",
  "euc-jp": "EUC-JP (日本語)",
  "euc-kr": "EUC-KR (한국어)",
  "windows-1252": "Latin-1, Windows-1252",
  "iso-8859-15": "Latin-9",
  "iso-8859-2": "Latin-2",
  "windows-1250": "Windows-1250",
  "windows-1251": "Windows-1251 (Кириллица)",
  "koi8-r": "KOI8-R (Кириллица)",
  macintosh: "Mac OS Roman",
} as const;
export type Encoding = keyof typeof ENCODINGS;

/** `TextDecoder` drops a byte order mark, but does not choose the encoding by it. */
const MARKS: Record<string, Encoding> = { "255,254": "utf-16le", "254,255": "utf-16be" };

/**
 * Decodes a file. Unless an encoding is chosen, it is UTF-8, or UTF-16 if its byte order mark says
 * so. Most bytes are valid in several encodings, so a guess would store garbled text.
 */
export function decodeFile(content: Uint8Array, chosen?: Encoding): string {
  const marked = MARKS[content.subarray(0, 2).join()];
  const text = decode(content, chosen ?? marked ?? "utf-8");
  // No format has zeros. They show that UTF-32 was taken for UTF-16, or that for single bytes.
  if (text !== null && !text.includes("\0")) return text;
  throw chosen
    ? new Refusal("wrongEncoding", { encoding: ENCODINGS[chosen] })
    : new Refusal("unknownEncoding");
}

function decode(content: Uint8Array, encoding: Encoding): string | null {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(content);
  } catch {
    return null;
  }
}
