/** Signing in, and users, roles and permissions. */

import { expect } from "@playwright/test";
import { passwordOf } from "../harness/cluster";
import { STORES, test } from "../harness/fixtures";

for (const store of STORES) {
  test(`${store}: users and roles are managed, and asked about`, async ({ ui, cluster, home }) => {
    const [user, role] = [`user-${home.slice(1, -1)}`, `role-${home.slice(1, -1)}`];
    const row = ui.account;
    const ask = async (key: string) => {
      await ui.field("userName").fill(user);
      await ui.enter("key", key);
    };
    await ui.open(cluster, `users?store=${store}`);
    await ui.click("addRole");
    await ui.field("name", ui.dialog).fill(role);
    await ui.confirm("addRole");
    await ui.choose("addPermission", "moreActions", row(role));
    await ui.field("key", ui.dialog).fill(home);
    await ui.confirm("addPermission");
    await ui.click("addUser");
    await ui.field("userName", ui.dialog).fill("root");
    await ui.field("password", ui.dialog).fill("first");
    await ui.field("passwordAgain").fill("first");
    await ui.click("addUser", ui.dialog);
    await ui.sees("nameTaken", { name: "root" });
    await ui.field("userName", ui.dialog).fill(user);
    await ui.field("passwordAgain").fill("frist");
    await ui.click("addUser", ui.dialog);
    await ui.sees("passwordsDiffer");
    await ui.field("passwordAgain").fill("first");
    await ui.confirm("addUser");
    await ui.choose("grantRole", "moreActions", row(user));
    await ui.field("role", ui.dialog).selectOption(role);
    await ui.confirm("grantRole");
    await ui.choose("changePassword", "moreActions", row(user));
    await ui.field("password", ui.dialog).fill(passwordOf(user));
    await ui.field("passwordAgain").fill(passwordOf(user));
    await ui.confirm("changePassword");

    await ask(`${home}k`);
    await ui.sees("mayRead", { user, roles: role });
    await ui.sees("mayNotWrite", { user });
    await ui.audit();
    await ask(`${home.slice(0, -1)}2/k`);
    await ui.sees("mayNotRead", { user });

    await ui.signOut();
    await ui.signIn(user);
    await ui.go(`users?store=${store}`);
    const permission = `${ui.t("keysWithPrefix", { prefix: home })} · ${ui.t("READ")}`;
    await expect(ui.page.getByRole("listitem")).toHaveText([permission]);
    await ui.signOut();
    await ui.signIn("root");

    await row(role)
      .getByRole("button", { name: ui.t("removePermission", { permission }) })
      .click();
    await ui.confirm("remove");
    await expect(row(role)).not.toContainText(home);
    await ui.click("undoThis", ui.toasts);
    await expect(row(role)).toContainText(permission);
    await ui.choose("delete", "moreActions", row(role));
    await ui.confirm("delete");
    await expect(row(role)).toHaveCount(0);
    const deleted = ui.toasts.getByText(ui.t("accountDeleted", { name: role }));
    await ui.click("undoThis", deleted.locator(".."));
    await expect(row(role)).toContainText(permission);
    await row(user)
      .getByRole("button", { name: ui.t("revokeRole", { role }) })
      .click();
    await ui.confirm("remove");
    await expect(row(user)).not.toContainText(role);
    for (const name of [user, role]) {
      await ui.choose("delete", "moreActions", row(name));
      await ui.confirm("delete");
      await expect(row(name)).toHaveCount(0);
    }
  });
}

test("Undo acts on the store of the change, also after a switch to the other", async ({
  ui,
  cluster,
  home,
}) => {
  const name = `twin-${home.slice(1, -1)}`;
  await cluster.v2("PUT", `auth/roles/${name}`, { role: name });
  await ui.open(cluster, "users");
  await ui.click("addRole");
  await ui.field("name", ui.dialog).fill(name);
  await ui.confirm("addRole");
  await ui.go("users?store=v2");
  await ui.click("undoThis", ui.toasts);
  await ui.sees("accountUndone");
  expect((await cluster.call<{ roles?: string[] }>("auth/role/list")).roles ?? []).not.toContain(
    name,
  );
  expect(await cluster.v2("GET", `auth/roles/${name}`)).toMatchObject({ role: name });
});

test("a wrong password is refused, and an expired session keeps what was typed", async ({
  ui,
  cluster,
  home,
}) => {
  const user = `user${home.slice(1, -1)}`;
  await cluster.addUser(user, { [home]: "READWRITE" });
  await ui.open(cluster, `keys?key=${home}k`, "");
  await ui.field("userName").fill(user);
  await ui.enter("password", "wrong");
  await ui.sees("wrongPassword");
  await ui.audit();
  await ui.signIn(user);
  await ui.type("typed before");
  await cluster.call("auth/user/changepw", { name: user, password: "changed" });
  await ui.signIn(user, "changed");
  await ui.type(" and after");
  await ui.save();
  expect(await cluster.content(home)).toEqual({ k: "typed before and after" });
});

test("auth is turned on in the console, and v2 then takes the root of v3", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  await cluster.put({ "/k": "old world" }, "v2");
  await ui.open(cluster, "users", "");
  await ui.click("addUser");
  await ui.field("userName", ui.dialog).fill("root");
  for (const name of ["password", "passwordAgain"] as const)
    await ui.field(name).fill(passwordOf("root"));
  await ui.confirm("addUser");
  await ui.click("enableAuth");
  await ui.click("enableAuth", ui.dialog);
  await ui.signIn("root");
  await expect(ui.toasts).toBeEmpty();
  await ui.go("keys?store=v2&key=/k");
  await ui.type("!");
  await ui.save();
});

test("without a leader, sign-in says why it cannot work", async ({ ui, startCluster }) => {
  const cluster = await (await startCluster(2, ["--election-timeout=2000"])).enableAuth();
  await cluster.members[1]?.kill();
  await expect.poll(() => cluster.call("etch/session")).not.toHaveProperty("has_leader");
  await ui.open(cluster, "overview", "");
  await expect(ui.dialog).toContainText(ui.t("signInWithoutLeader"));
});
