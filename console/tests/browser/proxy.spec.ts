/** The console behind nginx, and at closed addresses. The tests follow the advice that the page shows. */

import { expect } from "@playwright/test";
import { documentedLocation, PROXY_LOGIN, readValue, test } from "../harness/access";
import { pickFile } from "../harness/bulk";
import { base64, freePorts, ownAddress } from "../harness/cluster";
import type { Ui } from "../harness/ui";

test.use({ ignoreHTTPSErrors: true, httpCredentials: PROXY_LOGIN });

const PUT = { method: "POST", body: JSON.stringify({ key: base64("/k") }) };
const BASIC_AUTH = "auth_basic etcd; auth_basic_user_file htpasswd;";

/** Returns the part of the page's advice that matches. */
async function advised(ui: Ui, pattern: RegExp): Promise<string> {
  return pattern.exec(await ui.page.getByText(pattern).first().innerText())?.[0] ?? "";
}

async function write(ui: Ui, value: string): Promise<void> {
  await ui.replaceText(value);
  await ui.save();
}

test("a visitor through a proxy on loopback is not local", async ({ ui, access, startCluster }) => {
  const cluster = await startCluster(1);
  const proxy = (more: string) =>
    access.nginx("https", `location / { proxy_pass ${cluster.url}; ${more} }`);
  for (const more of [
    "",
    "proxy_http_version 1.1;",
    "proxy_set_header X-Forwarded-For $remote_addr;",
  ]) {
    await ui.open(await proxy(more), "keys?key=/k", "");
    const statuses = await ui.page.evaluate(
      async (put) => [
        (await fetch("api/v3/kv/put", put)).status,
        (await fetch("api/v2/keys/k", { method: "PUT" })).status,
      ],
      PUT,
    );
    expect(statuses, more).toEqual([403, 403]);
    await ui.sees("readOnlyBehindProxy");
  }
  // A script sends neither Origin nor Referer.
  for (const more of [
    "proxy_http_version 1.0;",
    "proxy_http_version 1.1; proxy_set_header X-Forwarded-For $remote_addr;",
  ]) {
    const { url } = await access.nginx("http", `location / { proxy_pass ${cluster.url}; ${more} }`);
    const response = await fetch(
      `${url.replace("proxy.test", "127.0.0.1")}/console/api/v3/kv/put`,
      PUT,
    );
    expect(response.status, more).toBe(403);
  }
  expect(await cluster.pair("/k")).toBeUndefined();
});

test("a proxy's own pages reach the APIs: with TLS at once, without it by --console-hosts", async ({
  page,
  access,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  const statusAt = async (scheme: "http" | "https", more = "") => {
    const { url } = await access.nginx(scheme, `location / { proxy_pass ${cluster.url}; ${more} }`);
    await page.goto(`${url}/version`);
    return page.evaluate((put) => fetch("/v3/kv/put", put).then((it) => it.status), PUT);
  };
  expect(await statusAt("https")).toBe(200);
  expect(await statusAt("https", "proxy_set_header Host $host;")).toBe(200);
  expect(await statusAt("http")).toBe(403);
  await cluster.members[0].restart("--console-hosts=proxy.test");
  expect(await statusAt("http")).toBe(200);
});

test("without TLS, the advice leads from a bare proxy_pass to a large write", async ({
  ui,
  access,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  let directives = `proxy_pass ${cluster.url};`;
  const reopenWith = async (more: string) => {
    directives += more;
    await ui.open(await access.nginx("http", `location / { ${directives} }`), "keys", "");
  };
  const value = "x".repeat(900_000);
  const pickLargeFile = async () => {
    await ui.click("import");
    await pickFile(ui, "keys.json", Buffer.from(JSON.stringify({ "/k": value })));
  };
  await reopenWith("");
  await reopenWith(await advised(ui, /proxy_set_header .*;/));
  await cluster.members[0].restart(await advised(ui, /--console-hosts=\S+/));
  await cluster.members[0].restart(await advised(ui, /--console-write=true/));
  await reopenWith(BASIC_AUTH);
  await pickLargeFile();
  await ui.click("import", ui.dialog);
  await reopenWith(await advised(ui, /client_max_body_size .*;/));
  await pickLargeFile();
  await ui.confirm("import");
  expect((await cluster.pair("/k"))?.value.length).toBe(value.length);
});

test("the guide's proxy: a sub-path, auth_basic, sign-in to both stores, and the member down", async ({
  ui,
  access,
  startCluster,
}) => {
  const cluster = await (await startCluster(1)).enableAuth();
  const { url } = await access.nginx("https", documentedLocation(cluster));
  await ui.open({ url: `${url}/etcd` }, "keys?store=v2&key=/app/k");
  await write(ui, "two");
  expect(await cluster.content("/app/", "v2")).toEqual({ k: "two" });
  const withStaleToken = { ...PUT, headers: { "etch-authorization": "stale.1" } };
  const status = (put: RequestInit) => fetch("api/v3/kv/put", put).then((it) => it.status);
  expect(await ui.page.evaluate(status, withStaleToken)).toBe(403);

  await ui.go("keys?key=/app/k");
  await ui.sees("absent");
  await ui.replaceText("three");
  await cluster.members[0].kill();
  await ui.sees("offline");
  await expect(ui.page.getByRole("main")).not.toContainText("Bad Gateway");
  await cluster.members[0].start();
  await expect(ui.page.getByText(ui.t("offline"))).toHaveCount(0);
  await ui.click("save");
  await cluster.logIn();
  await expect.poll(() => cluster.content("/app/")).toEqual({ k: "three" });
});

for (const cause of ["closedByCertificates", "closedListener"] as const) {
  test(`${cause}: the advised command opens the console`, async ({ ui, access, startCluster }) => {
    const cluster = await startCluster(1);
    const host = ownAddress();
    const url = `http://${host}:${await freePorts(host, 1)}`;
    const listen = `--listen-console-urls=${url}`;
    const socket = `unix://${cluster.directory}/client`;
    let flags = [`--endpoints=${socket}`];
    if (cause === "closedByCertificates") flags = await access.requireCertificates(cluster, listen);
    else await cluster.members[0].restart(listen, `--listen-client-urls=${socket}`);
    await ui.open({ url }, "keys", "");
    await ui.sees(cause);
    await ui.audit();
    const names = (await advised(ui, /etcdctl console .*/)).match(/--\w+=/g) ?? [];
    const filledIn = names.flatMap((name) => flags.filter((flag) => flag.startsWith(name)));
    await ui.open(await access.etcdctl(...filledIn), "keys?key=/k", "");
    await write(ui, "inside");
    expect(readValue(flags, "/k")).toBe("inside");
  });
}
