/** Makes the pictures in `docs/images`, from a cluster with made-up data. */

import { expect } from "@playwright/test";
import { base64, type Cluster, ownAddress } from "../harness/cluster";
import { below, test } from "../harness/fixtures";
import { configMap } from "../harness/samples";

const KEY = "/config/shop/checkout";

const checkout = (timeout: number, providers: string[]) =>
  JSON.stringify({
    currency: "EUR",
    timeout_ms: timeout,
    providers,
    retry: { attempts: 3, backoff_ms: [100, 400, 1600] },
    features: { one_click: true, gift_cards: false },
  });

async function fill(cluster: Cluster): Promise<void> {
  await cluster.putMany(24_000, (at) => [`/sessions/${(at * 7919).toString(16)}`, "s".repeat(180)]);
  await cluster.put({
    [KEY]: checkout(3000, ["card"]),
    ...below("/config/", {
      "gateway/routes.yaml": "routes: []\n",
      "shop/banner": "Free shipping",
      "shop/database": "postgres://db-1:5432/shop",
    }),
    "/registry/configmaps/shop/settings": configMap("production"),
  });
  await cluster.put({ [KEY]: checkout(3000, ["card", "invoice"]) });
  await cluster.put({ [KEY]: checkout(4500, ["card", "invoice", "wallet"]) });
  for (const [at, seconds] of [30, 300, 3600].entries()) {
    const lease = await cluster.grantLease(seconds * 4);
    await cluster.put({ [`/services/shop/10.0.4.${at + 11}`]: '{"port":8080}' }, "v3", lease);
    await cluster.put(
      { [`/election/scheduler/${BigInt(lease).toString(16)}`]: `node-${at + 1}` },
      "v3",
      lease,
    );
  }
  await cluster.addUser("shop", { "/config/shop/": "READ", "/sessions/": "READWRITE" });
}

test("screenshots", async ({ ui, cluster }) => {
  const { page } = ui;
  const shoot = async (name: string) => {
    await expect(page.locator(".busy")).toHaveCount(0);
    await page.mouse.move(0, 0);
    await page.screenshot({ path: `../docs/images/console-${name}.png` });
  };
  await fill(cluster);
  await page.setViewportSize({ width: 1200, height: 640 });
  await ui.open(cluster, "keys");
  await expect(ui.row("sessions/")).toBeVisible();
  await ui.go(`keys?key=${KEY}`);
  await expect(ui.editor()).toBeVisible();
  await shoot("keys");

  await ui.go("keys?folder=/config/shop/");
  await ui.click("move");
  await ui.enter("destination", "/config/store");
  await ui.sees("willChange", { count: 3 });
  await shoot("move");
  await ui.click("cancel");
  await ui.go("users");
  await expect(page.getByRole("table")).toHaveCount(2);
  await shoot("users");

  await page.emulateMedia({ colorScheme: "dark" });
  await ui.go(`keys?key=${KEY}&tab=history`);
  await expect(ui.editor("after")).toBeVisible();
  await shoot("history");
  await ui.go("cluster");
  await expect(page.getByRole("table")).toBeVisible();
  await shoot("cluster");

  for (const began = Date.now(); Date.now() - began < 60_000; ) {
    const isBusy = Math.sin((Date.now() - began) / 4000) > 0;
    const read = () => cluster.call("kv/range", { key: base64(KEY) });
    await Promise.all([
      cluster.put({ "/counter": "1" }),
      ...Array.from({ length: isBusy ? 6 : 2 }, read),
    ]);
  }
  await page.setViewportSize({ width: 1200, height: 760 });
  await ui.go("metrics?minutes=1");
  await expect(page.locator("canvas")).toHaveCount(4);
  await shoot("metrics");

  await page.emulateMedia({ colorScheme: "light" });
  await page.setViewportSize({ width: 390, height: 720 });
  await ui.field("language").selectOption("zh");
  await ui.go(`keys?key=${KEY}`);
  await expect(page.locator(".cm-content")).toBeVisible();
  await shoot("phone");
});

test("services", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1, [`--listen-dns=${ownAddress()}:8053`]);
  const zone = "/skydns/internal/service/";
  for (const [name, count] of Object.entries({ checkout: 4, db: 2, search: 12, web: 3 })) {
    for (let at = 1; at <= count; at++) {
      const record = { host: `10.0.4.${at + 10}`, port: 8080, tags: [at < 4 ? "v2" : "canary"] };
      const pair = { [`${zone}${name}/node-${at}-8080`]: JSON.stringify(record) };
      await cluster.put(pair, "v3", await cluster.grantLease(10 + 3 * at));
    }
  }
  await cluster.put({ [`${zone}checkout/by-hand`]: '{"host":"10.0.4.9","port":"8080"}' });
  await ui.page.setViewportSize({ width: 1200, height: 420 });
  await ui.open(cluster, "services", "");
  await expect(ui.page.getByRole("timer")).toHaveCount(4);
  await ui.page.screenshot({ path: "../docs/images/console-services.png" });
});
