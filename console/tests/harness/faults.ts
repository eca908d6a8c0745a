/** Ways to break a test's own members, and `etcdctl doctor` to look at the result. */

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { base64, ETCDCTL, freePorts, type Member } from "./cluster";

export interface Verdict {
  code: number;
  quorum: { active: number; may_fail: number };
  findings: { kind: string; members: string[]; remedy: string }[];
}

export function etcdctl(
  members: Member[],
  ...words: string[]
): Promise<{ code: number; output: string }> {
  const all = [`--endpoints=${members.map((it) => it.url)}`, ...words];
  return new Promise((resolve) =>
    execFile(ETCDCTL, all, { env: {} }, (error, stdout, stderr) =>
      resolve({ code: error ? Number(error.code ?? -1) : 0, output: stdout || stderr }),
    ),
  );
}

export async function doctor(members: Member[]): Promise<Verdict> {
  const { code, output } = await etcdctl(members, "doctor", "-w", "json");
  return { code, ...JSON.parse(output) };
}

export const flagOf = (member: Member, name: string): string =>
  member.flags.findLast((it) => it.startsWith(`--${name}=`))?.slice(name.length + 3) ?? "";

export async function restart(
  member: Member,
  flags: string[],
  env?: NodeJS.ProcessEnv,
): Promise<void> {
  await member.kill();
  member.flags.push(...flags);
  await member.start(env);
}

/** Whether a write through this member succeeds within three seconds. */
export function canWrite(member: Member): Promise<boolean> {
  const request = { method: "POST", body: JSON.stringify({ key: base64("/probe") }) };
  return fetch(`${member.url}/v3/kv/put`, { ...request, signal: AbortSignal.timeout(3000) })
    .then((response) => response.text().then(() => response.ok))
    .catch(() => false);
}

const tracers: ChildProcess[] = [];

/** Ends all delays. A member cannot exit during one. */
export function endSlowSyncs(): void {
  for (const strace of tracers.splice(0)) strace.kill("SIGKILL");
}

/** Delays each sync of a member. */
export async function slowSyncs(member: Member, ms: number): Promise<void> {
  const rules = `-f -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=${ms}ms`;
  const strace = spawn("strace", [...rules.split(" "), "-p", String(member.process?.pid)]);
  tracers.push(strace);
  const [message] = await once(strace.stderr, "data");
  if (!String(message).includes("attached")) throw new Error(String(message));
}

/** Moves a member's peer port behind a relay. The result cuts the connections whose requests match. */
export async function firewall(member: Member): Promise<(blocked: RegExp) => void> {
  const { hostname, port } = new URL(flagOf(member, "listen-peer-urls"));
  const [inner = 0] = await freePorts(hostname, 1);
  const requests = new Map<Socket, string>();
  let rule: RegExp | undefined;
  const enforce = () => {
    for (const [socket, request] of requests) if (rule?.test(request)) socket.destroy();
  };
  const relay = createServer((from) => {
    const to = connect(inner, hostname);
    const close = () => [from.destroy(), to.destroy(), requests.delete(from)];
    for (const socket of [from, to]) socket.setNoDelay().on("error", close).on("close", close);
    to.pipe(from).on("data", (data) => {
      requests.set(from, requests.get(from) ?? String(data));
      enforce();
      if (!from.destroyed) to.write(data);
    });
  });
  await member.kill();
  await once(relay.listen(Number(port), hostname).unref(), "listening");
  await restart(member, [`--listen-peer-urls=http://${hostname}:${inner}`]);
  return (blocked) => {
    rule = blocked;
    enforce();
  };
}
