/** The view Services. */

import { Resolver } from "node:dns/promises";
import { expect } from "@playwright/test";
import { base64, freePorts, ownAddress } from "../harness/cluster";
import { below, test } from "../harness/fixtures";

const ZONE = "/skydns/internal/service/";

const record = (host: string, more = {}) => JSON.stringify({ host, port: 80, ...more });

test("a user sees the instances that it may read come and go", async ({ ui, cluster, home }) => {
  const team = home.slice(1, -1);
  const folder = `${ZONE}${team}/`;
  await cluster.addUser(team, below(folder, { "db/": "READ", "web/": "READ" } as const));
  const [lease, markup] = [await cluster.grantLease(600), "<img src=x onerror=alert(1)>"];
  await cluster.put(below(folder, { "db/a": record("10.0.0.9"), "secret/a": record("10.0.0.8") }));
  await cluster.put(
    below(folder, { "web/a": record("fd00::1", { weight: 5, tags: [markup] }), "web/z": "oops" }),
  );
  await ui.open(cluster, "leases", team);
  await ui.page.keyboard.type("gs");
  const services = ui.page.getByRole("listitem");
  const instances = (count: number) => ui.t("instanceCount", { count });
  const [db, web] = [`db.${team}.service.internal`, `web.${team}.service.internal`];
  await expect(services).toHaveText([
    db + instances(1),
    web + ui.t("brokenCount", { count: 1 }) + instances(1),
  ]);
  await services.getByRole("link", { name: web }).press("Enter");
  await expect(ui.details).toBeFocused();
  await ui.sees("dnsOff");

  await cluster.put({ [`${folder}web/b`]: record("10.0.0.2", { priority: 20 }) }, "v3", lease);
  const rows = ui.page.locator("tbody tr");
  const cells = (row: number) => rows.nth(row).locator("th, td");
  await expect(cells(0)).toHaveText(["z", ui.t("brokenRecord", { reason: ui.t("notAnObject") })]);
  const [none, passing] = [ui.t("withoutLease"), ui.t("passingState")];
  await expect(cells(1)).toHaveText(["a", passing, "[fd00::1]:80", "10", "5", none, "", markup]);
  const hex = BigInt(lease).toString(16);
  await expect(cells(2)).toHaveText([
    "b",
    passing,
    "10.0.0.2:80",
    "20",
    "100",
    hex,
    /^[89]:\d\d$/,
    "",
  ]);
  await ui.audit();
  await cluster.call("lease/revoke", { ID: lease });
  await expect(rows).toHaveCount(2);
  await rows.getByRole("link", { name: "z" }).click();
  await expect(ui.editor()).toHaveText("oops");
});

test("10,000 instances are followed on a phone, also through a restart", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1, ["--max-txn-ops=1000"]);
  await ui.page.setViewportSize({ width: 360, height: 740 });
  await ui.open(cluster, "services", "");
  await expect(ui.page.locator("code").first()).toHaveText(
    `etcdctl --endpoints=${cluster.url} service run web --port 8000 -- python3 -m http.server 8000`,
  );
  const pairAt = (at: number): [string, string] => [
    `${ZONE}${at < 5000 ? "big" : `small-${at}`}/${String(at).padStart(4, "0")}`,
    record(`10.0.${at >> 8}.${at & 255}`),
  ];
  await cluster.putMany(10_000, pairAt, 1000);
  await ui.sees("serviceTotals", { services: 5001, instances: 10_000 });
  await ui.page.getByRole("link", { name: "big.service.internal" }).click();
  const ids = ui.page.getByRole("rowheader");
  await ui.page.locator(".instances").evaluate((it) => it.scrollTo(0, it.scrollHeight));
  await expect(ids.last()).toHaveText("4999");
  expect(await ui.page.locator("tr, li").count()).toBeLessThan(100);
  expect(await ui.page.locator("main").evaluate((it) => it.scrollWidth)).toBe(360);

  await ui.link("allServices").click();
  await ui.enter("serviceFilter", "10.0.7.77:");
  await expect(ids).toHaveText(["1869"]);
  // So far events have brought them. After a restart they are read in pages.
  await cluster.members[0].kill();
  await cluster.members[0].start();
  await cluster.call("kv/deleterange", { key: base64(pairAt(1869)[0]) });
  await ui.sees("serviceTotals", { services: 5001, instances: 9999 });
  await ui.sees("noServiceMatches");
});

test("the commands follow the member's flags, and DNS agrees with the view", async ({
  ui,
  startCluster,
}) => {
  const host = ownAddress();
  const [port] = await freePorts(host, 1);
  const flags = [`--listen-dns=${host}:${port}`, "--dns-prefix=/dns", "--dns-zones=shop.lan"];
  const cluster = await startCluster(1, flags);
  await cluster.put({ [`${ZONE}other/a`]: record("10.0.0.9") });
  await ui.open(cluster, "services", "");
  await expect(ui.page.locator("code").first()).toContainText(
    "--dns-prefix /dns --zone shop.lan --",
  );
  const values = [
    record("10.0.0.1:80"),
    record("10.0.0.2", { port: 65_536 }),
    record("10.0.0.3", { port: "80" }),
    record("10.0.0.4", { port: 8080 }),
  ];
  await cluster.putMany(values.length, (at) => [`/dns/lan/shop/web/${at}`, values[at] ?? ""]);
  await ui.sees("brokenCount", { count: 3 });
  await expect(ui.page.locator("td.name")).toHaveText(["10.0.0.4:8080"]);
  await ui.sees("dnsOn", { addresses: `${host}:${port}` });
  await ui.click("copyThisCommand");
  await ui.field("serviceFilter").press("Control+v");
  await expect(ui.field("serviceFilter")).toHaveValue(`dig @${host} -p ${port} web.shop.lan SRV`);
  const resolver = new Resolver();
  resolver.setServers([`${host}:${port}`]);
  expect(await resolver.resolveSrv("web.shop.lan")).toMatchObject([
    { name: "3.web.shop.lan", port: 8080 },
  ]);
});

test("failing and disabled instances are shown, and a service without instances is down", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  const [status, lease] = [`/etch/services/status${ZONE}web/`, await cluster.grantLease(600)];
  const out = (reason: string) => record("10.0.0.2", { since_ms: Date.now(), reason });
  await cluster.put({ [status]: "web.service.internal" });
  await cluster.put(
    {
      [`${ZONE}web/a`]: record("10.0.0.1", { meta: { rack: "7" } }),
      [`${status}b`]: out("GET /: <b>503</b>"),
      [`${status}c`]: out("hidden by its maintenance"),
      [`/etch/services/disabled${ZONE}web/c`]: out("new disk"),
    },
    "v3",
    lease,
  );
  await ui.open(cluster, "services", "");
  await expect(ui.page.locator("tbody tr")).toContainText([
    "new disk",
    "GET /: <b>503</b>",
    "rack=7",
  ]);
  await ui.sees("failingCount", { count: 1 });
  await ui.audit();
  await cluster.call("lease/revoke", { ID: lease });
  await expect(ui.page.getByRole("listitem")).toHaveText([
    `web.service.internal${ui.t("serviceDown")}`,
  ]);
});

test("the instances of go-zero, Kratos and gRPC are shown", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.put({
    "user.rpc/7587": "10.0.0.1:1",
    "cart/10.0.0.2:2": '{"Op":0,"Addr":"10.0.0.2:2","Metadata":null}',
    "/microservices/shop/a":
      '{"version":"v1","endpoints":["http://10.0.0.3:3","grpc://[fd00::3]:4?x=y"]}',
    "/other/shop/a": '{"endpoints":["grpc://10.0.0.5:5"]}',
  });
  await ui.open(cluster, "services", "");
  const addresses = ui.page.locator("td.name");
  for (const [registry, ...expected] of [
    ["go-zero", "10.0.0.1:1"],
    ["grpc", "10.0.0.2:2"],
    ["kratos", "10.0.0.3:3", "[fd00::3]:4"],
  ]) {
    await ui.field("registry").selectOption(registry ?? "");
    await expect(addresses).toHaveText(expected);
  }
  await ui.enter("registryPrefix", "/other");
  await expect(addresses).toHaveText(["10.0.0.5:5"]);
});

test("a service has the instances that DNS gives for it, and the filter follows the typing", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  const long = "payments-gateway-for-the-european-region-";
  const names = ["web/a", "web/eu/b", `${long}blue/a`, `${long}green/${"i".repeat(60)}`];
  await cluster.put(below(ZONE, Object.fromEntries(names.map((it) => [it, record("10.0.0.1")]))));
  await ui.open(cluster, "services", "");
  await ui.sees("serviceTotals", { services: 4, instances: 4 });

  // The part in which two long names differ is not cut off.
  const isEndShown = (link: Element) => {
    const range = document.createRange();
    range.setStart(link.firstChild as Node, 0);
    range.setEnd(link.firstChild as Node, link.textContent.indexOf("."));
    const [part, box] = [range.getBoundingClientRect(), link.getBoundingClientRect()];
    return part.right <= box.right && part.bottom <= box.bottom + 1;
  };
  expect(await ui.page.getByRole("link", { name: `${long}green` }).evaluate(isEndShown)).toBe(true);

  await ui.field("serviceFilter").pressSequentially("WEB");
  const instances = (count: number) => ui.t("instanceCount", { count });
  await expect(ui.page.getByRole("listitem")).toHaveText([
    `eu.web.service.internal${instances(1)}`,
    `web.service.internal${instances(2)}`,
  ]);
  await ui.page.getByRole("link", { name: "web.service.internal", exact: true }).click();
  await expect(ui.page.getByRole("rowheader")).toHaveText(["a", "eu/b"]);

  await ui.page.setViewportSize({ width: 390, height: 760 });
  await ui.go(`services?service=${ZONE}${long}green`);
  await expect(ui.page.getByText(ui.t("passingState"), { exact: true })).toBeInViewport({
    ratio: 1,
  });
});
