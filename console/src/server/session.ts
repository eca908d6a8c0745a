/** Who the user is and what is allowed, kept current by asking the member regularly. */

import { signal } from "@preact/signals";
import { type Bytes, fromBase64 } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { type Dns, NO_DNS } from "../model/services";
import { below, covers, type Span, within } from "../model/spans";
import {
  authenticate,
  call,
  connection,
  credentials,
  isRefusedLogin,
  type Login,
  renewToken,
  request,
} from "./http";

export type StoreName = "v3" | "v2";

export interface Rights {
  isAuthOn: boolean;
  isAdmitted: boolean;
  user: string;
  isRoot: boolean;
  /** False if the console is read-only at this address, whatever the user may do. */
  writes: boolean;
  readable: Span[];
  writable: Span[];
}

export interface Session {
  v3: Rights;
  /** `null` if the v2 API is off. */
  v2: Rights | null;
  memberName: string;
  hasLeader: boolean;
  maxTxnOps: number;
  maxRequestBytes: number;
  /** Missing if the member does not answer DNS. */
  dns?: Dns;
  access?: Access;
}

/** The response of `/console/api/access`; docs/reference/console-api.md describes the fields. */
export interface Access {
  writes_v3: boolean;
  writes_v2: boolean;
  closed?: "certificates" | "listener" | "host" | null;
  read_only?: "flag" | "proxy" | "remote" | "etcdctl" | null;
  is_proxied?: boolean;
  is_v2_exempt?: boolean;
  name?: string;
  color?: string | null;
  is_go?: boolean;
  etcdctl_flags?: string[];
}

interface RightsJson {
  is_auth_on?: boolean;
  is_admitted?: boolean;
  user?: string;
  is_root?: boolean;
  readable?: { from?: string; until?: string }[];
  writable?: RightsJson["readable"];
}

interface SessionJson {
  v3: RightsJson;
  v2?: RightsJson;
  member_name?: string;
  has_leader?: boolean;
  max_txn_ops?: string;
  max_request_bytes?: string;
  dns?: Partial<Dns>;
}

export const KUBERNETES = below("/registry/" as Bytes);

export const session = signal<Session | null>(null);
/** Why the last attempt to read the session has failed. */
export const sessionError = signal<unknown>(null);
/** Whether the user has switched on changes below `/registry/`. */
export const writesKubernetes = signal(false);
/** Grows when all that is shown may be out of date. */
export const generation = signal(0);

let latestRefresh: Promise<void> = Promise.resolve();

export function reloadViews(): void {
  generation.value++;
}

/** Whether `etcdctl console` serves the page. It has the credentials, so nobody signs in. */
export const isServedByEtcdctl = (): boolean => Boolean(session.value?.access?.etcdctl_flags);

/** Whether the member runs Go's etcd, which lacks times, authors, locks and load samples. */
export const isGoEtcd = (): boolean => Boolean(session.value?.access?.is_go);

export function rightsIn(store: StoreName): Rights {
  return session.value?.[store] ?? rightsOf({}, false);
}

/** Returns the keys that the page refuses to change, whatever the user's roles allow. */
export const protectedIn = (store: StoreName): Span[] =>
  store === "v3" && !writesKubernetes.value ? [KUBERNETES] : [];

/** Whether the user may change all keys of a span that the user can see. */
export function mayWrite(store: StoreName, span: Span): boolean {
  const { writes, readable, writable } = rightsIn(store);
  const parts = within(span, readable);
  const isOpen = (part: Span) => covers(writable, part) && !covers(protectedIn(store), part);
  return writes && parts.length > 0 && parts.every(isOpen);
}

export const mayManage = (store: StoreName): boolean =>
  rightsIn(store).writes && rightsIn(store).isRoot;

export function refreshSession(): Promise<void> {
  return inTurn(() =>
    load().catch((error) => {
      sessionError.value = error;
    }),
  );
}

/** Tries the name and password in each store that has users. One must accept them. */
export function signIn(login: Login): Promise<void> {
  return inTurn(async () => {
    const before = credentials.v2;
    let isAccepted = false;
    if (session.value?.v3.isAuthOn) {
      isAccepted = await authenticate(login).then(
        () => true,
        (error) => (isRefusedLogin(error) ? false : Promise.reject(error)),
      );
    }
    if (session.value?.v2?.isAuthOn) {
      credentials.v2 = login;
      const isV2User = (await call<SessionJson>("etch/session")).v2?.is_admitted === true;
      credentials.v2 = isV2User ? login : before;
      isAccepted ||= isV2User;
    }
    if (!isAccepted) throw new Refusal("wrongPassword");
    await load();
  });
}

/** Reloads the page too, so that nothing of what the user has seen stays in it. */
export function signOut(): void {
  // Otherwise a request before the reload would log in again.
  credentials.v3 = null;
  credentials.token = "";
  location.reload();
}

/** Runs after all earlier work, so that an old answer cannot undo a new login. */
function inTurn(work: () => Promise<void>): Promise<void> {
  latestRefresh = latestRefresh.then(work, work);
  return latestRefresh;
}

async function load(): Promise<void> {
  const ask = () => call<SessionJson>("etch/session");
  const askAccess = () => request<Access>("access");
  let [found, access] = await Promise.all([ask(), askAccess()]);
  if (found.v3.is_auth_on && !found.v3.is_admitted && (await renewToken())) found = await ask();
  if (!found.v3.user) credentials.token = "";
  if (credentials.v2 && !found.v2?.user) {
    credentials.v2 = null;
    [found, access] = await Promise.all([ask(), askAccess()]);
  }
  const isRootOfBoth = found.v3.is_auth_on && found.v3.is_root && found.v2?.is_root;
  credentials.sendsTokenToV2 = !found.v2?.is_auth_on || !!isRootOfBoth;
  const next: Session = {
    v3: rightsOf(found.v3, access.writes_v3),
    v2: found.v2 ? rightsOf(found.v2, access.writes_v2) : null,
    memberName: found.member_name ?? "",
    hasLeader: found.has_leader ?? false,
    maxTxnOps: Number(found.max_txn_ops ?? 0),
    maxRequestBytes: Number(found.max_request_bytes ?? 0),
    dns: found.dns && { ...NO_DNS, ...found.dns },
    access,
  };
  const hasRecovered = sessionError.peek() || connection.wasLost;
  connection.wasLost = false;
  if (hasRecovered || JSON.stringify(next) !== JSON.stringify(session.peek())) {
    reloadViews();
    session.value = next;
  }
  sessionError.value = null;
}

function rightsOf(json: RightsJson, writes: boolean): Rights {
  const spans = (list: RightsJson["readable"] = []) =>
    list.map(({ from, until }) => ({ from: fromBase64(from), until: fromBase64(until) }));
  return {
    isAuthOn: json.is_auth_on ?? false,
    // A v2 guest who may read nothing needs to sign in.
    isAdmitted: Boolean(json.is_admitted && (json.user || json.readable)),
    user: json.user ?? "",
    isRoot: json.is_root ?? false,
    writes,
    readable: spans(json.readable),
    writable: spans(json.writable),
  };
}
