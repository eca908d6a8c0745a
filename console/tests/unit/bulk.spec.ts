/** The names that keys get in a move or an import, and the moments of a revert. */

import { expect, test } from "@playwright/test";
import type { Bytes } from "../../src/model/bytes";
import { parseMoment } from "../../src/model/moments";
import { importedNames, renamer } from "../../src/model/places";
import { below, covers, only, type Span, without, withoutKeys } from "../../src/model/spans";

test("a move cuts no name apart", () => {
  const cases: [string, boolean, string, boolean, string, string][] = [
    ["/a/k", false, "/b", false, "/a/k", "/b"],
    ["/a/k", false, "/b/", false, "/a/k", "/b/k"],
    ["/a/d/", true, "/b", false, "/a/d/k", "/b/k"],
    ["/a/d/", true, "/b", true, "/a/d/k", "/b/d/k"],
    ["/a/test", true, "/b", false, "/a/testing", "/b/testing"],
    ["te", true, "b/", false, "test", "b/test"],
  ];
  for (const [target, isFolder, to, nests, key, expected] of cases) {
    const rename = renamer([{ key: target as Bytes, isFolder }], to as Bytes, nests);
    expect(rename(key as Bytes)).toBe(expected);
  }
});

test("an import names its keys as etcdctl apply does", () => {
  const cases: [names: string[], folder: string, cut: string, expected: string[] | string][] = [
    [["/f/", "/f//a", "/f/f/b"], "/f/", "", ["/f/", "/f//a", "/f/f/b"]],
    [["/f/a", "/f/b/c"], "/f", "", ["/f/a", "/f/b/c"]],
    [["/f/a", "b"], "", "", ["/f/a", "b"]],
    [["/f/a", "b"], "/", "", ["/f/a", "/b"]],
    [["config/a"], "/config/", "", ["/config/config/a"]],
    [["port"], "db.", "", ["db.port"]],
    [["/prod/db/a"], "/staging/", "/prod", ["/staging/db/a"]],
    [["prod/db/a"], "staging/", "prod/", ["staging/db/a"]],
    [["/prod/db/a"], "/old/", "/", ["/old/prod/db/a"]],
    [["/w/prod-eu/host"], "/w/prod", "", "outsideOfFolder"],
    [["/prod/db/a"], "/staging/", "", "outsideOfFolder"],
    [["/prod/a", "/prod2/a"], "/staging/", "/prod", "lacksCutPrefix"],
    [["f/a"], "f/", "", "fullOrRelative"],
  ];
  for (const [names, folder, cut, expected] of cases) {
    const keys = () => importedNames(names as Bytes[], folder as Bytes, cut as Bytes);
    if (typeof expected === "string") expect(keys, names.join()).toThrow(expected);
    else expect(keys()).toEqual(expected);
  }
});

test("a difference of spans has exactly the keys that only the first have", () => {
  const bounds = ["", "a", "b", "c"] as Bytes[];
  const all = bounds.flatMap((from) => bounds.map((until) => ({ from, until })));
  const spans = all.filter(({ from, until }) => !until || from < until);
  const has = (some: Span[], key: string) => some.some((it) => covers([it], only(key as Bytes)));
  for (const one of spans)
    for (const two of spans)
      for (const three of spans) {
        for (const key of ["0", "a", "b", "c", "d"]) {
          if (
            has(without([one, two], [three]), key) !== (has([one, two], key) && !has([three], key))
          )
            throw new Error(JSON.stringify({ one, two, three, key }));
        }
      }
});

test("moments are read as people type them", () => {
  const zone = process.env.TZ;
  process.env.TZ = "Europe/Berlin";
  try {
    const read = (text: string) => parseMoment(text, Date.parse("2026-12-24T18:00Z"));
    const times = {
      "2026-12-24T17:50Z": [
        "10 minutes ago",
        "06:50+13:00",
        "today 06:50+13:00",
        "10m",
        " 10 分钟前",
        "600 s",
        "18:50",
        "6:50 PM",
        "today 18:50",
        "2026/12/24 18：50",
        "2026-12-24T19:50:00.0+02:00",
      ],
      "2026-12-24T17:50:00.999Z": ["18:50:00", "Dec 24, 2026, 18:50:00", "2026年12月24日 18:50:00"],
      "2026-12-24T16:30Z": ["1h30m", "1.5 hours ago", "2026-12-24 16:30 UTC"],
      "2026-12-23T18:30Z": ["19:30", "yesterday 19:30", "昨天19:30", "2026年12月23日 19:30"],
      "2026-12-23T18:00Z": ["a day ago", "1d"],
      "2026-06-30T22:00Z": ["2026-07-01"],
    };
    for (const [time, texts] of Object.entries(times))
      for (const text of texts) expect(read(text), text).toEqual({ ms: Date.parse(time) });
    expect(["1234", "revision 1,234"].map(read)).toEqual([{ revision: 1234 }, { revision: 1234 }]);
    const refused = {
      badMoment: ["", "0", "ago", "2 months ago", "01/02/2026", "2026-02-30", "25:00"],
      futureMoment: ["today 23:00"],
      ambiguousMoment: ["2026-10-25 02:30", "2026-03-29 02:30"],
    };
    for (const [reason, texts] of Object.entries(refused))
      for (const text of texts) expect(() => read(text), text).toThrow(reason);
  } finally {
    if (zone === undefined) delete process.env.TZ;
    else process.env.TZ = zone;
  }
});

test("no part of a split span ends at the zero byte, which means all keys", () => {
  expect(withoutKeys(below("" as Bytes), ["b", "\0", "b\0"] as Bytes[])).toEqual([
    { from: "\0\0", until: "b" },
    { from: "b\0\0", until: "" },
  ]);
});
