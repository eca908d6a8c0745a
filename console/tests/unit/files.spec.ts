/** Files for import and export. */

import { expect, test } from "@playwright/test";
import { type Bytes, show, toText } from "../../src/model/bytes";
import {
  decodeFile,
  FILE_FORMATS,
  type FileFormat,
  readFile,
  writeFile,
} from "../../src/model/files";
import { awkwardBytes } from "./awkward";

async function read(content: string | Buffer, format: FileFormat): Promise<Record<string, string>> {
  const pairs = await readFile(decodeFile(Buffer.from(content), format), format);
  return Object.fromEntries(pairs.map(({ key, value }) => [show(key), show(value)]));
}

for (const format of FILE_FORMATS) {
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
  const cases: [FileFormat, string | Buffer, Record<string, string>][] = [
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
    ["properties", Buffer.from("a=\xe9", "latin1"), { a: "é" }],
  ];
  for (const [format, content, expected] of cases)
    expect(await read(content, format)).toEqual(expected);
});

test("a file that could be misread is refused", async () => {
  const cases: [FileFormat, string | Buffer, string][] = [
    ["json", "[1]", "noObject"],
    ["json", '{"a":1,}', "badJson"],
    ["json", '{"a/b":1,"a":{"b":2}}', "repeatedKey"],
    ["json", '{"a":1,"a":2}', "repeatedKey"],
    ["json", '{"a":{"$base64":"*"}}', "badBase64"],
    ["json", Buffer.from('{"a":"\xe9"}', "latin1"), "badEncoding"],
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
