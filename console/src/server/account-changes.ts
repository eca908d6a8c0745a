/**
 * Changes to users and roles, each with its outcome and its undo. An undo reads the current state and
 * sends only the requests that are still needed, so it can be retried after any failure. It refuses
 * to overwrite what somebody else has changed since.
 */

import {
  type AccountList,
  accessOf,
  type Grant,
  grantsOf,
  named,
  onSpan,
  type Role,
} from "../model/access";
import { Refusal } from "../model/refusal";
import { ACCOUNTS, type Accounts } from "./accounts";

export interface AccountChange {
  /** Returns the users and roles after the change; `before` itself if there is nothing to change. */
  outcome(before: AccountList): AccountList;
  /** `before` was read just before the change; the table on screen may be older. */
  apply(accounts: Accounts, before: AccountList): Promise<unknown>;
  undo?(accounts: Accounts, before: AccountList): Promise<void>;
  /** Returns what the undo would make of `now`, if that can give anybody new access. */
  undone?(before: AccountList, now: AccountList): AccountList;
}

/** Adds a user; with `null`, one without a password. */
export const addUser = (name: string, password: string | null): AccountChange => ({
  outcome: (list) => ({ ...list, users: [...list.users, { name, roles: [] }] }),
  async apply(accounts, { users }) {
    await accounts.addUser(unused(name, users), password);
    // Auth cannot be turned on until the user root has the role root. v2 grants it by itself.
    if (name === "root" && !holds(await accounts.list(), name, "root"))
      await accounts.setRole(name, "root", true);
  },
  async undo(accounts) {
    const user = named((await accounts.list()).users, name);
    if (user?.roles.some((role) => name !== "root" || role !== "root"))
      throw new Refusal("accountChanged", { name });
    if (user) await accounts.deleteUser(name);
  },
});

/** Deletes a user. There is no undo, because the password cannot be read. */
export const deleteUser = (name: string): AccountChange => ({
  outcome: (list) =>
    named(list.users, name)
      ? { ...list, users: list.users.filter((it) => it.name !== name) }
      : list,
  apply: (accounts) => accounts.deleteUser(name),
});

/** Adds a role without permissions. */
export const addRole = (name: string): AccountChange => ({
  outcome: (list) => withRole(list, { name, grants: [] }),
  apply: (accounts, { roles }) => accounts.addRole(unused(name, roles)),
  async undo(accounts, before) {
    const now = await accounts.list();
    const isGranted = now.users.some(
      (it) => it.roles.includes(name) && !holds(before, it.name, name),
    );
    if (isGranted || grantsOf(now, name).length > 0) throw new Refusal("accountChanged", { name });
    if (named(now.roles, name)) await accounts.deleteRole(name);
  },
});

/** Deletes a role. The undo restores its permissions and grants it to its former users. */
export const deleteRole = (name: string): AccountChange => ({
  outcome: (list) =>
    named(list.roles, name)
      ? { ...list, roles: list.roles.filter((it) => it.name !== name) }
      : list,
  apply: (accounts) => accounts.deleteRole(name),
  // If somebody has recreated the role, `undo` refuses, so the accounts stay as they are now.
  undone: (before, now) =>
    isRecreated(name, before, now) ? now : withRole(now, { name, grants: grantsOf(before, name) }),
  async undo(accounts, before) {
    const [wanted, now] = [grantsOf(before, name), await accounts.list()];

    // The former users must not receive the permissions of someone else's new role.
    if (isRecreated(name, before, now)) throw new Refusal("roleRecreated", { name });
    if (!named(now.roles, name)) await accounts.addRole(name);

    // Writing comes first, because v2's guests are kept out while their role may write all keys.
    const writesFirst = wanted.toSorted(
      (a, b) => Number(a.access === "READ") - Number(b.access === "READ"),
    );
    for (const it of writesFirst)
      await accounts.setAccess(name, it, accessOf(onSpan(wanted, it.span)));

    // v2's users keep the name of a deleted role. If one lacks it, somebody has revoked it since.
    if (accounts === ACCOUNTS.v2) return;
    for (const user of (await accounts.list()).users) {
      if (holds(before, user.name, name) && !user.roles.includes(name))
        await accounts.setRole(user.name, name, true);
    }
  },
});

/** Whether a role has a permission that the earlier role of that name did not have. */
const isRecreated = (role: string, before: AccountList, now: AccountList): boolean =>
  grantsOf(now, role).some(
    (it) => !accessOf(onSpan(grantsOf(before, role), it.span))?.includes(it.access),
  );

/** Grants a role to a user, or revokes it. */
export const setRole = (user: string, role: string, isHeld: boolean): AccountChange => ({
  outcome(list) {
    if (holds(list, user, role) === isHeld) return list;
    const rolesOf = (old: string[]) => (isHeld ? [...old, role] : old.filter((it) => it !== role));
    const users = list.users.map((it) =>
      it.name === user ? { ...it, roles: rolesOf(it.roles) } : it,
    );
    return { ...list, users };
  },
  apply: (accounts) => accounts.setRole(user, role, isHeld),
  undone: (_, now) => setRole(user, role, !isHeld).outcome(now),
  async undo(accounts, before) {
    const wasHeld = holds(before, user, role);
    if (holds(await accounts.list(), user, role) !== wasHeld)
      await accounts.setRole(user, role, wasHeld);
  },
});

/** Adds permissions to what a role has, or takes them away, one after the other. */
export function setGrants(role: string, grants: Grant[], isHeld: boolean): AccountChange {
  const accessIn = (list: AccountList, { span }: Grant) =>
    accessOf(onSpan(grantsOf(list, role), span));
  const step = (list: AccountList, grant: Grant): AccountList => {
    const all = grantsOf(list, role);
    const held = onSpan(all, grant.span);
    const access = isHeld ? accessOf([...held, grant]) : accessOf(held, grant.access);
    if (access === accessOf(held)) return list;
    const others = all.filter((it) => !held.includes(it));
    return withRole(list, {
      name: role,
      grants: access ? [...others, { ...grant, access }] : others,
    });
  };
  const outcome = (before: AccountList) => grants.reduce(step, before);

  // The retry of an undo may find any intermediate state.
  let hasUndoBegun = false;
  return {
    outcome,
    undone(before, now) {
      const onOurSpans = (list: AccountList) =>
        grants.flatMap(({ span }) => onSpan(grantsOf(list, role), span));
      const others = grantsOf(now, role).filter((it) => !onOurSpans(now).includes(it));
      return withRole(now, { name: role, grants: [...others, ...onOurSpans(before)] });
    },
    async apply(accounts, before) {
      let list = before;
      for (const grant of grants) {
        list = step(list, grant);
        await accounts.setAccess(role, grant, accessIn(list, grant));
      }
    },
    async undo(accounts, before) {
      const [now, after] = [await accounts.list(), outcome(before)];
      const isOurs = (it: Grant) =>
        [before, after].some((list) => accessIn(list, it) === accessIn(now, it));
      if (!hasUndoBegun && !grants.every(isOurs))
        throw new Refusal("accountChanged", { name: role });
      hasUndoBegun = true;
      for (const it of grants.toReversed())
        await accounts.setAccess(role, it, accessIn(before, it));
    },
  };
}

export const withRole = (list: AccountList, role: Role): AccountList => ({
  ...list,
  roles: [...list.roles.filter((it) => it.name !== role.name), role],
});

const holds = ({ users }: AccountList, user: string, role: string): boolean =>
  named(users, user)?.roles.includes(role) ?? false;

/** In v2, adding an existing name would silently change that account. */
function unused(name: string, taken: { name: string }[]): string {
  if (named(taken, name)) throw new Refusal("nameTaken", { name });
  return name;
}
