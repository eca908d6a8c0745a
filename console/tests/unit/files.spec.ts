/** Files for import and export. */

import { expect, test } from "@playwright/test";
import { type Bytes, show, toText } from "../../src/model/bytes";
import { decodeFile } from "../../src/model/encodings";
import {
  EXPORT_FORMATS,
  formatOfFile,
  formatOfText,
  type ImportFormat,
  readFile,
  writeFile,
} from "../../src/model/files";
import { awkwardBytes } from "./awkward";

async function read(
  content: string | Buffer,
  format: ImportFormat,
): Promise<Record<string, string>> {
  const pairs = await readFile(decodeFile(Buffer.from(content)), format);
  return Object.fromEntries(pairs.map(({ key, value }) => [show(key), show(value)]));
}

for (const format of EXPORT_FORMATS) {
  test(`${format}: what is exported is imported unchanged`, async () => {
    const keys = [...new Set([...awkwardBytes(), "__proto__", "$base64", "header"])] as Bytes[];
    const pairs = keys
      .filter((key) => format !== "properties" || toText(key) !== null)
      .map((key) => ({ key, value: key }));
    const again = new Map(
      (await readFile(await writeFile(pairs, format), format)).map((it) => [it.key, it.value]),
    );
    expect(
      pairs.filter(({ key, value }) => again.get(key) !== value).map(({ key }) => show(key)),
    ).toEqual([]);
    expect(again.size).toBe(pairs.length);
  });

  test(`${format}: files are read as editors save them`, async () => {
    const text = {
      json: '{\n\t"a": {"b": "é"}\n}\n',
      yaml: "# note\na:\n  b: é\n",
      properties: "! note\na/b = é\n",
    }[format];
    const utf16 = Buffer.from(`\ufeff${text}`, "utf16le");
    for (const saved of [
      text,
      `\ufeff${text}`,
      text.replaceAll("\n", "\r\n"),
      text.replaceAll("\n", "\r"),
      utf16,
      Buffer.from(utf16).swap16(),
      utf16.subarray(2),
    ]) {
      expect(await read(saved, format)).toEqual({ "a/b": "é" });
    }
  });
}

test("files of other programs", async () => {
  const cases: [ImportFormat, string | Buffer, Record<string, string>][] = [
    [
      "json",
      '{"a":[1.10,true,null],"b/":{"c":"d"}}',
      { "a/0": "1.10", "a/1": "true", "a/2": "", "b/c": "d" },
    ],
    ["json", '{"header":{},"kvs":[{"key":"YQ==","value":"/w=="}]}', { a: "\\xff" }],
    [
      "yaml",
      "a: 010\nb: no\nc: 1.10\n---\nd: |\n  x\n",
      { a: "010", b: "no", c: "1.10", d: "x\\n" },
    ],
    ["yaml", "a: &x {p: 1}\nb: {<<: *x, q: 2}", { "a/p": "1", "b/p": "1", "b/q": "2" }],
    [
      "properties",
      "a:1\n  b   2 \nc=x\\\n   y\nd\ne\\=f=\\u952e",
      { a: "1", b: "2 ", c: "xy", d: "", "e=f": "键" },
    ],
    ["json", '{"a":[],"b":{"c":{}}}', { a: "[]", "b/c": "{}" }],
    ["json", '{"header":{"cluster_id":1,"revision":7}}', {}],
    [
      "yaml",
      "a: []\nb: {}\nc: ~\nd: null\ne: 'null'\nnull: !!str ~",
      { a: "[]", b: "{}", c: "", d: "", e: "null", null: "~" },
    ],
    ["yaml", "a: &x !!binary |\n  /w\n  A=\nb: *x", { a: "\\xff\\x00", b: "\\xff\\x00" }],
    [
      "json",
      '[{"key":"app/","flags":0,"value":""},{"key":"app/a\\\\n","flags":7,"value":"/w=="}]',
      { "app/a\\\\n": "\\xff" },
    ],
    ["json", '[{"Key":"a","Flags":0,"Value":null}]', { a: "" }],
    [
      "env",
      '# note\r\nexport A = 1 # note\r\nB=x#y=z\r\nC=\r\nD=\'$A \\n # "\' # note\r\nE="a\\tb\\"\r\n c"\r\nF= # note',
      { A: "1", B: "x#y=z", C: "", D: '$A \\\\n # "', E: 'a\\x09b"\\n c', F: "" },
    ],
  ];
  for (const [format, content, expected] of cases)
    expect(await read(content, format)).toEqual(expected);
});

test("a file that could be misread is refused", async () => {
  const cases: [ImportFormat, string | Buffer, string][] = [
    ["json", "[1]", "noObject"],
    ["json", '{"a":1,}', "badJson"],
    ["json", '{"a/b":1,"a":{"b":2}}', "repeatedKey"],
    ["json", '{"a":1,"a":2}', "repeatedKey"],
    ["json", '{"a":{"$base64":"*"}}', "badBase64"],
    ["json", Buffer.from('{"a":"\xe9"}', "latin1"), "unknownEncoding"],
    ["properties", Buffer.from("613dd6d0cec4", "hex"), "unknownEncoding"],
    ["properties", Buffer.from("fffe0000610000003d000000", "hex"), "unknownEncoding"],
    ["properties", "[db]\nport=1", "iniSection"],
    ["json", '{"a":"\\ud800"}', "halfCharacter"],
    ["json", '[{"key":"a","value":"text"}]', "noObject"],
    ["yaml", "a: !vault x", "unknownTag"],
    ["yaml", "a: {{ name }}", "nestedName"],
    ["yaml", "a: &x [*x]", "tooDeep"],
    ["yaml", "a: *x", "badYaml"],
    ["yaml", "a: !!binary '*'", "badBase64"],
    ["env", "A=1\nB", "badEnvLine"],
    ["env", 'A="1\nB=2', "badEnvQuote"],
    ["env", "A='1'2", "badEnvQuote"],
    ["yaml", "a: 1\na: 2", "repeatedKey"],
    ["yaml", "a:\n\tb: 1", "badYaml"],
    ["yaml", "a=1", "noObject"],
    ["properties", "a=1\na=2", "repeatedKey"],
    ["properties", "a=C:\\users", "badEscape"],
  ];
  for (const [format, content, reason] of cases)
    await expect(read(content, format), String(content)).rejects.toThrow(reason);
  await expect(
    writeFile([{ key: "a" as Bytes, value: "\xff" as Bytes }], "properties"),
  ).rejects.toThrow("binaryInProperties");
});

test("the format follows from the name, or else from the first line", () => {
  const names = ["a.YML", ".env", ".env.local", "prod.env", "env.json", "a.txt"];
  expect(names.map(formatOfFile)).toEqual(["yaml", "env", "env", "env", "json", undefined]);
  const texts = [" [", "# a=1\na: b=c", "a.b=http://c", "\nDB_URL=c"];
  expect(texts.map(formatOfText)).toEqual(["json", "yaml", "properties", "env"]);
});
