/** Keys and values as text, without a browser. */

import { execFileSync } from "node:child_process";
import { expect, test } from "@playwright/test";
import { durationText, MESSAGES, sizeText, translate } from "../../src/messages";
import {
  type Bytes,
  fromText,
  fromUrl,
  parse,
  show,
  showKey,
  toText,
  toUrl,
} from "../../src/model/bytes";
import { formatsOf, fromEditor, isTextFormat, toEditor } from "../../src/model/formats";
import { indent } from "../../src/model/json";
import { merge } from "../../src/model/merge";
import { below, commonParent, covers, outermost, within } from "../../src/model/spans";
import { putCommand } from "../../src/views/keys/commands";
import { awkwardBytes } from "./awkward";
import { resetPageGlobals } from "./page-globals";

const bytes = (text: string) => text as Bytes;

test("any bytes survive being shown, linked and edited", () => {
  const changes = (value: Bytes) => {
    const formats = formatsOf(value, value).filter(isTextFormat);
    const edited = formats.map((format) => fromEditor(toEditor(value, format), format, value));
    return [parse(show(value)), parse(showKey(value)), fromUrl(toUrl(value)), ...edited].some(
      (it) => it !== value,
    );
  };
  expect(awkwardBytes().filter(changes).map(show)).toEqual([]);
});

test("what cannot be seen is escaped, and other text is not", () => {
  expect(show(fromText("键 é😀\\\n\t\u202e"))).toBe("键 é😀\\\\\\n\\x09\\xe2\\x80\\xae");
  expect(show(bytes("\xed\xa0\x80\xc0"))).toBe("\\xed\\xa0\\x80\\xc0");
  expect(parse("C:\\dir\\x4")).toBe("C:\\dir\\x4");
});

test("JSON keeps its numbers, strings and line style", () => {
  expect(indent('{"a":[],"b\\"{":[1.0,{}]}')).toBe(
    '{\n  "a": [],\n  "b\\"{": [\n    1.0,\n    {}\n  ]\n}',
  );
  const edited = (original: string, text: string) =>
    toText(fromEditor(text, "json", fromText(original)));
  expect(edited(' {"a": 1} \n', '{\n  "a": 1\n}')).toBe(' {"a": 1} \n');
  expect(edited(' {"a": 1} \n', '{\n  "a": "x y"\n}')).toBe(' {"a": "x y"} \n');
  expect(edited('{"a": 1}', '{"a":1,"b":[2,3]}')).toBe('{"a": 1, "b": [2, 3]}');
  expect(edited('{ "a":1,  "b" :2,"c":3 }', '{"b":2,"c":4}')).toBe('{ "b" :2,"c":4 }');
  expect(edited('{\n\t"a": 1\n}', '{\n\t"a": 2\n}')).toBe('{\n\t"a": 2\n}');
});

test("edits are merged line by line, and a clash keeps the user's lines", () => {
  expect(merge("A\nb\nc", "a\nb\nc", "a\nb\nC")).toEqual({ text: "A\nb\nC", clashes: false });
  expect(merge("A\nb\nc", "a\nb\nc", "1\nb\nC")).toEqual({ text: "A\nb\nC", clashes: true });
  expect(merge("A\r\nb", "a\r\nb", "a\r\nB")).toEqual({ text: "A\r\nB", clashes: false });
  expect(merge("a\rb\rc", "a\rb", "a\rB")).toEqual({ text: "a\rB\rc", clashes: false });
  expect(merge("b\nc", "a\nb\nc", "a\nc")).toEqual({ text: "c", clashes: false });
  expect(merge("a\n1", "a", "a\n2")).toEqual({ text: "a\n1", clashes: true });
  expect(merge("a\n1", "a", "a\n1")).toEqual({ text: "a\n1", clashes: false });
});

test("a shell hands the bytes of a copied command to etcdctl", () => {
  resetPageGlobals();
  const values = awkwardBytes()
    .filter((it) => !it.includes("\0"))
    .slice(0, 300);
  const script = values.map((value) => putCommand("v3", bytes("k"), value)).join("\n");
  const input = `etcdctl() { printf '%s\\0' "\${!#}"; }\n${script}`;
  expect(execFileSync("bash", { input }).toString("latin1").split("\0")).toEqual([...values, ""]);
});

test("spans and folders", () => {
  const span = (from: string, until: string) => ({ from: bytes(from), until: bytes(until) });
  expect(["", "a/", "a\xff", "\xff"].map((it) => below(bytes(it)).until)).toEqual([
    "",
    "a0",
    "b",
    "",
  ]);
  expect(within(span("b", ""), [span("a", "b"), span("c", "d"), span("e", "")])).toEqual([
    span("c", "d"),
    span("e", ""),
  ]);
  expect(
    [span("a", "c"), span("a", ""), span("b", "d")].map((it) => covers([span("a", "c")], it)),
  ).toEqual([true, false, false]);
  const target = (key: string, isFolder = key.endsWith("/")) => ({ key: bytes(key), isFolder });
  const targets = [
    target("/a/test2"),
    target("/a/test/", false),
    target("/a/test/x"),
    target("/a/test/"),
  ];
  expect(outermost(targets)).toEqual([target("/a/test/"), target("/a/test2")]);
  expect(commonParent(targets)).toBe("/a/");
  expect(commonParent([target("/test/a"), target("/test2/a")])).toBe("/");
});

test("sizes and durations", () => {
  expect([0, 1023, 1536, 2 ** 31].map(sizeText)).toEqual(["0 B", "1,023 B", "1.5 KiB", "2 GiB"]);
  expect([0, 61, 600, 3661, 90_000].map(durationText)).toEqual([
    "0:00",
    "1:01",
    "10:00",
    "1:01:01",
    "1 d 01:00:00",
  ]);
});

test("both languages of a message have the same fields", () => {
  const fields = (text: string) => [...text.matchAll(/\{(\w+)/g)].map((found) => found[1]).sort();
  for (const [name, [english, chinese]] of Object.entries(MESSAGES)) {
    expect(fields(chinese), name).toEqual(fields(english));
  }
});

test("in Chinese, revoking and undoing have different words", () => {
  for (const name of ["revoke", "revokeRole", "leaseRevoked", "roleRevoked"] as const)
    expect(translate("zh", name)).not.toContain(translate("zh", "undoThis"));
});
