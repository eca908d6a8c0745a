/** Records, and the services that their keys name. */

import { readFileSync } from "node:fs";
import { expect, test } from "@playwright/test";
import { fromText } from "../../src/model/bytes";
import { Refusal } from "../../src/model/refusal";
import { REGISTRIES, servicesIn } from "../../src/model/registries";
import { digCommand, type Entry, NO_DNS, Zones } from "../../src/model/services";

/** The vectors that the crates `registry` and `zones` are tested with. */
const vectors: {
  records: { key?: string; value: string; instance?: string; problem?: string }[];
  layouts: { layout: string; value: string; instances: string[] }[];
} = JSON.parse(
  readFileSync(
    new URL("../../../crates/base/registry/tests/vectors.json", import.meta.url),
    "utf8",
  ),
);

function shown({ record }: Entry): string {
  if (record instanceof Refusal) return record.text;
  if (!record.endpoint) return "textOnly";
  return [record.endpoint, record.priority, record.weight, ...record.tags].join(" ");
}

function readRecord(value: string, key = "web/a"): string | null {
  const path = fromText(`/skydns/internal/service/${key}`);
  const entry = new Zones(NO_DNS).entry(path, fromText(value), "");
  return entry && shown(entry);
}

test("records are read as the server reads them", () => {
  for (const { key, value, instance, problem } of vectors.records)
    expect.soft(readRecord(value, key), `${key} ${value}`).toBe(instance ?? problem);

  expect(readRecord(`{"text":"${"t".repeat(32_768)}"}`)).toBe("largeRecord");
  expect(readRecord('{"host":"a","tags":["é\\n\u202e"]}')).toBe("a:0 10 100 é\\n\\xe2\\x80\\xae");
});

test("other layouts are read as etcdctl reads them", () => {
  for (const { layout, value, instances } of vectors.layouts) {
    const registry = REGISTRIES.get(layout);
    const pair = { key: fromText("k/web/a"), value: fromText(value), lease: "" };
    const found = registry && servicesIn(registry, fromText("k/"), [pair]);
    expect
      .soft(
        found?.flatMap((it) => it.entries.map(shown)),
        value,
      )
      .toEqual(instances);
  }
});

test("keys name their service and instance", () => {
  const names = ["Shop.lan.", "eu.shop.lan", "10.in-addr.arpa"];
  const zones = new Zones({ addresses: [], prefix: "/dns/", zones: names });
  for (const [key, expected] of [
    ["/dns/lan/shop/web/a", ["web.shop.lan", "a", true]],
    ["/dns/lan/shop/db/us/a", ["us.db.shop.lan", "a", true]],
    ["/dns/lan/shop/web", ["web.shop.lan", "", true]],
    ["/dns/lan/shop/eu/web", ["web.eu.shop.lan", "", true]],
    ["/dns/lan/shop/Web/a", ["Web.shop.lan", "a", false]],
    ["/dns/lan/shop/a.b/a", ["a.b.shop.lan", "a", false]],
    ["/dns/lan/shop/-x/a", ["-x.shop.lan", "a", false]],
    ["/dns/lan/shop/x;y/a", ["x;y.shop.lan", "a", false]],
    ["/dns/lan/shop2/web/a", null],
    ["/dns/arpa/in-addr/10/1/0/1", null],
  ] as const) {
    const entry = zones.entry(fromText(key), fromText("{}"), "");
    const service = entry && zones.service(entry.service);
    expect(service && [service.name, entry?.id, service.isAskable], key).toEqual(expected);
  }
});

test("dig asks an address that the user can reach", () => {
  for (const [addresses, expected] of [
    ["127.0.0.1:8053", "@127.0.0.1 -p 8053"],
    ["[::1]:53", "@::1"],
    ["0.0.0.0:8053", "@10.0.0.1 -p 8053"],
    ["127.0.0.1:8053,10.0.0.1:53", "@10.0.0.1"],
  ] as const) {
    expect(digCommand(addresses.split(","), "10.0.0.1", "a.lan")).toBe(`dig ${expected} a.lan SRV`);
  }
});

test("a service has the records at and below its name, except those of other groups", () => {
  const zones = new Zones({ addresses: [], prefix: "/dns", zones: ["lan"] });
  const groups = { "web/a": "", "web/eu": "", "web/eu/b": "", "grp/a": "one", "grp/x/b": "two" };
  const entries = Object.entries(groups).flatMap(([path, group]) => {
    const value = JSON.stringify({ host: "10.0.0.1", group });
    return zones.entry(fromText(`/dns/lan/${path}`), fromText(value), "") ?? [];
  });
  const counts = zones.services(entries).map(({ name, instances }) => `${name} ${instances}`);
  expect(counts).toEqual(["eu.web.lan 2", "grp.lan 1", "web.lan 3", "x.grp.lan 1"]);
});

test("only the records that DNS has decide the group", () => {
  const zones = new Zones({ addresses: [], prefix: "/dns", zones: ["lan"] });
  const count = (groups: Record<string, string | null>) => {
    const entries = Object.entries(groups).flatMap(([path, group]) => {
      const value = group === null ? "broken" : JSON.stringify({ host: "10.0.0.1", group });
      return zones.entry(fromText(`/dns/lan/${path}`), fromText(value), "") ?? [];
    });
    return zones.services(entries).find(({ name }) => name === "g.lan")?.instances;
  };
  expect(count({ "g/a": "x", "g/b": null, "g/eu/c": "z" })).toBe(1);
  expect(count({ "g/a": "x", "g/b": "", "g/eu/c": "z" })).toBe(2);
  expect(count({ "g/a": "x", "g/b": "y", "g/eu/c": "z" })).toBe(3);
  expect(count({ g: "x", "g/b": "y" })).toBe(1);
});
