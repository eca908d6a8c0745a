/** Every action of the page that writes, and a store on which each can be performed. */

import { expect, type Locator, type Request, type Route } from "@playwright/test";
import type { MessageName } from "../../src/messages";
import type { Access } from "../../src/model/access";
import { choose, pickFile } from "./bulk";
import { base64, type Cluster } from "./cluster";
import { below } from "./fixtures";
import type { Ui } from "./ui";

/** Does all but the last click, and returns the button for that. */
type Prepare = (ui: Ui) => Promise<Locator>;
export type Action = [link: string, prepare: Prepare, onlyIn?: "v3"];

export async function perform(ui: Ui, prepare: Prepare): Promise<void> {
  const messages = ui.toasts.locator(".toast").last();
  const earlier = await messages.elementHandles();
  await (await prepare(ui)).click();
  await expect(ui.dialog).toBeHidden();
  const isNew = (toast: Element, [old]: unknown[]) => toast !== old;
  await expect.poll(() => messages.evaluate(isNew, earlier)).toBe(true);
}

const [LEASE, HOLDER] = ["7", "8"];
const KEY = "keys?key=/app/a";
const FOLDER = "keys?folder=/app/";

/** Opens a dialog, and fills in its fields. */
const dialog =
  (
    open: (ui: Ui) => Promise<unknown>,
    confirm: MessageName,
    fields: Partial<Record<MessageName, string>> = {},
  ): Prepare =>
  async (ui) => {
    await open(ui);
    for (const [name, value] of Object.entries(fields)) {
      const field = ui.field(name as MessageName, ui.dialog);
      await (["access", "role", "keyExpires"].includes(name)
        ? field.selectOption(value)
        : field.fill(value));
    }
    if (fields.destination || fields.revertTo) await ui.click("preview");
    return ui.button(confirm, ui.dialog);
  };
const button = (name: MessageName, fields = {}, confirm = name) =>
  dialog((ui) => ui.button(name).first().click(), confirm, fields);
export const menu = (name: MessageName, fields = {}) =>
  dialog((ui) => choose(ui, name), name, fields);
export const accountMenu = (account: string, name: MessageName, fields = {}) =>
  dialog((ui) => ui.choose(name, "moreActions", ui.account(account)), name, fields);
const permit = (key: string, access: Access) =>
  accountMenu("dev", "addPermission", { key, access });
const removeLastTag = (account: string) =>
  dialog((ui) => ui.account(account).getByText("×").last().click(), "remove");
const edit: Prepare = (ui) => ui.type("!").then(() => ui.button("save"));
const importFile = async (ui: Ui) => {
  await choose(ui, "import");
  await ui.field("replaceExisting").check();
  await pickFile(ui, "a.json", Buffer.from('{"timed": "x", "new": {"c": "x"}}'));
};

/** The actions that offer Undo. */
export const ACTIONS = {
  "create a key": ["keys?key=/new/deep/k", edit],
  "edit a key": ["keys?key=/app/timed", edit],
  "set a TTL": [KEY, button("setExpiry", { timeToLive: "1h" }, "applyExpiry")],
  "remove a TTL": [
    "keys?key=/app/timed",
    button("setExpiry", { keyExpires: "never" }, "applyExpiry"),
  ],
  "restore a value": ["keys?key=/app/gone&tab=history", async (ui) => ui.restoreButton],
  "delete a key": [KEY, menu("delete")],
  "delete a folder": [FOLDER, menu("delete")],
  duplicate: [FOLDER, menu("duplicate", { destination: "/far/away" })],
  move: [FOLDER, menu("move", { destination: "/far/away" })],
  import: [FOLDER, dialog(importFile, "import")],
  "revert a folder": [FOLDER, menu("revertFolder", { revertTo: "2" }), "v3"],
  "revert a change": ["changes?prefix=/app/", button("revertToBefore", {}, "revertFolder"), "v3"],
  "revoke a lease": [`leases?id=${LEASE}`, button("revoke"), "v3"],
  "add a user": [
    "users?",
    button("addUser", { userName: "bob", password: "p", passwordAgain: "p" }),
  ],
  "add a role": ["users?", button("addRole", { name: "ops" })],
  "delete a role": ["users?", accountMenu("dev", "delete")],
  "grant a role": ["users?", accountMenu("ann", "grantRole", { role: "root" })],
  "revoke a role": ["users?", removeLastTag("ann")],
  "add a permission": ["users?", permit("/new/", "READWRITE")],
  "change a permission": ["users?", permit("/app/", "WRITE")],
  "change a permission that shares its key": ["users?", permit("/b/", "WRITE"), "v3"],
  "remove a permission": ["users?", removeLastTag("dev")],
} satisfies Record<string, Action>;

export const FINAL_ACTIONS = {
  "delete a user": ["users?", accountMenu("ann", "delete")],
  "change a password": [
    "users?",
    accountMenu("ann", "changePassword", { password: "q", passwordAgain: "q" }),
  ],
  "release a lock": ["locks?", button("release"), "v3"],
  compact: ["cluster?", button("compact", { revision: "3" }), "v3"],
  defragment: ["cluster?", button("defragment"), "v3"],
  "add a member": [
    "cluster?",
    button("addMember", { name: "new", peerUrl: "http://127.0.0.1:1" }),
    "v3",
  ],
} satisfies Record<string, Action>;

export async function seed(cluster: Cluster, store: string): Promise<Cluster> {
  await cluster.put(below("/app/", { a: "1", "deep/b": "2", gone: "3" }), store);
  if (store === "v2") {
    await cluster.v2("PUT", "keys/app/timed", { value: "4", ttl: 3600 });
    await cluster.v2("DELETE", "keys/app/gone");
    const permissions = { kv: { read: ["/app/*", "/b/"], write: ["/c/*"] } };
    await cluster.v2("PUT", "auth/roles/dev", { role: "dev", permissions });
    await cluster.v2("PUT", "auth/users/ann", { user: "ann", password: "p", roles: ["dev"] });
    return cluster;
  }
  await cluster.call("lease/grant", { ID: LEASE, TTL: 3600 });
  await cluster.put({ "/app/timed": "4" }, store, LEASE);
  await cluster.call("lease/grant", { ID: HOLDER, TTL: 3600 });
  await cluster.put({ [`/locks/db/${HOLDER}`]: "" }, store, HOLDER);
  await cluster.call("kv/deleterange", { key: base64("/app/gone") });
  await cluster.call("auth/role/add", { name: "dev" });
  for (const range of [
    ["/app/", "/app0"],
    ["/b/", ""],
    ["/b/", "/b0"],
    ["/c", "/c\0"],
  ]) {
    const [key, range_end] = range.map(base64);
    await cluster.call("auth/role/grant", { name: "dev", perm: { key, range_end } });
  }
  await cluster.call("auth/user/add", { name: "ann", password: "p" });
  await cluster.call("auth/user/grant", { user: "ann", role: "dev" });
  return cluster;
}

/** Returns all keys, leases, users and roles, without revisions and remaining times. */
export async function stateOf(cluster: Cluster, store: string): Promise<unknown> {
  const responses = await Promise.all(
    store === "v2"
      ? ["keys/?recursive=true&sorted=true", "auth/users", "auth/roles"].map((path) =>
          cluster.v2("GET", path),
        )
      : [
          cluster.call("kv/range", { key: base64("\0"), range_end: base64("\0") }),
          cluster
            .call<{ leases?: { ID: string }[] }>("lease/leases")
            .then(({ leases = [] }) => leases.toSorted((a, b) => Number(a.ID) - Number(b.ID))),
          ...["auth/user/list", "auth/role/list"].map((it) => cluster.call(it)),
          cluster.call("auth/user/get", { name: "ann" }).catch(() => null),
          cluster.call("cluster/member/list").then((it) => (it as { members: [] }).members.length),
          cluster.call("auth/role/get", { role: "dev" }).catch(() => null),
        ],
  );
  const varies = /^(header|version|ttl|expiration)$|revision$|Index$/;
  const isRandomId = (name: string, value: unknown) =>
    /^(ID|lease)$/.test(name) && String(value).length > 1;
  return JSON.parse(
    JSON.stringify(responses),
    (name, value) => varies.test(name) || isRandomId(name, value) || value,
  );
}

/** Whether a request of the page changes anything. A new lease only prepares a change. */
export function writes(request: Request): boolean {
  const { pathname } = new URL(request.url());
  if (pathname.includes("/api/v2/")) return request.method() !== "GET";
  if (pathname.endsWith("/kv/txn")) return Boolean(request.postDataJSON().compare);
  if (pathname.endsWith("/alarm")) return request.postDataJSON().action !== "GET";
  const ofAccounts = /\/(add|delete|grant|revoke|changepw|change-password|enable)$/;
  const ofCluster = /\/(promote|remove|make-leader|compaction|defragment)$/;
  return (
    !pathname.endsWith("lease/grant") && [ofAccounts, ofCluster].some((it) => it.test(pathname))
  );
}

/** Passes the page's next write to `disturb`, which must end the route. */
export async function onNextWrite(ui: Ui, disturb: (route: Route) => Promise<void>): Promise<void> {
  let isDone = false;
  await ui.page.route(/\/api\/v\d\//, (route) => {
    if (isDone || !writes(route.request())) return route.fallback();
    isDone = true;
    return disturb(route);
  });
}

export async function loseResponse(route: Route): Promise<void> {
  await route.fetch();
  await route.abort();
}
