/** Commands of `etcdctl` for a shell such as bash or zsh. */

import { type Bytes, hex, show, toBase64, toText } from "../../model/bytes";
import type { Target } from "../../model/spans";
import { etcdctl } from "../../server/etcdctl";
import type { StoreName } from "../../server/session";

/** Returns the command that prints a key or all keys of a folder. */
export function getCommand(store: StoreName, { key, isFolder }: Target): string {
  if (store === "v2") return command(store, isFolder ? "ls --recursive" : "get", key);
  return command(store, isFolder ? "get --prefix" : "get", key);
}

/** Returns the command that writes a value. */
export function putCommand(store: StoreName, key: Bytes, value: Bytes): string {
  const verb = store === "v2" ? "set" : "put";
  if (!value.includes("\0")) return command(store, verb, key, value);
  return `echo ${toBase64(value)} | base64 -d | ${command(store, verb, key)}`;
}

/** No argument of a program can hold a zero byte. */
export const fitsCommand = (key: Bytes): boolean => !key.includes("\0");

function command(store: StoreName, verb: string, ...words: Bytes[]): string {
  const endOfFlags = words.some((word) => word.startsWith("-")) ? ["--"] : [];
  return [etcdctl(store), verb, ...endOfFlags, ...words.map(quoted)].join(" ");
}

function quoted(word: Bytes): string {
  if (/^[\w/.:@,+-]+$/.test(word)) return word;
  const text = toText(word);
  const isVisible = text !== null && show(word) === text.replaceAll("\\", "\\\\");
  if (isVisible) return `'${text.replaceAll("'", "'\\''")}'`;
  return `$'${word.replace(/[^ -~]|['\\!]/g, (byte) => (byte === "\n" ? "\\n" : `\\x${hex(byte)}`))}'`;
}
