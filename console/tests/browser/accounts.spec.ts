/** One's own password, certificate-only users, and permissions on all keys. */

import { execFileSync } from "node:child_process";
import { expect } from "@playwright/test";
import { undo } from "../harness/bulk";
import { base64, freePorts, ownAddress, passwordOf } from "../harness/cluster";
import { STORES, test } from "../harness/fixtures";
import { servePageFiles } from "../harness/page-files";
import { Ui } from "../harness/ui";

for (const [store, user] of [
  ["v3", "root"],
  ["v2", "root"],
  ["v3", "ann"],
] as const) {
  test(`${store}: ${user} changes their own password and stays signed in`, async ({
    ui,
    startCluster,
  }) => {
    const cluster = await (await startCluster(1)).enableAuth();
    await cluster.addUser("ann", { "/app/": "READWRITE" });
    const accepts = async (password: string) => {
      const response = await (store === "v2"
        ? fetch(`${cluster.url}/v2/keys/`, {
            headers: { authorization: `Basic ${base64(`${user}:${password}`)}` },
          })
        : fetch(`${cluster.url}/v3/auth/authenticate`, {
            method: "POST",
            body: JSON.stringify({ name: user, password }),
          }));
      return response.ok;
    };
    await ui.open(cluster, `users?store=${store}`, user);
    await ui.click("changeOwnPassword");
    for (const name of ["newPassword", "passwordAgain"] as const) await ui.field(name).fill("next");
    await ui.enter("currentPassword", "wrong");
    await ui.sees("wrongCurrentPassword");
    await ui.audit();
    await ui.field("currentPassword").fill(passwordOf(user));
    await ui.click("changePassword");
    await ui.sees("passwordChanged", { name: user });
    await ui.go(`keys?store=${store}&key=/app/k`);
    await ui.type("v");
    await ui.save();
    expect([await accepts("next"), await accepts(passwordOf(user))]).toEqual([true, false]);
  });
}

type V2Role = { permissions: { kv: { read: string[] | null } } };

for (const store of STORES) {
  test(`${store}: a role is granted all keys`, async ({ ui, cluster, home }) => {
    const user = `all-${home.slice(1, -1)}`;
    await cluster.addUser(user, {});
    const permissions = async () =>
      store === "v2"
        ? (await cluster.v2<V2Role>("GET", `auth/roles/${user}`)).permissions.kv.read
        : (await cluster.call<{ perm?: object[] }>("auth/role/get", { role: user })).perm;
    await ui.open(cluster, `users?store=${store}`);
    const role = ui.page.getByRole("table", { name: ui.t("roles") }).locator(ui.account(user));
    await ui.choose("addPermission", "moreActions", role);
    await ui.field("grantAllKeys").check();
    await ui.audit();
    await ui.confirm("addPermission");
    const all = store === "v2" ? "/*" : { key: base64("\0"), range_end: base64("\0") };
    expect(await permissions()).toEqual([all]);
    await undo(ui);
    expect((await permissions()) ?? []).toEqual([]);
  });
}

test("v3: a certificate-only user authenticates with a certificate, and never with a password", async ({
  ui,
  startCluster,
  playwright,
  browser,
}, info) => {
  const certPath = info.outputPath("tls.crt");
  const keyPath = info.outputPath("tls.key");
  const request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=robot";
  execFileSync("openssl", [...request.split(" "), "-out", certPath, "-keyout", keyPath], {
    stdio: "pipe",
  });
  const host = ownAddress();
  const origin = `https://${host}:${await freePorts(host, 1)}`;
  const cluster = await startCluster(1, [
    `--cert-file=${certPath}`,
    `--key-file=${keyPath}`,
    `--trusted-ca-file=${certPath}`,
    "--client-cert-auth",
    `--listen-console-urls=${origin}`,
  ]);
  await ui.open(await cluster.enableAuth(), "users");
  await ui.click("addUser");
  await ui.field("userName", ui.dialog).fill("robot");
  await ui.field("certificateOnly").check();
  await ui.audit();
  await ui.confirm("addUser");
  await cluster.call("auth/user/grant", { user: "robot", role: "root" });
  const withCertificate = {
    ignoreHTTPSErrors: true,
    clientCertificates: [{ origin, certPath, keyPath }],
  };
  const robot = await playwright.request.newContext(withCertificate);
  const data = { key: base64("/app/k"), value: base64("v") };
  await expect(await robot.post(`${origin}/console/api/v3/kv/put`, { data })).toBeOK();
  await robot.dispose();
  expect(await cluster.content("/app/")).toEqual({ k: "v" });

  const context = await browser.newContext(withCertificate);
  await servePageFiles(context);
  const signedIn = new Ui(await context.newPage(), ui.language);
  await signedIn.open({ url: origin }, "keys?key=/app/k", "");
  await expect(signedIn.page.locator(".account > button")).toHaveText("robot");
  await signedIn.type("!");
  await signedIn.save();
  await context.close();
  expect(await cluster.content("/app/")).toEqual({ k: "v!" });

  await ui.choose("changePassword", "moreActions", ui.account("robot"));
  await ui.field("password").fill("p");
  await ui.enter("passwordAgain", "p");
  await ui.sees("hasNoPassword", { name: "robot" });
  for (const password of ["", "p"])
    await expect(cluster.call("auth/authenticate", { name: "robot", password })).rejects.toThrow(
      "no password user",
    );
});
