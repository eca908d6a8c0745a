/** A change of access shows its real effect. */

import { expect } from "@playwright/test";
import type { MessageName } from "../../src/messages";
import { loseResponse, onNextWrite } from "../harness/actions";
import { undo } from "../harness/bulk";
import { base64, type Cluster, passwordOf } from "../harness/cluster";
import { STORES, test } from "../harness/fixtures";
import type { Ui } from "../harness/ui";

const onPrefix = (ui: Ui, prefix: string, access: MessageName) =>
  `${ui.t("keysWithPrefix", { prefix })} · ${ui.t(access)}`;

const remove = (ui: Ui, role: string, permission: string) =>
  ui
    .account(role)
    .getByRole("button", { name: ui.t("removePermission", { permission }), exact: true })
    .click();

const effects = (ui: Ui) => ui.dialog.getByRole("listitem");

/** The status with which a client without a login reads a v2 key. */
const guestReads = async ({ url }: Cluster) => (await fetch(`${url}/v2/keys/k`)).status;

async function withV2Root(cluster: Cluster): Promise<Cluster> {
  await cluster.put({ "/k": "v" }, "v2");
  await cluster.v2("PUT", "auth/users/root", { user: "root", password: passwordOf("root") });
  return cluster;
}

test("enabling v2 auth closes the role guest, unless the user keeps it", async ({
  ui,
  startCluster,
}) => {
  const cluster = await withV2Root(await startCluster(1));
  const permission = onPrefix(ui, "/", "READWRITE");
  await ui.open(cluster, "users?store=v2", "");
  await ui.click("enableAuth");
  await ui.field("closeGuestRole").uncheck();
  await ui.sees("guestsKeep", { permissions: permission });
  await expect(effects(ui)).toHaveCount(0);

  await ui.field("closeGuestRole").check();
  await expect(effects(ui)).toHaveText([ui.t("losesAccess", { who: ui.t("anybody"), permission })]);
  await ui.audit();
  await ui.click("enableAuth", ui.dialog);
  await ui.signIn("root");
  expect(await guestReads(cluster)).toBe(401);
});

test("enabling auth is noticed after a lost response", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.call("auth/user/add", { name: "root", password: passwordOf("root") });
  await cluster.call("auth/user/grant", { user: "root", role: "root" });
  await ui.open(cluster, "users", "");
  await ui.click("enableAuth");
  await onNextWrite(ui, loseResponse);
  await ui.click("enableAuth", ui.dialog);
  await ui.signIn("root");
  await expect(ui.dialog).toHaveCount(0);
});

test("removing the write access of guests lets them in only on request", async ({
  ui,
  startCluster,
}) => {
  const cluster = await withV2Root(await startCluster(1));
  await cluster.v2("PUT", "auth/enable");
  await cluster.enableV3Auth();
  await ui.open(cluster, "users?store=v2");

  await remove(ui, "guest", onPrefix(ui, "/", "WRITE"));
  await expect(effects(ui)).toHaveText([ui.t("noEffect")]);
  await ui.confirm("remove");
  expect(await guestReads(cluster)).toBe(401);
  await undo(ui);
  expect(await guestReads(cluster)).toBe(401);

  await remove(ui, "guest", onPrefix(ui, "/", "WRITE"));
  await ui.field("admitGuests").check();
  const gain = { who: ui.t("anybody"), permission: onPrefix(ui, "/", "READ") };
  await expect(effects(ui)).toHaveText([ui.t("gainsAccess", gain)]);
  await ui.audit();
  await ui.confirm("remove");
  expect(await guestReads(cluster)).toBe(200);
});

for (const store of STORES) {
  test(`${store}: write is added beside read, and taken away without it`, async ({
    ui,
    cluster,
    home,
  }) => {
    const name = `both-${home.slice(1, -1)}`;
    const access = () =>
      cluster.call("etch/permitted", { v2: store === "v2", user: name, key: base64(`${home}k`) });
    await cluster.addUser(name, { [home]: "READ" });
    await ui.open(cluster, `users?store=${store}`);
    const role = ui.page.getByRole("table", { name: ui.t("roles") }).locator(ui.account(name));
    await ui.choose("addPermission", "moreActions", role);
    await ui.field("key", ui.dialog).fill(home);
    await ui.field("access", ui.dialog).selectOption("WRITE");
    const change = { who: name, permission: onPrefix(ui, home, "WRITE") };
    await expect(effects(ui)).toHaveText([ui.t("gainsAccess", change)]);
    await ui.confirm("addPermission");
    expect(await access()).toEqual({ reading_roles: [name], writing_roles: [name] });

    await remove(ui, name, onPrefix(ui, home, store === "v3" ? "READWRITE" : "WRITE"));
    if (store === "v3") await ui.field("access", ui.dialog).selectOption("WRITE");
    await expect(effects(ui)).toHaveText([ui.t("losesAccess", change)]);
    await ui.confirm("remove");
    expect(await access()).toEqual({ reading_roles: [name] });

    await ui.go(`keys?store=${store}&key=${home}k&tab=access`);
    await expect(ui.account(name).getByRole("cell")).toHaveText([name, "–"]);
    await expect(ui.account("root").getByRole("cell")).toHaveText(["root", "root"]);
    await ui.audit();
  });
}

test("the table follows other clients, and tells similar names and keys apart", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  await ui.open(cluster, "users", "");
  await ui.sees("noUsers");
  for (const name of ["alice", "alice "])
    await cluster.call("auth/user/add", { name, password: "p" });
  await cluster.call("auth/role/add", { name: "team" });
  for (const [key, range_end] of [
    ["/team/", "/team0"],
    ["/team/*", ""],
  ].map((it) => it.map(base64)))
    await cluster.call("auth/role/grant", { name: "team", perm: { key, range_end } });

  await expect(ui.page.getByRole("rowheader")).toHaveText(["alice", "alice\\x20", "team"]);
  await expect(ui.account("team").locator(".tag")).toContainText([
    onPrefix(ui, "/team/", "READ"),
    ui.t("oneKey", { key: "/team/*" }),
  ]);
});

test("a change whose effect has grown since its preview is not made", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  await cluster.addUser("ann", { "/a/": "READ" });
  await cluster.call("auth/user/add", { name: "bob", password: "p" });
  await ui.open(cluster, "users", "");
  await remove(ui, "ann", onPrefix(ui, "/a/", "READ"));

  // The table is kept from following.
  await ui.page.route("**/auth/status", () => {});
  await cluster.call("auth/user/grant", { user: "bob", role: "ann" });
  await ui.click("remove", ui.dialog);
  await ui.sees("effectChanged");
  expect(await cluster.call("auth/role/get", { role: "ann" })).toHaveProperty("perm");
});

test("a failure stays visible when its cause removes the dialog", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.addUser("ann", { "/a/": "READ" });
  await ui.open(cluster, "users", "");
  await ui.page.getByRole("button", { name: ui.t("revokeRole", { role: "ann" }) }).click();
  await onNextWrite(ui, async (route) => {
    await cluster.call("auth/user/delete", { name: "ann" });
    await route.continue();
  });
  await ui.confirm("remove");
  const action = `${ui.t("revokeRole", { role: "ann" })} ${ui.t("forAccount", { name: "ann" })}`;
  await expect(ui.toasts.getByRole("alert")).toContainText(ui.t("actionFailed", { action }));
});

test("an Undo gives no access that a later change has added", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.addUser("ann", { "/a/": "READ" });
  await ui.open(cluster, "users", "");
  await ui.page.getByRole("button", { name: ui.t("revokeRole", { role: "ann" }) }).click();
  await ui.confirm("remove");
  await cluster.call("auth/role/grant", { name: "ann", perm: { key: base64("/secret") } });
  await ui.click("undoThis");
  await ui.sees("undoWouldOpen");
  expect(await cluster.call("auth/user/get", { name: "ann" })).not.toHaveProperty("roles");
});

test("Undo of a deleted role gives it to nobody who should not have it", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  await cluster.addUser("ann", { "/a/": "READ" });
  const deleteRole = async (store: string) => {
    await ui.open(cluster, `users?store=${store}`, "");
    await ui.choose("delete", "moreActions", ui.account("ann").last());
    await ui.confirm("delete");
  };

  await deleteRole("v3");
  await cluster.addUser("bob", {});
  await cluster.call("auth/role/add", { name: "ann" });
  await cluster.call("auth/user/grant", { user: "bob", role: "ann" });
  await ui.click("undoThis");
  await ui.sees("undoWouldOpen");
  expect(await cluster.call("auth/role/get", { role: "ann" })).not.toHaveProperty("perm");

  // In v2, users keep the name of a deleted role until somebody revokes it.
  await ui.page.reload();
  await deleteRole("v2");
  await cluster.v2("PUT", "auth/users/ann", { user: "ann", revoke: ["ann"] });
  await ui.click("undoThis");
  await ui.sees("accountUndone");
  expect(await cluster.v2("GET", "auth/users/ann")).not.toHaveProperty("roles.0");
});

test("v2 auth is not enabled if guests would get more than was shown", async ({
  ui,
  startCluster,
}) => {
  const cluster = await withV2Root(await startCluster(1));
  const permissions = { kv: { read: ["/public/*"] } };
  await cluster.v2("PUT", "auth/roles/guest", { role: "guest", permissions });
  await ui.open(cluster, "users?store=v2", "");
  await ui.click("enableAuth");
  await ui.field("closeGuestRole").uncheck();
  // The page's polling must not show the change first.
  const clicked = Promise.withResolvers<void>();
  await ui.page.route("**/v2/auth/**", (route) => clicked.promise.then(() => route.fallback()));
  await cluster.v2("PUT", "auth/roles/guest", { role: "guest", grant: { kv: { read: ["/*"] } } });
  await ui.click("enableAuth", ui.dialog);
  clicked.resolve();
  await ui.sees("effectChanged");
  expect(await cluster.v2("GET", "auth/enable")).toEqual({ enabled: false });
});

for (const [flags, warning, state] of [
  [[], "v2WillNeedRoot", "v2NeedsV3Root"],
  [["--enable-v2=true"], "v2StaysOpen", "authOff"],
] as const) {
  test(`enabling v3 auth says what becomes of v2: ${warning}`, async ({ ui, startCluster }) => {
    const cluster = await withV2Root(await startCluster(1, [...flags]));
    await cluster.call("auth/user/add", { name: "root", password: passwordOf("root") });
    await cluster.call("auth/user/grant", { user: "root", role: "root" });
    await ui.open(cluster, "users", "");
    await ui.click("enableAuth");
    await ui.sees(warning);
    await ui.click("enableAuth", ui.dialog);
    await ui.signIn("root");
    await ui.go("users?store=v2");
    await ui.sees(state);
    expect(await guestReads(cluster)).toBe(state === "authOff" ? 200 : 401);
  });
}
