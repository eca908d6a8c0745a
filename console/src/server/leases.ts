/** Leases, and the locks that are made of them. IDs are decimal text, and shown in hex. */

import { type Bytes, fromBase64, toBase64 } from "../model/bytes";
import { call } from "./http";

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
  /** The first one holds the lock. */
  contenders: { lease: string; revision: string; value: Bytes }[];
}

export const leaseHex = (id: string): string => BigInt(id).toString(16);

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

/** Returns the ID of a new lease. Without `ID`, the cluster chooses one. */
export const grant = async (seconds: number, ID?: string): Promise<string> =>
  (await call<{ ID: string }>("lease/grant", { TTL: seconds, ID })).ID;

/** Returns the revision in which the lease's keys were deleted, if it had any. */
export const revoke = async (id: string): Promise<number> =>
  Number(
    (await call<{ header: { revision: string } }>("lease/revoke", { ID: id })).header.revision,
  );

export async function locks(prefix: Bytes): Promise<{ locks: Lock[]; isCut: boolean }> {
  type Json = {
    name?: string;
    contenders: { lease: string; create_revision: string; excerpt?: string }[];
  };
  const found = await call<{ locks?: Json[]; is_cut?: boolean }>("etch/locks", {
    prefix: toBase64(prefix),
  });
  const all = (found.locks ?? []).map(({ name, contenders }) => ({
    name: fromBase64(name),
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
