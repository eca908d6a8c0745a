/**
 * Performs every action that writes in three more ways, and compares the page's message with the
 * store: clicked twice, with its response lost, and with a concurrent change.
 */

import { expect, type Locator, type Route } from "@playwright/test";
import {
  ACTIONS,
  type Action,
  FINAL_ACTIONS,
  loseResponse,
  onNextWrite,
  seed,
  stateOf,
  writes,
} from "../harness/actions";
import { choose, pickFile, undo } from "../harness/bulk";
import type { Cluster } from "../harness/cluster";
import { STORES, test } from "../harness/fixtures";
import type { Ui } from "../harness/ui";

/** One of each kind of write. The others run in `.ci/full`. */
const SAMPLES = ["v3: delete a folder", "v3: revoke a lease", "v3: add a permission", "v2: move"];

for (const store of STORES) {
  for (const [name, action] of Object.entries<Action>({ ...ACTIONS, ...FINAL_ACTIONS })) {
    const [link, prepare, onlyIn = store] = action;
    if (onlyIn !== store) continue;

    const title = `${store}: ${name}`;
    const tag = SAMPLES.includes(title) ? [] : ["@full"];
    test(`${title}, disturbed`, { tag }, async ({ ui, startCluster }) => {
      const messages = ui.toasts.getByRole("paragraph");
      const begin = async (): Promise<[Cluster, Locator]> => {
        await ui.page.unrouteAll({ behavior: "ignoreErrors" });
        const cluster = await seed(await startCluster(1), store);
        await ui.open(cluster, `${link}&store=${store}`, "");
        return [cluster, await prepare(ui)];
      };

      let [cluster, button] = await begin();
      const before = await stateOf(cluster, store);
      await button.click();
      await expect(messages).toHaveCount(1);
      const [text, after] = [await messages.innerText(), await stateOf(cluster, store)];
      const isDone = async () => {
        await expect(messages).toHaveText([text], { useInnerText: true });
        expect(await stateOf(cluster, store)).toEqual(after);
      };

      [cluster, button] = await begin();
      await button.dblclick();
      await isDone();

      [cluster, button] = await begin();
      await onNextWrite(ui, loseResponse);
      await button.click();
      await isDone();
      if (name in ACTIONS) {
        await onNextWrite(ui, loseResponse);
        await undo(ui);
        await expect(messages).toHaveText([/^(Undone|Change undone)\.$|^已撤销/]);
        expect(await stateOf(cluster, store)).toEqual(before);
      }

      [cluster, button] = await begin();
      let theirKey: string | undefined;
      await onNextWrite(ui, async (route) => {
        theirKey = await changeAsColleague(route, cluster, store);
        await route.continue();
      });
      await button.click();
      await expect(messages.or(ui.page.getByRole("alert")).first()).toBeVisible();
      if (theirKey) {
        await expect(messages).toHaveCount(0);
        expect(await cluster.content("/", store)).toMatchObject({ [theirKey.slice(1)]: "theirs" });
      } else {
        expect(withoutRepeats(await stateOf(cluster, store))).toEqual(withoutRepeats(after));
      }
    });
  }
}

/** Like Go's, a role lists a permission twice if two clients grant it and another shares its key. */
const withoutRepeats = (state: unknown): unknown =>
  JSON.parse(JSON.stringify(state), (name, value) =>
    name === "perm" ? [...new Set(value.map(JSON.stringify))] : value,
  );

/** Writes a key that the request is about, and returns it. Any other request is made first as it is. */
async function changeAsColleague(route: Route, cluster: Cluster, store: string) {
  const request = route.request();
  const [, path] = /\/v2\/keys(.*)/.exec(new URL(request.url()).pathname) ?? [];
  const [compare] = request.url().endsWith("/kv/txn") ? request.postDataJSON().compare : [];
  const key = path ?? (compare && atob(compare.key));
  if (!key) return void (await route.fetch());

  const theirKey = key.endsWith("/") ? `${key}theirs` : key;
  await cluster.put({ [theirKey]: "theirs" }, store);
  return theirKey;
}

async function beginImport(ui: Ui, cluster: Cluster, count: number): Promise<void> {
  const pairs = Array.from({ length: count }, (_, at) => [`k${at}`, "v"]);
  await ui.open(cluster, "keys?prefix=/app/", "");
  await choose(ui, "import");
  await pickFile(ui, "a.json", Buffer.from(JSON.stringify(Object.fromEntries(pairs))));
}

test("Undo includes the batch of an import during which the member was gone", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  await beginImport(ui, cluster, 300);
  let batches = 0;
  await ui.page.route(/\/(kv\/txn|etch\/history)$/, (route) => {
    if (batches < 2 && writes(route.request()) && ++batches === 2) return loseResponse(route);
    return batches < 2 ? route.continue() : route.abort();
  });
  await ui.click("import", ui.dialog);
  await expect(ui.dialog).toContainText(ui.t("offline"));
  expect(Object.keys(await cluster.content("/app/"))).toHaveLength(256);

  await ui.page.unrouteAll({ behavior: "wait" });
  await ui.click("undoThis", ui.dialog);
  await ui.sees("undoneAll");
  expect(await cluster.content("/app/")).toEqual({});
});

test("an import continues through the death of the leader", async ({ ui, startCluster }) => {
  const cluster = await startCluster(3, ["--election-timeout=2000"]);
  const isLeader = async ({ url }: { url: string }) => {
    const status = await fetch(`${url}/v3/maintenance/status`, { method: "POST", body: "{}" });
    const { header, leader } = (await status.json()) as {
      header: { member_id: string };
      leader: string;
    };
    return header.member_id === leader;
  };
  const leaders = await Promise.all(cluster.members.map(isLeader));
  const [leader] = cluster.members.splice(leaders.indexOf(true), 1);
  cluster.members.push(...(leader ? [leader] : []));

  await beginImport(ui, cluster, 600);
  let batches = 0;
  await ui.page.route("**/kv/txn", async (route) => {
    if (writes(route.request()) && ++batches === 2) leader?.process?.kill("SIGSTOP");
    await route.continue();
  });
  await ui.click("import", ui.dialog);
  await ui.sees("doneImport", { count: 600 });
  expect(Object.keys(await cluster.content("/app/"))).toHaveLength(600);
  await undo(ui);
  expect(await cluster.content("/app/")).toEqual({});
});

test("the lease of a lock gets no Undo, and any other one's survives a compaction", async ({
  ui,
  startCluster,
}) => {
  const cluster = await seed(await startCluster(1), "v3");
  const revoke = async (id: string) => {
    await ui.open(cluster, `leases?id=${id}`, "");
    await ui.click("revoke");
    await ui.confirm("revoke");
    await ui.sees("leaseRevoked", { id });
  };
  await revoke("8");
  await expect(ui.button("undoThis")).toHaveCount(0);

  await revoke("7");
  const { header } = await cluster.call<{ header: object }>("maintenance/status");
  await cluster.call("kv/compaction", { revision: (header as { revision: string }).revision });
  await undo(ui);
  expect(await cluster.pair("/app/timed")).toMatchObject({ lease: "7" });
});

test("Undo does not put a deleted lock key back into its queue", async ({ ui, startCluster }) => {
  const cluster = await seed(await startCluster(1), "v3");
  await ui.open(cluster, "keys?folder=/locks/", "");
  await choose(ui, "delete");
  await ui.confirm("delete");
  await undo(ui);
  await ui.sees("undoKeptLocks", { count: 1 });
  expect(await cluster.content("/locks/")).toEqual({});
});
