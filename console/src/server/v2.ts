/** The v2 store, through the v2 API. As in the pages, the key of a directory ends with a slash. */

import { type Bytes, fromText, NO_BYTES, showKey, toText, toUrl } from "../model/bytes";
import { limiter } from "../model/limits";
import { Refusal } from "../model/refusal";
import { covers, foldersAbove, only } from "../model/spans";
import { find, history, type Item } from "./browse";
import { request, ServerError } from "./http";
import { rightsIn } from "./session";
import { settled } from "./settle";
import type { Change, Outcome, Step, Store, Stored, Written } from "./store";

interface EventJson {
  action?: string;
  node?: {
    key: string;
    value?: string;
    dir?: boolean;
    ttl?: number;
    expiration?: string;
    modifiedIndex: number;
  };
  prevNode?: EventJson["node"];
}

/** Browsers open six connections to a host, and the page needs one for other things. */
const PARALLEL = 4;
const NOT_FOUND = 100;
const COMPARE_FAILED = 101;
const NOT_EMPTY = 108;
/** The other codes say: is a directory, exists. */
const CHANGED_MEANWHILE = [NOT_FOUND, COMPARE_FAILED, NOT_EMPTY, 102, 105];
/** How often a write follows the index of a key whose TTL is being refreshed. */
const REFRESHES_MAX = 5;

type KeyChange = Extract<Change, { key: Bytes }>;

export const v2: Store = {
  name: "v2",
  root: "/" as Bytes,

  async get(key, revision) {
    if (revision) {
      const { node } = await request<EventJson>(`${pathOf(key)}?wait=true&waitIndex=${revision}`);
      if (node?.value === undefined) return null;
      const ttl = node.expiration ? Math.max(1, node.ttl ?? 0) : 0;
      return { key, value: fromText(node.value), revision, lease: "", ttl, isFolder: false };
    }
    return first(key, true);
  },

  async lookUp(keys, signal) {
    const found: (Item | null)[] = [];
    const count = limiter();
    for (let at = 0; at < keys.length; at += PARALLEL) {
      signal.throwIfAborted();
      const some = keys.slice(at, at + PARALLEL);
      some.forEach(pathOf);
      for (const item of await Promise.all(some.map(occupant))) {
        if (item) count(item);
        found.push(item);
      }
    }
    return found;
  },

  groups(steps) {
    // The steps for a directory must keep their place among those for its content.
    const isForFile = (step: Step) => step.every((it) => "key" in it && !it.key.endsWith("/"));
    const groups: Step[][] = [];
    for (const step of steps) {
      const last = groups.at(-1);
      if (last && last.length < PARALLEL && [...last, step].every(isForFile)) last.push(step);
      else groups.push([step]);
    }
    return groups;
  },

  write(group) {
    const make = async (step: Step): Promise<Outcome> => {
      const written: Written[] = [];
      try {
        for (const change of step) written.push(await write(change));
        return { isMade: true, written };
      } catch (error) {
        const isChanged = error instanceof ServerError && CHANGED_MEANWHILE.includes(error.code);
        return { isMade: false, written, error: isChanged ? undefined : error };
      }
    };
    return Promise.all(group.map(make));
  },

  async readBack(step) {
    const written = await Promise.all(
      step.map((it) => ("key" in it ? findWritten(it) : undefined)),
    );
    return written.flatMap((it) => it ?? []);
  },
};

/** Returns the seconds until a key or directory expires; 0 if it does not, or does not exist. */
export const secondsLeft = async (key: Bytes): Promise<number> =>
  (await first(key, false))?.ttl ?? 0;

/**
 * Returns the directories above some keys that do not exist. Restoring such a key would create its
 * directory anew, without the TTL that it may have had.
 */
export async function missingDirectories(keys: Bytes[], signal: AbortSignal): Promise<Bytes[]> {
  const above = [...new Set(keys.flatMap((key) => foldersAbove(key, "/")))].filter(
    (key) => covers(rightsIn("v2").readable, only(key)) && !key.includes("/_"),
  );
  const found = await v2.lookUp(above, signal);
  return above.filter((key, at) => found[at]?.key !== key);
}

/** Returns the node in a key's place: the file `/a` and the directory `/a/` exclude each other. */
async function occupant(key: Bytes): Promise<Item | null> {
  if (key === "/") return { key, isFolder: true, value: NO_BYTES, revision: 0, lease: "", ttl: 0 };
  const other = (key.endsWith("/") ? key.slice(0, -1) : `${key}/`) as Bytes;
  return (await first(key, true)) ?? first(other, false);
}

/** Reads one node. The v2 API would send all children if it is a directory. */
async function first(key: Bytes, with_values: boolean): Promise<Item | null> {
  const [entry] = (await find("v2", key, key, { limit: 1, with_values })).entries;
  if (entry?.key === key) return entry;
  // Pages leave out hidden nodes, which a user may still read by their names.
  if (!key.includes("/_") || key.endsWith("/")) return null;
  const { node } = await request<EventJson>(pathOf(key)).catch((error): EventJson => {
    if (error?.code === NOT_FOUND) return {};
    throw error;
  });
  if (node?.value === undefined) return null;
  const [value, ttl] = [fromText(node.value), node.ttl ?? 0];
  return { key, isFolder: false, value, revision: node.modifiedIndex, lease: "", ttl };
}

/** Refuses a key that the browser or the server would turn into another one. */
function pathOf(key: Bytes): string {
  if (!key.startsWith("/") || /\/\/|\/\.\.?(\/|$)/.test(key) || toText(key) === null) {
    throw new Refusal("badV2Key", { key: showKey(key) });
  }
  return `v2/keys${toUrl(key)}`;
}

async function write(change: Change): Promise<Written> {
  if (change.kind === "deleteSpan") throw new Error("v2 cannot delete a span");
  return settled(
    () => writeDespiteRefreshes(change),
    () => findWritten(change),
  );
}

/** Refreshing a TTL gives a key a new index, although its value stays. That is no conflict. */
async function writeDespiteRefreshes(change: KeyChange): Promise<Written> {
  const { base } = change;
  for (let refreshes = 0; ; refreshes++) {
    const now = base?.ttl && !base.key.endsWith("/") ? await refreshed(base) : base;
    try {
      return writtenOf(change, await send(change, now));
    } catch (error) {
      const isRefreshedAgain = error instanceof ServerError && error.code === COMPARE_FAILED;
      if (!isRefreshedAgain || now === base || refreshes === REFRESHES_MAX) throw error;
    }
  }
}

/** Returns the key as it is now if it was only refreshed since `base`; otherwise `base`. */
async function refreshed(base: Stored): Promise<Stored> {
  const now = await first(base.key, true);
  if (!now?.ttl || now.value !== base.value) return base;
  if (now.revision === base.revision) return now;

  // A lock that has changed hands has the same value too.
  const { changes } = await history("v2", base.key, 0);
  return changes.some((it) => it.isDelete && it.revision > base.revision) ? base : now;
}

/** Returns the change as written, if its key now is as the change would have left it. */
async function findWritten(change: KeyChange): Promise<Written | undefined> {
  const { key, base } = change;
  const now = await first(key, true);
  const isMade = change.kind === "delete" ? !now : now !== null && isResultOf(change, now);
  if (!isMade) return undefined;
  return { change, revision: now?.revision ?? 0, before: base ?? undefined, count: countOf(key) };
}

function isResultOf({ base, value, ttl }: Extract<Change, { kind: "put" }>, now: Stored): boolean {
  if (now.value !== value || now.revision === base?.revision) return false;
  if (value !== base?.value || ttl === "kept") return true;

  // A refresh keeps the value too, so only the TTL tells it from the write of a new TTL.
  return ttl === 0 ? now.ttl === 0 : Math.abs(now.ttl - ttl) < Math.abs(now.ttl - base.ttl);
}

const countOf = (key: Bytes): number => (key.endsWith("/") ? 0 : 1);

function writtenOf(change: KeyChange, { node, prevNode }: EventJson): Written {
  const { key } = change;
  const before = prevNode && {
    key,
    value: fromText(prevNode.value ?? ""),
    revision: prevNode.modifiedIndex,
    lease: "",
    ttl: prevNode.ttl ?? 0,
  };
  return { change, revision: node?.modifiedIndex ?? 0, before, count: countOf(key) };
}

/** `now` is the key that the change replaces. */
function send(change: KeyChange, now?: Stored | null): Promise<EventJson> {
  const index = now?.revision ?? 0;
  const isDirectory = change.key.endsWith("/");
  const path = pathOf(change.key);
  if (change.kind === "delete")
    return isDirectory
      ? deleteDirectory(change.key)
      : request(`${path}?prevIndex=${index}`, { method: "DELETE" });

  const value = toText(change.value);
  if (value === null || (isDirectory && value))
    throw new Refusal("badV2Value", { key: showKey(change.key) });
  const body = new URLSearchParams(isDirectory ? { dir: "true" } : { value });
  if (index) body.set("prevIndex", String(index));
  else body.set("prevExist", "false");
  const ttl = change.ttl === "kept" ? now?.ttl : change.ttl;
  if (ttl) body.set("ttl", String(ttl));
  return request(path, { method: "PUT", body });
}

/**
 * Deletes an empty directory. The API has no condition for that, and would delete a key that has
 * taken its place. So this looks first, and restores a key that has appeared since.
 */
async function deleteDirectory(key: Bytes): Promise<EventJson> {
  const file = key.slice(0, -1) as Bytes;
  const replaced = new ServerError("Not a directory", COMPARE_FAILED);
  if (await first(file, false)) throw replaced;

  const event = await request<EventJson>(`${pathOf(key)}?dir=true`, { method: "DELETE" }).catch(
    async (error) => {
      const seemsEmpty =
        error?.code === NOT_EMPTY &&
        (await find("v2", key, NO_BYTES, { limit: 2 })).entries.length < 2;
      throw seemsEmpty ? new Refusal("hiddenNodes", { key: showKey(key) }) : error;
    },
  );
  if (!event.prevNode || event.prevNode.dir) return event;

  const { value = "", ttl = 0 } = event.prevNode;
  await write({ kind: "put", key: file, base: null, value: fromText(value), lease: "", ttl });
  throw replaced;
}
