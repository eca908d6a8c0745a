/** The start of the commands that the page offers, so that they reach the cluster that it shows. */

import { quoted } from "../model/shell";
import { knownCluster, ownUrlsOf, usableUrlsOf } from "./cluster";
import { credentials } from "./http";
import { rightsIn, type StoreName, session } from "./session";

/** Returns the member's client URL. The page's own address may serve nothing but the page. */
export function clientUrl(): string {
  const { members = [], local } = knownCluster.value ?? {};
  const member = members.find(({ id }) => id === local);
  if (!member) return location.origin;

  const own = ownUrlsOf(member);
  if (own.includes(location.origin)) return location.origin;
  // Without a URL of its own, a shared one still leads to this cluster.
  return own[0] ?? usableUrlsOf(member)[0] ?? location.origin;
}

/** Returns the program with the flags for this member and user. etcdctl prompts for the password. */
export function etcdctl(store: StoreName = "v3"): string {
  const [url, { user }] = [clientUrl(), rightsIn(store)];
  // A user who is known by a client certificate has no password for etcdctl to ask for.
  const hasPassword = store === "v2" ? credentials.v2 : credentials.token;
  const flags = session.value?.access?.etcdctl_flags ?? [
    // Even the default is named, because the shell may export the endpoint of another cluster.
    `--endpoints=${url}`,
    ...(user && hasPassword ? [`--${store === "v2" ? "username" : "user"}=${user}`] : []),
  ];
  return [store === "v2" ? "ETCDCTL_API=2 etcdctl" : "etcdctl", ...flags.map(quoted)].join(" ");
}
