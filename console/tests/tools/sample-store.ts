/** Made-up data of a web shop, for the screenshots. */

import { base64, type Cluster } from "../harness/cluster";
import { below } from "../harness/fixtures";
import { configMap } from "../harness/samples";

export const KEY = "/config/shop/checkout";

const checkout = (timeout: number, providers: string[]) =>
  JSON.stringify({
    currency: "EUR",
    timeout_ms: timeout,
    providers,
    retry: { attempts: 3, backoff_ms: [100, 400, 1600] },
    features: { one_click: true, gift_cards: false },
  });

const session = (at: number) =>
  JSON.stringify({ customer: 10_000 + ((at * 37) % 9000), items: at % 5, locale: "de" });

export async function fill(cluster: Cluster): Promise<void> {
  await cluster.putMany(24_000, (at) => [`/sessions/${(at * 7919).toString(16)}`, session(at)]);
  await cluster.put({ "/registry/configmaps/shop/settings": configMap("production") });
  await addServices(cluster);
  for (const at of [1, 2, 3]) {
    const lease = await cluster.grantLease(600 * at);
    const key = `/election/scheduler/${BigInt(lease).toString(16)}`;
    await cluster.put({ [key]: `node-${at}` }, "v3", lease);
  }
  await cluster.addUser("shop", { "/config/shop/": "READ", "/sessions/": "READWRITE" });
  for (const user of ["alice", "deploy"]) await cluster.addUser(user, { "/config/": "READWRITE" });

  await cluster.logIn("deploy");
  await cluster.put({
    "/config/gateway/routes.yaml": "routes:\n  - path: /shop\n    service: checkout\n",
    "/config/gateway/rate-limit": "1200",
    ...below("/config/shop/", {
      cache: "redis://cache-1:6379/0",
      checkout: checkout(3000, ["card"]),
      database: "postgres://db-1:5432/shop",
      "features/gift-cards": "off",
      "features/one-click": "on",
      locales: '["de","en","fr","zh"]',
      "log-level": "info",
      replica: "postgres://db-2:5432/shop",
      "smtp-host": "mail.shop.example",
    }),
  });
  await cluster.put({ [KEY]: checkout(3000, ["card", "invoice"]) });
  await cluster.logIn("alice");
  const lease = await cluster.grantLease(7200);
  await cluster.put({ "/config/shop/banner": "Free shipping until Sunday" }, "v3", lease);
  await cluster.put({ "/config/shop/log-level": "debug" });
  await cluster.put({ [KEY]: checkout(4500, ["card", "invoice", "wallet"]) });
  await cluster.call("kv/deleterange", { key: base64("/config/shop/smtp-host") });
  await cluster.logIn();
}

async function addServices(cluster: Cluster): Promise<void> {
  const zone = "/skydns/internal/service/";
  for (const [name, count] of Object.entries({ checkout: 4, db: 2, search: 6, web: 3 })) {
    for (let at = 1; at <= count; at++) {
      const record = { host: `10.0.4.${at + 10}`, port: 8080, tags: [at < 4 ? "v2" : "canary"] };
      const pair = { [`${zone}${name}/node-${at}-8080`]: JSON.stringify(record) };
      await cluster.put(pair, "v3", await cluster.grantLease(600 + 60 * at));
    }
  }
  await cluster.put({ [`${zone}checkout/by-hand`]: '{"host":"10.0.4.9","port":"8080"}' });
}

/** Reads and writes in waves, as the user `shop`, until the returned function is called. */
export async function keepBusy(cluster: Cluster): Promise<() => Promise<unknown>> {
  await cluster.logIn("shop");
  let isEnded = false;
  const work = async () => {
    for (let at = 0; !isEnded; at++) {
      const reads = Math.round(4 + 2 * Math.sin(Date.now() / 9000) + Math.random());
      await Promise.all([
        cluster.put({ [`/sessions/${((at % 500) * 7919).toString(16)}`]: session(at) }),
        ...Array.from({ length: reads }, () => cluster.call("kv/range", { key: base64(KEY) })),
        new Promise((resolve) => setTimeout(resolve, 40 + 20 * Math.random())),
      ]);
    }
  };
  const working = work();
  return () => {
    isEnded = true;
    return working;
  };
}
