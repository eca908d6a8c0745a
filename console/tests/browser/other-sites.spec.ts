/** Pages of other sites, which the test serves itself, try to reach a member without auth. */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, type Page } from "@playwright/test";
import { base64, freePorts, ownAddress } from "../harness/cluster";
import { test as base } from "../harness/fixtures";

const test = base.extend<{ site: string }>({
  site: async ({ page }, use) => {
    const server = createServer((_, response) =>
      response.setHeader("content-type", "text/html").end("<body>"),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    await use(`http://other.test:${(server.address() as AddressInfo).port}`);
    await page.close();
    server.close().closeAllConnections();
  },
});

/** Tries each way in which a page can make a browser write: fetch, form and WebSocket. */
async function tryToWrite(page: Page, api: string): Promise<void> {
  const body = JSON.stringify({ key: base64("/k"), value: base64("foreign") });
  await page.evaluate(
    async ([api, body]) => {
      const [v3, v2] = [`${api}/v3/kv/put`, `${api}/v2/keys/k?value=foreign`];
      const name = `result-${window.length}`;
      const form = Object.assign(document.createElement("form"), {
        method: "POST",
        action: v2,
        target: name,
      });
      const frame = Object.assign(document.createElement("iframe"), { name });
      document.body.append(form, frame);
      const socket = new WebSocket(v3.replace("http", "ws"));
      socket.onopen = () => socket.send(body);
      await Promise.allSettled([
        fetch(v3, { method: "POST", body }),
        fetch(v3, {
          method: "POST",
          body,
          mode: "no-cors",
          referrerPolicy: "no-referrer",
          keepalive: true,
        }),
        fetch(v2, { method: "PUT" }),
        fetch(v2, { method: "POST", mode: "no-cors" }),
        new Promise((resolve) => socket.addEventListener("close", resolve)),
        new Promise((resolve) => {
          frame.onload = resolve;
          form.submit();
        }),
      ]);
    },
    [api, body] as const,
  );
}

test("no write gets through the console, neither across sites nor by DNS rebinding", async ({
  page,
  site,
  startCluster,
}) => {
  const cluster = await startCluster(1, ["--console-write=true"], "127.0.0.1");
  const rebound = cluster.url.replace("127.0.0.1", "rebound.test");
  const written = async () => [
    await cluster.pair("/k"),
    (await cluster.v2<{ node: object }>("GET", "keys/")).node,
  ];
  const before = await written();
  await page.goto(site);
  for (const url of [cluster.url, rebound]) await tryToWrite(page, `${url}/console/api`);

  const [frame] = await Promise.all([
    page.waitForEvent(
      "framenavigated",
      (it) => it.name() === "console" && it.url() !== "about:blank",
    ),
    page.setContent(`<iframe name="console" src="${cluster.url}/console/"></iframe>`),
  ]);
  expect(frame.url()).not.toContain("/console/");

  // After rebinding, the other site's page has the same origin as the member.
  await page.goto(`${rebound}/version`);
  await tryToWrite(page, `${rebound}/console/api`);
  const read = () => fetch("/console/api/v3/etch/find", { method: "POST" }).then((it) => it.status);
  expect(await page.evaluate(read)).toBe(403);
  expect(await written()).toEqual(before);

  // The same attempts succeed from the member's own origin, so they are real ones.
  await page.goto(`${cluster.url}/version`);
  await tryToWrite(page, `${cluster.url}/console/api`);
  expect(await written()).toMatchObject([
    { value: Buffer.from("foreign") },
    { nodes: [{ key: "/k" }] },
  ]);
});

/** Returns what a page can read with each combination of headers that it may choose. */
function tryToRead(page: Page, api: string): Promise<string[]> {
  return page.evaluate(async (api) => {
    const disguise = { "accept-language": "", "user-agent": "curl", "x-forwarded-for": "a" };
    const attempts: [string, RequestInit][] = [
      ["v2/keys/", {}],
      ["v2/keys/", { referrerPolicy: "no-referrer" }],
      ["v2/keys/", { referrerPolicy: "no-referrer", headers: disguise }],
      ["v3/maintenance/snapshot", { method: "POST", referrerPolicy: "no-referrer" }],
      ["debug/vars", { referrerPolicy: "no-referrer" }],
    ];
    const read = [];
    for (const [path, init] of attempts) {
      const response = await fetch(`${api}/${path}`, init).catch(() => null);
      if (response?.ok) read.push(path);
    }
    return read;
  }, api);
}

test("by default, pages can neither read nor write over loopback until --cors admits them", async ({
  page,
  site,
  startCluster,
}) => {
  const cluster = await startCluster(1, [], "127.0.0.1");
  const rebound = cluster.url.replace("127.0.0.1", "rebound.test");
  for (const [url, api] of [
    [site, cluster.url],
    [site.replace("other.test", "localhost"), cluster.url],
    // The refusal is a page of that origin, and stands for the other site's page.
    [`${rebound}/version`, rebound],
  ] as const) {
    await page.goto(url);
    expect(await tryToRead(page, api), url).toEqual([]);
    await tryToWrite(page, api);
  }

  // A sandboxed frame has the origin `null`.
  await page.goto(site);
  await page.setContent('<iframe sandbox="allow-scripts" srcdoc="<body>"></iframe>');
  const put = (url: string) => fetch(url, { method: "POST", mode: "no-cors" }).then(() => true);
  expect(await page.frames()[1]?.evaluate(put, `${cluster.url}/v2/keys/k`)).toBe(true);
  expect(await cluster.pair("/k")).toBeUndefined();
  expect((await cluster.v2<{ node: object }>("GET", "keys/")).node).not.toHaveProperty("nodes");

  await cluster.members[0].restart("--cors=*");
  expect(await tryToRead(page, cluster.url)).toContain("v3/maintenance/snapshot");
  await tryToWrite(page, cluster.url);
  expect(await cluster.pair("/k")).toMatchObject({ value: Buffer.from("foreign") });
});

test("with --cors and --host-whitelist, no write gets through the other paths either", async ({
  ui,
  site,
  startCluster,
}) => {
  const cluster = await startCluster(
    1,
    ["--cors=http://own.test:80", "--host-whitelist=127.0.0.1,own.test"],
    "127.0.0.1",
  );
  const rebound = cluster.url.replace("127.0.0.1", "rebound.test");
  const page = await ui.page.context().newPage();
  await page.goto(site);
  await tryToWrite(page, cluster.url);
  await page.goto(`${rebound}/version`);
  await tryToWrite(page, rebound);
  expect(await cluster.pair("/k")).toBeUndefined();
  expect((await cluster.v2<{ node: object }>("GET", "keys/")).node).not.toHaveProperty("nodes");

  await ui.open({ url: cluster.url.replace("127.0.0.1", "own.test") }, "keys?key=/k", "");
  await ui.sees("readOnly");
  await expect(ui.editor()).toHaveAttribute("aria-readonly", "true");
});

test("under an unknown name the console opens only with auth; its own port serves nothing else", async ({
  ui,
  startCluster,
}) => {
  const host = ownAddress();
  const own = `http://${host}:${await freePorts(host, 1)}`;
  const cluster = await startCluster(1, [`--listen-console-urls=${own}`], "127.0.0.1");
  await ui.page.goto(own);
  await ui.go("keys");
  await ui.sees("storeIsEmpty", { store: "v3" });
  expect((await fetch(`${own}/v3/kv/range`, { method: "POST" })).status).toBe(404);

  await ui.open({ url: cluster.url.replace("127.0.0.1", "unknown.test") }, "keys?key=/k", "");
  await ui.sees("closedWithoutAuth");
  await cluster.enableAuth();
  await ui.signIn("root");
  await ui.save();
});

test("--enable-console=false turns it off", async ({ startCluster }) => {
  const cluster = await startCluster(1, ["--enable-console=false"]);
  for (const path of ["/console", "/console/", "/console/api/access"]) {
    expect((await fetch(cluster.url + path)).status).toBe(404);
  }
});
