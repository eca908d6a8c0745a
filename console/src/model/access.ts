/** Users and roles, and who may do what because of them. */

import { type Bytes, fromText, NO_BYTES, showKey } from "./bytes";
import { below, covers, only, type Span, without } from "./spans";

export const ACCESSES = ["READ", "WRITE", "READWRITE"] as const;
export type Access = (typeof ACCESSES)[number];

export interface Grant {
  span: Span;
  access: Access;
  /** v3's fields as they are stored, because a revocation must repeat them. */
  range?: { key?: string; range_end?: string };
}

export interface User {
  name: string;
  roles: string[];
}

export interface Role {
  name: string;
  grants: Grant[];
}

export interface AccountList {
  users: User[];
  roles: Role[];
}

/** v2's role for clients without a login. */
export const GUEST = "guest";

/**
 * What clients without a login get: nothing, as in v3, or the role `guest`. With `unlessWritingAll`,
 * v3 auth keeps them out for as long as that role may write all keys.
 */
export type GuestRule = "never" | "always" | "unlessWritingAll";

/** What a change gives to some users and takes from them. Without `users`, it is about anybody. */
export interface Effect {
  users?: string[];
  gains: Grant[];
  losses: Grant[];
}

const ALL_KEYS = below(NO_BYTES);

/** Writes a name so that spaces at its ends, and invisible characters, can be seen. */
export const showName = (name: string): string => showKey(fromText(name));

export const named = <T extends { name: string }>(all: T[], name: string): T | undefined =>
  all.find((it) => it.name === name);

export const isOneKey = (span: Span): boolean => span.until === only(span.from).until;

export const grantsOf = ({ roles }: AccountList, role: string): Grant[] =>
  named(roles, role)?.grants ?? [];

export const onSpan = (grants: Grant[], { from, until }: Span): Grant[] =>
  grants.filter(({ span }) => span.from === from && span.until === until);

/** Returns what some grants allow together, apart from `except`; `null` for nothing. */
export function accessOf(grants: Pick<Grant, "access">[], except?: Access): Access | null {
  const allows = (part: Access) =>
    grants.some((it) => it.access.includes(part)) && !except?.includes(part);
  if (allows("READ")) return allows("WRITE") ? "READWRITE" : "READ";
  return allows("WRITE") ? "WRITE" : null;
}

/** Returns all that some roles allow. */
export const reachOf = (list: AccountList, roles: string[]): Grant[] =>
  roles.flatMap((role) =>
    role === "root" ? { span: ALL_KEYS, access: "READWRITE" as const } : grantsOf(list, role),
  );

/** Returns all that a client without a login may do. */
export function reachOfGuests(list: AccountList, rule: GuestRule): Grant[] {
  const grants = grantsOf(list, GUEST);
  const writesAll = covers(spansOf(grants, "WRITE"), below("/" as Bytes));
  return rule === "never" || (rule === "unlessWritingAll" && writesAll) ? [] : grants;
}

/** Compares two states. Users for whom the same changes share one effect. */
export function effectsOf(before: AccountList, after: AccountList, rule: GuestRule): Effect[] {
  const rolesAfter = new Map(after.users.map((user) => [user.name, user.roles]));
  const effects = new Map<string, Required<Effect>>();
  for (const { name, roles } of before.users) {
    const effect = effectOf(reachOf(before, roles), reachOf(after, rolesAfter.get(name) ?? []));
    const id = JSON.stringify(effect);
    const shared = effects.get(id) ?? { ...effect, users: [] };
    shared.users.push(name);
    effects.set(id, shared);
  }

  const ofAnybody = effectOf(reachOfGuests(before, rule), reachOfGuests(after, rule));
  return [ofAnybody, ...effects.values()].filter(changesAnything);
}

/** Whether `after` lets anybody do what none of the `earlier` states has let them. */
export function opensBeyond(earlier: AccountList[], after: AccountList, rule: GuestRule): boolean {
  const ofUser = (name: string) => (list: AccountList) =>
    reachOf(list, named(list.users, name)?.roles ?? []);
  const ofGuests = (list: AccountList) => reachOfGuests(list, rule);
  const reaches = [ofGuests, ...after.users.map(({ name }) => ofUser(name))];
  return reaches.some((reach) => beyond(reach(after), earlier.flatMap(reach)).length > 0);
}

export const changesAnything = ({ gains, losses }: Effect): boolean =>
  gains.length + losses.length > 0;

export const effectOf = (before: Grant[], after: Grant[]): Effect => ({
  gains: beyond(after, before),
  losses: beyond(before, after),
});

/** Returns what `grants` allow, but `others` do not. */
function beyond(grants: Grant[], others: Grant[]): Grant[] {
  const [read = [], write = []] = (["READ", "WRITE"] as const).map((part) =>
    without(spansOf(grants, part), spansOf(others, part)),
  );
  const as = (access: Access, spans: Span[]) => spans.map((span) => ({ span, access }));
  const onlyRead = without(read, write);
  return [
    ...as("READWRITE", without(read, onlyRead)),
    ...as("READ", onlyRead),
    ...as("WRITE", without(write, read)),
  ];
}

const spansOf = (grants: Grant[], part: "READ" | "WRITE"): Span[] =>
  grants.flatMap(({ span, access }) => (access.includes(part) ? span : []));
