/** `etcdctl console`, against etch and against Go's etcd. */

import { createHash } from "node:crypto";
import { expect } from "@playwright/test";
import { GO_ETCD, readValue, test } from "../harness/access";
import { choose, importFrom, pickFile, undo } from "../harness/bulk";
import { base64, type Cluster, ETCD, freePorts, ownAddress, passwordOf } from "../harness/cluster";
import { flagOf, restart } from "../harness/faults";
import { below } from "../harness/fixtures";

type Server = { url: string };
type Json = Record<string, unknown>;

const endpoints = (cluster: Cluster) => `--endpoints=${cluster.members.map((it) => it.url)}`;
const post = (server: Server, method: string, request: object, headers = {}) =>
  fetch(`${server.url}/console/api/v3/${method}`, {
    method: "POST",
    body: JSON.stringify(request),
    headers,
  });

async function browse(server: Server, method: string, request: object): Promise<Json> {
  const response = await post(server, `etch/${method}`, request);
  if (!response.ok) throw new Error(`${method}: ${await response.text()}`);
  return response.json();
}

/** Reads all pages. Leaves out what depends on timing, and what only etch records. */
async function allPages(server: Server, method: string, request: object): Promise<Json[]> {
  const rows: Json[] = [];
  let next: unknown;
  do {
    const page = await browse(server, method, {
      ...request,
      ...(next ? { from: next, before: next, after: next } : {}),
    });
    rows.push(...((page.entries ?? page.changes ?? page.leases ?? []) as Json[]));
    next = page.next;
  } while (next);
  return rows.map(({ unix_ms, cause, address, ttl, is_partial, ...row }) =>
    row.is_folder ? { ...row, bytes: 0 } : row,
  );
}

test("only the printed URL works, and --read-only rejects all changes", async ({
  ui,
  access,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  await cluster.put({ "/app/k": "kept" });
  const key = { key: base64("/app/k") };
  const writable = await access.etcdctl(endpoints(cluster));
  const readOnly = await access.etcdctl(endpoints(cluster), "--read-only");
  expect(writable.url).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/[0-9a-f]{32}$/);
  const { origin } = new URL(writable.url);
  for (const url of [
    origin,
    `${origin}/`,
    writable.url.slice(0, -1),
    origin + new URL(readOnly.url).pathname,
  ]) {
    expect((await post({ url }, "kv/put", key)).status).toBe(403);
    expect((await fetch(`${url}/console/`)).status).toBe(403);
  }
  for (const headers of [{ origin: "http://other.test" }, { "sec-fetch-site": "same-site" }])
    expect((await post(writable, "kv/put", key, headers)).status).toBe(403);
  for (const method of [
    "kv/put",
    "kv/txn",
    "kv/deleterange",
    "kv/compaction",
    "lease/grant",
    "auth/enable",
    "etch/make-leader",
    "etch/archive/base",
  ])
    expect((await post(readOnly, method, key)).status, method).toBe(403);
  await ui.open(readOnly, "keys?key=/app/k", "");
  await ui.sees("readOnlyEtcdctl");
  await expect(ui.editor()).toHaveAttribute("aria-readonly", "true");
  expect(await cluster.content("/app/")).toEqual({ k: "kept" });

  await access.stop();
  const port = `--port=${new URL(readOnly.url).port}`;
  await access.etcdctl(endpoints(cluster), port);
  await ui.sees("wrongToken");
  await expect(access.etcdctl(endpoints(cluster), port)).rejects.toThrow("choose another --port");
  await cluster.members[0].kill();
  await expect(access.etcdctl(endpoints(cluster), "--command-timeout=1s")).rejects.toThrow(
    "refused",
  );
});

test("a name and a colour mark the cluster", async ({ ui, access, startCluster }) => {
  const cluster = await startCluster(1, ["--console-name=<b>production", "--console-color=red"]);
  const local = await access.etcdctl(endpoints(cluster), "--name=staging", "--color=green");
  for (const [server, name, color] of [
    [cluster, "<b>production", "rgb(198, 40, 40)"],
    [local, "staging", "rgb(27, 122, 61)"],
  ] as const) {
    await ui.open(server, "keys", "");
    await expect(ui.page.getByRole("banner").getByText(name)).toHaveCSS("background-color", color);
    await expect(ui.page).toHaveTitle(new RegExp(`^${name} · `));
    await ui.audit();
  }
  await expect(access.etcdctl(endpoints(cluster), "--color=plaid")).rejects.toThrow("purple");
  await expect(startCluster(1, ["--console-hosts=http://a.test"])).rejects.toThrow(
    "without scheme",
  );
});

test("services of all of the member's zones are shown", async ({ ui, access, startCluster }) => {
  const host = ownAddress();
  const dns = [`--listen-dns=${host}:${await freePorts(host, 1)}`, "--dns-zones=a.lan,b.lan"];
  const cluster = await startCluster(1, dns, host);
  const record = JSON.stringify({ host: "10.0.0.1", port: 80 });
  await cluster.put({ "/skydns/lan/a/web/1": record, "/skydns/lan/b/db/1": record });
  await ui.open(await access.etcdctl(endpoints(cluster)), "services", "");
  await expect(ui.page.getByRole("listitem").getByRole("link")).toHaveText([
    "db.b.lan",
    "web.a.lan",
  ]);
});

const SERVERS = [
  ["etch", ETCD],
  ...Object.entries(GO_ETCD).map(([version, binary]) => [`Go ${version}`, binary]),
];

for (const [name, binary] of SERVERS) {
  const tag = name === "etch" || name === "Go 3.4" ? [] : ["@full"];
  test.describe(`v3: etcdctl console on ${name}`, { tag }, () => {
    test.skip(!binary, "Go's etcd is not installed");
    const flags = ["--election-timeout=1000"];

    test("keys, search, edit, history, export, import and undo", async ({
      ui,
      access,
      startCluster,
    }) => {
      const cluster = await startCluster(1, flags, ownAddress(), binary);
      const pairs = { "db/host": "pg.internal", name: "first" };
      await cluster.put(below("/app/", pairs));
      await ui.open(await access.etcdctl(endpoints(cluster)), "keys?prefix=/app/", "");
      await expect(ui.names).toHaveText(["db/", "name"]);
      await choose(ui, "export");
      const file = await ui.download("download", ui.dialog);
      await ui.enter("searchHint", "INTERNAL");
      await ui.sees("searchResult", { found: 1, count: 2 });

      await ui.go("keys?key=/app/name");
      await ui.replaceText("second");
      await ui.save();
      expect(await cluster.content("/app/")).toEqual({ ...pairs, name: "second" });
      await ui.link("history").click();
      await expect(ui.editor("before")).toHaveText("first");
      await expect(ui.editor("after")).toHaveText("second");

      await ui.go("keys?prefix=/copy/");
      await expect(ui.names).toHaveCount(0);
      await choose(ui, "import");
      await pickFile(ui, "keys.json", file);
      await importFrom(ui, "/app/");
      await ui.confirm("import");
      expect(await cluster.content("/copy/")).toEqual(pairs);
      await choose(ui, "delete");
      await ui.confirm("delete");
      expect(await cluster.content("/copy/")).toEqual({});
      await undo(ui);
      expect(await cluster.content("/copy/")).toEqual(pairs);

      await ui.go("changes");
      await expect(ui.link("metrics")).toHaveCount(name === "etch" ? 1 : 0);
      await expect(ui.page.getByText(ui.t("viewNeedsEtch"))).toHaveCount(name === "etch" ? 0 : 1);
    });

    test("users, leases, a watch with few permissions, and mutual TLS", async ({
      ui,
      access,
      startCluster,
    }) => {
      const cluster = await startCluster(1, flags, ownAddress(), binary);
      const as = (user: string) =>
        access.etcdctl(endpoints(cluster), `--user=${user}:${passwordOf(user)}`);
      const lease = await cluster.grantLease(600);
      await cluster.put({ "/leased": "" }, "v3", lease);
      await cluster.enableV3Auth();
      await ui.open(await access.etcdctl(endpoints(cluster)), "keys", "");
      await ui.sees("etcdctlNeedsUser");
      const root = await as("root");
      await ui.open(root, "users", "");
      await ui.click("addRole");
      await ui.field("name", ui.dialog).fill("reader");
      await ui.confirm("addRole");
      await ui.go("leases");
      await ui.page.getByRole("link", { name: BigInt(lease).toString(16) }).click();
      await expect(ui.page.getByRole("listitem")).toHaveText(["/leased"]);
      await ui.click("revoke");
      await ui.confirm("revoke");
      expect(await cluster.pair("/leased")).toBeUndefined();

      for (const perm of [
        { key: base64("/a/"), range_end: base64("/a0") },
        { key: base64("/c/k") },
      ])
        await cluster.call("auth/role/grant", { name: "reader", perm });
      await cluster.call("auth/user/add", { name: "ann", password: passwordOf("ann") });
      await cluster.call("auth/user/grant", { user: "ann", role: "reader" });
      expect(await browse(root, "permitted", { user: "ann", key: base64("/a/k") })).toEqual({
        reading_roles: ["reader"],
      });
      await ui.open(await as("ann"), "watch", "");
      await ui.sees("watching", { count: 1000 });
      await cluster.put({ "/a/k": "1", "/b/k": "2", "/c/k": "3" });
      await expect(ui.page.getByRole("listitem").getByRole("link")).toHaveText([
        /[ac]\/k/,
        /[ac]\/k/,
      ]);
      await ui.go("keys?prefix=/");
      await expect(ui.names).toHaveText(["a/", "c/"]);

      const tls = await access.requireCertificates(cluster);
      await ui.open(await access.etcdctl(...tls), "keys?key=/b/k", "");
      await expect(ui.page.locator(".account")).toHaveText("root");
      await ui.replaceText("certified");
      await ui.save();
      expect(readValue(tls, "/b/k")).toBe("certified");
      await ui.go("cluster");
      await expect(ui.page.getByRole("row", { name: /etcd-1/ })).toContainText(ui.t("leader"));
      await ui.sees(name === "etch" ? "defragmentNote" : "defragmentBlocks");
    });

    test("members, a snapshot, failover and loss of quorum @full", async ({
      ui,
      access,
      startCluster,
    }) => {
      const cluster = await startCluster(3, [], ownAddress(), binary);
      await cluster.put({ "/k": "kept" });
      const local = await access.etcdctl(endpoints(cluster));
      await ui.open(local, "overview", "");
      await expect(ui.page.getByRole("row", { name: /etcd-\d/ })).toHaveCount(3);
      await expect(ui.page.getByText("lacks this method")).toHaveCount(0);
      await ui.go("cluster");
      const file = await ui.download("snapshot");
      expect(createHash("sha256").update(file.subarray(0, -32)).digest()).toEqual(
        file.subarray(-32),
      );
      const { members } = await cluster.call<{ members: Json[] }>("cluster/member/list");
      await browse(local, "make-leader", { id: members.find((it) => it.name === "etcd-2")?.ID });
      await expect(ui.page.getByRole("row", { name: /etcd-2/ })).toContainText(ui.t("leader"));

      await ui.go("keys?prefix=/");
      await cluster.members[0].kill();
      await expect(ui.page.locator(".brand small")).toHaveText(/etcd-[23]/);
      expect((await post(local, "kv/put", { key: base64("/later") })).status).toBe(200);
      await expect(ui.names).toHaveText(["k", "later"]);
      await cluster.members[2]?.kill();
      await ui.sees("noLeader");
      await ui.open(
        await access.etcdctl(`--endpoints=${cluster.members[1]?.url}`),
        "keys?key=/k",
        "",
      );
      await expect(ui.editor()).toHaveText("kept");
    });

    if (name === "etch") return;

    test("pages and histories equal those of etch", async ({ access, startCluster }) => {
      const go = await startCluster(1, flags, ownAddress(), binary);
      const etch = await startCluster(1);
      await Promise.all([go, etch].map(fill));
      const local = await access.etcdctl(endpoints(go));
      const compare = async (method: string, request: object) =>
        expect(await allPages(local, method, request), JSON.stringify(request)).toEqual(
          await allPages(etch, method, request),
        );
      const sentBytes = async () => {
        const metrics = await (await fetch(`${go.url}/metrics`)).text();
        return Number(/^etcd_network_client_grpc_sent_bytes_total (.+)/m.exec(metrics)?.[1]);
      };
      const before = await sentBytes();
      await compare("children", { prefix: base64("/") });
      expect((await sentBytes()) - before, "a listing skips the 5,000 keys").toBeLessThan(5000);
      const pod = { key: base64("/pod") };
      expect(await browse(local, "decode", pod)).toEqual({
        yaml: expect.stringContaining("kind: Pod"),
      });
      for (const prefix of ["", "/", "/a", "/many/", "/many/3/", "/none"].map(base64)) {
        await compare("children", { prefix, limit: 7, skips_sizes: true });
        await compare("children", { prefix, from: base64("/many/3/5"), with_details: true });
        await compare("find", {
          prefix,
          pattern: "V.*77$",
          is_regex: true,
          ignores_case: true,
          searches_values: true,
        });
      }
      await compare("find", { limit: 1000, with_values: true });
      await compare("children", { prefix: base64("/many/1"), separator: base64("1") });
      await compare("leases", {});
      const small = { prefix: base64("/many/3/") };
      expect(await browse(local, "summary", small)).toEqual(await browse(etch, "summary", small));
      expect(await browse(local, "summary", { prefix: base64("/many/") })).toMatchObject({
        keys: "5000",
        bytes: "-1",
      });
      for (const revision of [0, 70]) {
        for (const cluster of revision ? [go, etch] : [])
          await cluster.call("kv/compaction", { revision, physical: true });
        for (const key of ["/a", "/again", "/often", "/none"])
          await compare("history", { key: base64(key) });
      }

      // A follower that has lost a response is told of the gap.
      const { revision: after } = await browse(local, "events", {
        after: -1,
        follower: 1,
        sequence: 0,
      });
      const poll = () => browse(local, "events", { after, follower: 1, sequence: 1 });
      expect([(await poll()).has_gap, (await poll()).has_gap]).toEqual([undefined, true]);
    });
  });
}

/** Writes the same keys at the same revisions to any cluster. */
async function fill(cluster: Cluster): Promise<void> {
  for (const key of [
    "\0",
    "/",
    "//",
    "/a",
    "/a/",
    "/a/b",
    "/a0",
    "/again",
    "\xff/\xff",
    "\xff\xff",
  ])
    await cluster.call("kv/put", { key: base64(Buffer.from(key, "latin1")) });
  await cluster.call("kv/deleterange", { key: base64("/again") });
  for (let first = 0; first < 5000; first += 125)
    await cluster.putMany(125, (at) => [
      `/many/${(first + at) % 25}/${first + at}`,
      `v${first + at}`,
    ]);
  for (let ID = 1; ID <= 110; ID++) {
    await cluster.call("lease/grant", { ID, TTL: 600 });
    await cluster.put({ "/often": String(ID) }, "v3", String(ID));
  }
  await cluster.put({
    "/again": "back",
    "/pod": '{"apiVersion":"v1","kind":"Pod","metadata":{"name":"a"}}',
  });
}

test("no write goes to a member that was wiped", async ({ access, startCluster }) => {
  const cluster = await startCluster(3);
  const [wiped] = cluster.members;
  const running = await access.etcdctl(endpoints(cluster));
  const put = async (server: Server) => (await post(server, "kv/put", { key: base64("k") })).status;
  await restart(wiped, [
    `--data-dir=${test.info().outputPath("empty")}`,
    `--initial-cluster=${wiped.name}=${flagOf(wiped, "listen-peer-urls")}`,
  ]);
  await cluster.put({ other: "cluster" });
  expect(await put(running)).not.toBe(200);
  for (const server of [running, await access.etcdctl(endpoints(cluster))]) {
    expect((await browse(server, "session", {})).member_name).not.toBe(wiped.name);
    await expect.poll(() => put(server)).toBe(200);
  }
  expect(await cluster.call("kv/range", { key: base64("k") })).not.toHaveProperty("kvs");
});
