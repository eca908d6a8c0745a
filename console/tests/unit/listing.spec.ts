/** A list that follows random changes, against a model of the store. */

import { expect, test } from "@playwright/test";
import type { Bytes } from "../../src/model/bytes";
import { Listing } from "../../src/views/keys/listing";
import { resetPageGlobals } from "./page-globals";

const childOf = (key: string) => /^\/[^/]*\/?/.exec(key)?.[0] ?? "";

/** Answers `children` for the folder `/`, in pages that may end early, as on a busy member. */
function serve(keys: Set<string>, random: (below: number) => number): typeof fetch {
  return async (_, init) => {
    const { from, limit } = JSON.parse(String(init?.body));
    const most = random(3) ? limit : Math.min(limit, 1 + random(50));
    const names = new Set<string>();
    const next = [...keys]
      .filter((key) => key >= atob(from))
      .sort()
      .find((key) => {
        if (names.size === most && !names.has(childOf(key))) return true;
        names.add(childOf(key));
        return false;
      });
    const entries = [...names].map((it) => ({ key: btoa(it), is_folder: it.endsWith("/") }));
    return Response.json({ entries, next: next && btoa(next) });
  };
}

test("a list is always the beginning of its folder", async () => {
  const realFetch = fetch;
  resetPageGlobals();
  for (let seed = 1; seed <= 15; seed++) {
    let state = seed;
    const random = (below: number) => {
      state = (state * 48271) % 0x7fffffff;
      return state % below;
    };
    const names = [3, 30, 400][seed % 3] ?? 0;
    const anyKey = () => `/${random(names)}${["", "-", "/", "/a", "/b/c"][random(5)]}`;
    const keys = new Set(Array.from({ length: 2 * names }, anyKey));
    globalThis.fetch = serve(keys, random);
    const listing = new Listing("v3", "/" as Bytes, "table");
    const list = listing.top;
    for (let round = 0; round < 30; round++) {
      if (round % 10 === 0) listing.loadMore(list);
      await list.turn;
      const changed = Array.from({ length: 1 + random(3) }, anyKey);
      for (const key of changed) if (!keys.delete(key)) keys.add(key);
      listing.touch(changed as Bytes[]);
      await listing.refresh();
      const loaded = [...keys].sort().filter((key) => list.next === null || key < list.next);
      expect(list.error).toBeUndefined();
      expect(list.entries.map((it) => it.key).join(), `seed ${seed}, round ${round}`).toBe(
        [...new Set(loaded.map(childOf))].join(),
      );
    }
  }
  globalThis.fetch = realFetch;
});
