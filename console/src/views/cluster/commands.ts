/** Commands for a shell that name members. */

import { quoted } from "../../model/shell";
import type { Cluster, Member } from "../../server/cluster";
import { nameOf, sorted } from "./members";

/** Returns the usual client URL beside a peer URL. */
export const clientUrlBeside = (peerUrl: string): string =>
  peerUrl.replace(/:(\d+)\/?$/, (_, port: string) => `:${Number(port) - 1}`);

/** Returns the command that starts a member that was added. */
export function startCommand(
  cluster: Cluster,
  added: Member,
  name: string,
  clientUrl: string,
): string {
  const peerUrls = added.peer_urls ?? [];
  const all = sorted(cluster.members).flatMap((member) =>
    (member.peer_urls ?? []).map(
      (url) => `${member.id === added.id ? name : nameOf(member)}=${url}`,
    ),
  );
  const flags = [
    `--name=${name}`,
    `--data-dir=${name}.etcd`,
    `--listen-peer-urls=${peerUrls.map(listenUrl).join()}`,
    `--initial-advertise-peer-urls=${peerUrls.join()}`,
    `--listen-client-urls=${listenUrl(clientUrl)}`,
    `--advertise-client-urls=${clientUrl}`,
    `--initial-cluster=${all.join()}`,
    "--initial-cluster-state=existing",
  ];
  return ["etcd", ...flags.map(quoted)].join(" \\\n  ");
}

/** A member cannot listen on a host name, so all addresses stand in for one. */
const listenUrl = (url: string): string =>
  /\/\/([\d.]+|\[.*\]|localhost):/.test(url) ? url : url.replace(/\/\/[^:]*/, "//0.0.0.0");
