/** Files for import and export. */

import { readFileSync } from "node:fs";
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

  test(`${format}: an export that is cut off at a line end is refused`, async () => {
    const pairs = (["a", "b"] as Bytes[]).map((key) => ({ key, value: key }));
    const lines = (await writeFile(pairs, format)).trimEnd().split("\n");
    for (let count = 1; count < lines.length; count++)
      await expect(read(lines.slice(0, count).join("\n"), format)).rejects.toThrow();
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
    ]) {
      expect(await read(saved, format)).toEqual({ "a/b": "é" });
    }
    await expect(read(utf16.subarray(2), format)).rejects.toThrow("unknownEncoding");
  });
}

/** The vectors that `etcdctl apply` is tested with. */
const vectors: {
  accepted: { format: ImportFormat; text: string; keys: Record<string, string> }[];
  refused: { format: ImportFormat; text: string; problem: string }[];
} = JSON.parse(
  readFileSync(
    new URL("../../../crates/tools/keyfile/tests/vectors.json", import.meta.url),
    "utf8",
  ),
);

test("JSON and YAML are read as etcdctl reads them", async () => {
  for (const { format, text, keys } of vectors.accepted)
    expect(await read(text, format), text).toEqual(keys);
  for (const { format, text, problem } of vectors.refused)
    await expect(read(text, format), text).rejects.toThrow(problem);
});

test("files of other programs", async () => {
  const cases: [ImportFormat, string | Buffer, Record<string, string>][] = [
    [
      "json",
      '{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="},{"key":"Yg==","value":"MQ==","lease":7}]}',
      { a: "1" },
    ],
    [
      "properties",
      "a:1\n  b   2 \nc=x\\\n   y\nd\ne\\=f=\\u952e",
      { a: "1", b: "2 ", c: "xy", d: "", "e=f": "键" },
    ],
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
    ["json", Buffer.from('{"a":"\xe9"}', "latin1"), "unknownEncoding"],
    ["properties", Buffer.from("613dd6d0cec4", "hex"), "unknownEncoding"],
    ["properties", Buffer.from("fffe0000610000003d000000", "hex"), "unknownEncoding"],
    ["properties", "[db]\nport=1", "iniSection"],
    ["env", "A=ENC[AES256_GCM,data:eA==]\nsops_mac=ENC[AES256_GCM,data:eA==]", "encrypted"],
    ["env", "A=1\nB", "badEnvLine"],
    ["env", 'A="1\nB=2', "badEnvQuote"],
    ["env", "A='1'2", "badEnvQuote"],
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
