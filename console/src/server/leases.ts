/** Leases, and the locks that are made of them. IDs are decimal text, and shown in hex. */

import { type Bytes, fromBase64, toBase64 } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { call } from "./http";
import { ensure, settled } from "./settle";

export interface Lease {
  id: string;
  grantedSeconds: number;
  /** On the clock of `performance.now()`, which no difference between wall clocks disturbs. */
  endsAt: number;
  keyCount: number;
  /** In a list, only the first few. */
  keys: Bytes[];
}

export interface Lock {
  name: Bytes;
  /** The first one holds the lock, unless there is a `blocker`. */
  contenders: { lease: string; revision: string; value: Bytes }[];
  /** An older key under the name, for which all contenders wait; empty if the user may not read it. */
  blocker?: Bytes;
}

export const leaseHex = (id: string): string => BigInt(id).toString(16);

/** The reverse of `leaseHex`, for an ID that a user has typed. */
export function parseLeaseId(typed: string): string {
  const [, sign, digits] = /^(-?)(?:0x)?0*([1-9a-f][\da-f]{0,15})$/i.exec(typed.trim()) ?? [];
  if (!digits) throw new Refusal("badLeaseId");
  return String(BigInt.asIntN(64, BigInt(`0x${digits}`) * (sign ? -1n : 1n)));
}

/** Whether a key with this lease is a place in the queue of a lock or an election. */
export const isLockKey = (key: Bytes, lease: string): boolean =>
  lease !== "" && key.endsWith(`/${leaseHex(lease)}`);

export async function leases(after: string): Promise<{ leases: Lease[]; next: string }> {
  type Json = {
    id: string;
    granted_ttl?: string;
    ttl?: string;
    key_count?: string;
    keys?: string[];
  };
  const found = await call<{ leases?: Json[]; next?: string }>("etch/leases", {
    after: after || "0",
  });
  const all = (found.leases ?? []).map((json) => ({
    ...leaseOf(json.id, json.granted_ttl, json.ttl, json.keys),
    keyCount: Number(json.key_count ?? 0),
  }));
  return { leases: all, next: found.next ?? "" };
}

/** Returns a lease with all of its keys, or `null` if it has ended. */
export async function lease(id: string): Promise<Lease | null> {
  type Json = { TTL?: string; grantedTTL?: string; keys?: string[] };
  const found = await call<Json>("lease/timetolive", { ID: id, keys: true });
  return found.grantedTTL ? leaseOf(id, found.grantedTTL, found.TTL, found.keys) : null;
}

/** Returns when a lease will end, like `endsAt`. The user need not be able to read its keys. */
export async function leaseEnd(id: string): Promise<number> {
  const found = await call<{ TTL?: string }>("lease/timetolive", { ID: id });
  return leaseOf(id, "0", found.TTL).endsAt;
}

/** Returns the ID of a new lease. The page chooses it, so that it can find the lease after a lost response. */
export async function grant(seconds: number, ID = randomId()): Promise<string> {
  await ensure(
    () => call("lease/grant", { TTL: seconds, ID }),
    async () => (await lease(ID)) !== null,
  );
  return ID;
}

const randomId = (): string =>
  String(((crypto.getRandomValues(new BigUint64Array(1))[0] ?? 0n) >> 1n) | 1n);

/** Returns the store's revision after the revoke, or 0 if the response was lost. */
export const revoke = (ID: string): Promise<number> =>
  settled(
    async () =>
      Number(
        (await call<{ header: { revision: string } }>("lease/revoke", { ID })).header.revision,
      ),
    async () => ((await lease(ID)) ? undefined : 0),
  );

export async function locks(prefix: Bytes): Promise<{ locks: Lock[]; isCut: boolean }> {
  type Json = {
    name?: string;
    contenders: { lease: string; create_revision: string; excerpt?: string }[];
    is_blocked?: boolean;
    blocker?: string;
  };
  const found = await call<{ locks?: Json[]; is_cut?: boolean }>("etch/locks", {
    prefix: toBase64(prefix),
  });
  const all = (found.locks ?? []).map(({ name, contenders, is_blocked, blocker }) => ({
    name: fromBase64(name),
    blocker: is_blocked ? fromBase64(blocker) : undefined,
    contenders: contenders.map(({ lease, create_revision, excerpt }) => ({
      lease,
      revision: create_revision,
      value: fromBase64(excerpt),
    })),
  }));
  return { locks: all, isCut: found.is_cut ?? false };
}

function leaseOf(id: string, granted = "0", left = "0", keys: string[] = []): Lease {
  return {
    id,
    grantedSeconds: Number(granted),
    endsAt: performance.now() + 1000 * Number(left),
    keyCount: keys.length,
    keys: keys.map((key) => fromBase64(key)).sort(),
  };
}
