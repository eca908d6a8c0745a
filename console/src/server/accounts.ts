/** Users and roles of either store. */

import {
  type Access,
  type AccountList,
  accessOf,
  type Grant,
  grantsOf,
  isOneKey,
  named,
  onSpan,
} from "../model/access";
import { type Bytes, fromBase64, fromText, toBase64, toText } from "../model/bytes";
import { below, only } from "../model/spans";
import { call, isUnsupported, request } from "./http";
import type { StoreName } from "./session";
import { ensure } from "./settle";
import { rangeOf } from "./v3";

export interface Accounts {
  list(): Promise<AccountList>;
  /** With `null`, the user can authenticate only with a client certificate. v3 only. */
  addUser(name: string, password: string | null): Promise<unknown>;
  setPassword(name: string, password: string): Promise<unknown>;
  deleteUser(name: string): Promise<unknown>;
  setRole(user: string, role: string, isHeld: boolean): Promise<unknown>;
  addRole(name: string): Promise<unknown>;
  deleteRole(name: string): Promise<unknown>;
  /** Makes a role allow exactly `access` on the keys of a grant; with `null`, nothing. */
  setAccess(role: string, keys: Omit<Grant, "access">, access: Access | null): Promise<unknown>;
  enable(): Promise<unknown>;
}

/** This v3 role stores the limits of prefixes, and gives no access. */
const LIMITS_ROLE = "etch-limits";

export async function permitted(store: StoreName, user: string, key: Bytes) {
  const request = { v2: store === "v2", user, key: toBase64(key) };
  const found = await call<{ reading_roles?: string[]; writing_roles?: string[] }>(
    "etch/permitted",
    request,
  );
  return { reading: found.reading_roles ?? [], writing: found.writing_roles ?? [] };
}

async function v3Grants(role: string): Promise<Grant[]> {
  type PermissionJson = { permType?: Access; key?: string; range_end?: string };
  const { perm = [] } = await call<{ perm?: PermissionJson[] }>("auth/role/get", { role });
  return perm.map(({ permType = "READ", key, range_end }) => {
    const [from, until] = [fromBase64(key), fromBase64(range_end)];
    const orNone = (it: Bytes) => (it === "\0" ? ("" as Bytes) : it);
    const span = until ? { from: orNone(from), until: orNone(until) } : only(from);
    return { span, access: permType, range: { key, range_end } };
  });
}

const v3: Accounts = {
  async list() {
    const user = async (name: string) => {
      const { roles = [] } = await call<{ roles?: string[] }>("auth/user/get", { name });
      return { name, roles };
    };
    const role = async (name: string) => ({ name, grants: await v3Grants(name) });
    const { users = [] } = await call<{ users?: string[] }>("auth/user/list");
    const { roles = [] } = await call<{ roles?: string[] }>("auth/role/list");
    const giveAccess = roles.filter((name) => name !== LIMITS_ROLE);
    return { users: await inBatches(users, user), roles: await inBatches(giveAccess, role) };
  },
  addUser(name, password) {
    const login = password === null ? { options: { no_password: true } } : { password };
    return call("auth/user/add", { name, ...login });
  },
  setPassword: (name, password) => call("auth/user/changepw", { name, password }),
  deleteUser: (name) => call("auth/user/delete", { name }),
  setRole: (user, role, isHeld) =>
    isHeld
      ? call("auth/user/grant", { user, role })
      : call("auth/user/revoke", { name: user, role }),
  addRole: (name) => call("auth/role/add", { name }),
  deleteRole: (role) => call("auth/role/delete", { role }),
  async setAccess(role, { span, range }, access) {
    const read = async () => onSpan(await v3Grants(role), span);
    let held = await read();
    if (accessOf(held) === access) return;

    const usual = isOneKey(span) ? { key: toBase64(span.from) } : rangeOf(span);
    const perm = { permType: access, ...(range ?? held[0]?.range ?? usual) };
    const grant = () => call("auth/role/grant", { name: role, perm });

    // A grant usually replaces the permission on its keys, without a gap for clients.
    if (access) {
      await grant();
      held = await read();
      if (accessOf(held) === access) return;
    }

    // But if another range begins at the same key, it may be added instead. A revoke removes both.
    const ranges = new Map(held.map((it) => [JSON.stringify(it.range), it.range]));
    for (const stored of ranges.values()) await call("auth/role/revoke", { role, ...stored });
    if (access) await grant();
  },
  enable: () => call("auth/enable"),
};

const v2: Accounts = {
  async list() {
    type Patterns = Record<"read" | "write", string[] | null>;
    type RoleJson = { role: string; permissions: { kv: Patterns } };
    type UserJson = { user: string; roles?: RoleJson[] };
    const grants = (patterns: string[] | null, access: Access) =>
      (patterns ?? []).map((pattern) => {
        const span = pattern.endsWith("*")
          ? below(fromText(pattern.slice(0, -1)))
          : only(fromText(pattern));
        return { span, access };
      });
    const { users } = await request<{ users: UserJson[] | null }>("v2/auth/users");
    const { roles } = await request<{ roles: RoleJson[] | null }>("v2/auth/roles");
    return {
      users: (users ?? []).map((it) => ({
        name: it.user,
        roles: (it.roles ?? []).map(({ role }) => role),
      })),
      roles: (roles ?? []).map(({ role, permissions: { kv } }) => ({
        name: role,
        grants: [...grants(kv.read, "READ"), ...grants(kv.write, "WRITE")],
      })),
    };
  },
  addUser: (user, password) => put("users", user, { user, password }),
  setPassword: (user, password) => put("users", user, { user, password }),
  deleteUser: (name) => request(pathOf("users", name), { method: "DELETE" }),
  setRole: (user, role, isHeld) =>
    put("users", user, { user, [isHeld ? "grant" : "revoke"]: [role] }),
  addRole: (role) => put("roles", role, { role }),
  deleteRole: (name) => request(pathOf("roles", name), { method: "DELETE" }),
  async setAccess(role, { span }, access) {
    const held = onSpan(grantsOf(await v2.list(), role), span);
    const patterns = [`${toText(span.from)}${isOneKey(span) ? "" : "*"}`];
    const permissions = (parts: Access | null) => ({
      kv: {
        read: parts?.includes("READ") ? patterns : [],
        write: parts?.includes("WRITE") ? patterns : [],
      },
    });

    // v2 refuses to grant what a role has, and to revoke what it lacks.
    const added = access && accessOf([{ access }], accessOf(held) ?? undefined);
    const removed = accessOf(held, access ?? undefined);
    if (added || removed)
      await put("roles", role, { role, grant: permissions(added), revoke: permissions(removed) });
  },
  enable: () => request("v2/auth/enable", { method: "PUT" }),
};

/** Makes the changes of users and roles read back their effect, if their response is lost. */
function settling(accounts: Accounts): Accounts {
  const write = (send: () => Promise<unknown>, isMade: (list: AccountList) => unknown) =>
    ensure(send, async () => Boolean(isMade(await accounts.list())));
  return {
    ...accounts,
    addUser: (name, password) =>
      write(
        () => accounts.addUser(name, password),
        ({ users }) => named(users, name),
      ),
    deleteUser: (name) =>
      write(
        () => accounts.deleteUser(name),
        ({ users }) => !named(users, name),
      ),
    setRole: (user, role, isHeld) =>
      write(
        () => accounts.setRole(user, role, isHeld),
        ({ users }) => named(users, user)?.roles.includes(role) === isHeld,
      ),
    addRole: (name) =>
      write(
        () => accounts.addRole(name),
        ({ roles }) => named(roles, name),
      ),
    deleteRole: (name) =>
      write(
        () => accounts.deleteRole(name),
        ({ roles }) => !named(roles, name),
      ),
    // It compares with the role before it writes.
    setAccess: (...change) => ensure(() => accounts.setAccess(...change)),
  };
}

export const ACCOUNTS: Record<StoreName, Accounts> = { v3: settling(v3), v2: settling(v2) };

/** Returns a reader for polling. It reads all of v3's users and roles only if any have changed. */
export function accountReader(store: StoreName): () => Promise<AccountList> {
  let known: { revision: string; list: AccountList } | undefined;
  return async () => {
    const revision = store === "v3" ? await authRevision() : undefined;
    if (revision === undefined) return ACCOUNTS[store].list();
    if (known?.revision !== revision) known = { revision, list: await ACCOUNTS[store].list() };
    return known.list;
  };
}

/** Go's etcd 3.4 does not tell the revision. */
const authRevision = (): Promise<string | undefined> =>
  call<{ authRevision?: string }>("auth/status").then(
    (status) => status.authRevision ?? "0",
    (error) => (isUnsupported(error) ? undefined : Promise.reject(error)),
  );

const pathOf = (kind: string, name: string) => `v2/auth/${kind}/${encodeURIComponent(name)}`;

function put(kind: string, name: string, body: object): Promise<unknown> {
  const headers = { "content-type": "application/json" };
  return request(pathOf(kind, name), { method: "PUT", headers, body: JSON.stringify(body) });
}

/** Browsers fail when thousands of requests wait at once. */
async function inBatches<T>(names: string[], read: (name: string) => Promise<T>): Promise<T[]> {
  const all: T[] = [];
  for (let at = 0; at < names.length; at += 32) {
    all.push(...(await Promise.all(names.slice(at, at + 32).map(read))));
  }
  return all;
}
