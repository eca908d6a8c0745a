/** Records, and the services that their keys name. */

import { expect, test } from "@playwright/test";
import { fromText } from "../../src/model/bytes";
import { Refusal } from "../../src/model/refusal";
import { digCommand, readRecord, Zones } from "../../src/model/services";

test("records are read as the server reads them", () => {
  for (const [value = "", expected, path = "lan/web/a"] of [
    ['{"host":"a","port":80}', "a:80 10 100"],
    ['{"Host":"fd00::1","WEIGHT":5,"priority":0,"x":[{"port":""}]} ', "[fd00::1]:0 10 5"],
    ['{"host":"a","host":"b","host":null}', "b:0 10 100"],
    ['{"host":"a","tags":["x,}","é\\n\u202e"]}', "a:0 10 100 x,} é\\n\\xe2\\x80\\xae"],
    ['{"host":"a","tags":["x",7]}', "a:0 10 100"],
    ['{"text":"t"}', " 0 0"],
    ["{}", "noHost"],
    ...["10.0.0.1:80", "10.0.0.256", "http://a", "a..b", "::g"].map((host) => [
      `{"host":"${host}"}`,
      "badHost",
    ]),
    ['{"host":"a","port":65536}', "outOfRange"],
    ['{"host":"a","weight":-1}', "outOfRange"],
    [`{"text":"${"t".repeat(32_768)}"}`, "largeRecord"],
    ['{"host":"10.0.0.1"}', "badInstanceKey", `lan/web/${"a".repeat(64)}`],
    ['{"host":"10.0.0.1","targetstrip":1}', "10.0.0.1:0 10 100", `lan/web/${"a".repeat(64)}`],
    ['{"host":1}', "needsText"],
    ['{"port":"80","port":80}', "needsInteger"],
    ['{"port":80.0}', "needsInteger"],
    ['{"port":9223372036854775808}', "needsInteger"],
    ['{"ttl":-1}', "needsSeconds"],
    ['{"mail":1}', "needsBoolean"],
    ...["", "oops", "null", "[]", "{} x", "\ufeff{}"].map((value) => [value, "notAnObject"]),
  ]) {
    const it = readRecord(path, fromText(value));
    const found =
      it instanceof Refusal ? it.text : [it.endpoint, it.priority, it.weight, ...it.tags].join(" ");
    expect(found, value).toBe(expected);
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
