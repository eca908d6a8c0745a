/** Measures the console on a member with a million keys, and fails where it misses its goals. */

import { readFileSync, writeFileSync } from "node:fs";
import { expect, type Locator } from "@playwright/test";
import { base64, type Cluster } from "../harness/cluster";
import { test } from "../harness/fixtures";

const KEYS = 1_000_000;
const ROUNDS = 9;
const WRITES_PER_SECOND = 1000;

/** 100 folders of 10,000 keys, written in an order that scatters them over the server's memory. */
function pairAt(at: number): [string, string] {
  const number = (at * 7919) % KEYS;
  return [
    `/app-${number % 100}/${String(number).padStart(8, "0")}`,
    `value-${number}-`.padEnd(256, "abcdefg"),
  ];
}

/** Changes keys all over the store, ten in a request. The returned function stops, and tells the rate. */
function writeSteadily(cluster: Cluster): () => Promise<number> {
  const began = performance.now();
  const seconds = () => (performance.now() - began) / 1000;
  const requests: Promise<unknown>[] = [];
  let count = 0;
  const put = () => {
    const [key, value] = pairAt(count++);
    return { request_put: { key: base64(key), value: base64(value) } };
  };
  const timer = setInterval(() => {
    while (count < seconds() * WRITES_PER_SECOND)
      requests.push(cluster.call("kv/txn", { success: Array.from({ length: 10 }, put) }));
  }, 10);
  return async () => {
    clearInterval(timer);
    await Promise.all(requests);
    return count / seconds();
  };
}

test("a million keys", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1, ["--max-txn-ops=1000"]);
  const [member] = cluster.members;
  await cluster.putMany(KEYS, pairAt, 1000);
  // Memory that the loading has freed would hide what the console takes.
  await member.kill();
  await member.start();
  const megabytes = (field: string) => {
    const status = readFileSync(`/proc/${member.process?.pid}/status`, "utf8");
    return (Number(new RegExp(`${field}:\\s+(\\d+)`).exec(status)?.[1]) * 1024) / 1e6;
  };
  await expect.poll(() => member.uptimeMs).toBeGreaterThan(28_000);
  const idle = megabytes("VmRSS");
  writeFileSync(`/proc/${member.process?.pid}/clear_refs`, "5");

  const report = async (
    name: string,
    goalMs: number,
    measure: (round: number) => Promise<number>,
  ) => {
    const times = [];
    for (let round = 0; round < ROUNDS; round++) times.push(await measure(round));
    const [median = 0, worst = 0] = [
      times.toSorted((a, b) => a - b)[ROUNDS >> 1],
      Math.max(...times),
    ];
    console.log(
      `${name}: median ${median.toFixed(0)} ms, worst ${worst.toFixed(0)} ms; ${(megabytes("VmHWM") - idle).toFixed(1)} MB`,
    );
    expect.soft(median, name).toBeLessThan(goalMs);
  };
  const timed = (work: (round: number) => Promise<unknown>) => async (round: number) => {
    const began = performance.now();
    await work(round);
    return performance.now() - began;
  };
  const search = async (query: object) => {
    let [from, searched] = ["", 0];
    do {
      const page = await cluster.call<{ next?: string; searched: string }>("etch/find", {
        from,
        searches_values: true,
        ...query,
      });
      [from, searched] = [page.next ?? "", searched + Number(page.searched)];
    } while (from);
    expect(searched).toBe(KEYS);
  };

  await ui.page.addInitScript(() => {
    const firstViewMs = new Promise((resolve) => {
      new MutationObserver((_, observer) => {
        if (document.querySelectorAll("[role=treeitem] .name").length < 10) return;
        observer.disconnect();
        requestAnimationFrame(() => resolve(performance.now()));
      }).observe(document, { childList: true, subtree: true });
    });
    Object.assign(window, { firstViewMs });
  });
  await report("first view, in the browser", 200, async () => {
    await ui.page.goto("about:blank");
    await ui.page.goto(`${cluster.url}/console/#/keys`);
    const ms = Number(await ui.page.evaluate(() => Reflect.get(window, "firstViewMs")));
    await expect(ui.page.getByText(ui.t("counting"))).toHaveCount(0);
    return ms;
  });
  await ui.page.goto("about:blank");
  await report(
    "page of 100 folders",
    50,
    timed(() => cluster.call("etch/children", { prefix: base64("/") })),
  );
  await report(
    "next page of 200 keys",
    50,
    timed((round) =>
      cluster.call("etch/children", {
        prefix: base64("/app-7/"),
        from: base64(`/app-7/00${round}`),
      }),
    ),
  );
  await report(
    "size of all keys",
    2000,
    timed(() => cluster.call("etch/summary")),
  );
  await report(
    "search for a text",
    2000,
    timed(() => search({ pattern: "VALUE-999999-", ignores_case: true })),
  );
  await report(
    "search for a regular expression",
    2000,
    timed(() => search({ pattern: "[a-z]+-9{5}\\d-", is_regex: true })),
  );
  const added = megabytes("VmHWM") - idle;
  console.log(`memory: ${idle.toFixed(0)} MB idle, at most ${added.toFixed(1)} MB more`);
  expect(added).toBeLessThan(20);

  const stopWriting = writeSteadily(cluster);
  await ui.page.goto(`${cluster.url}/console/#/keys?key=/app-7/live`);
  await report("first view beside the writes", 400, async () => {
    await ui.page.reload();
    return Number(await ui.page.evaluate(() => Reflect.get(window, "firstViewMs")));
  });
  const untilShown = (shown: Locator) =>
    timed(async (round) => {
      const text = `news ${round} ${Date.now()}`;
      await cluster.put({ "/app-7/0000": text, "/app-7/live": text });
      await shown.getByText(text).first().waitFor();
    });
  await report("from a put to the open key", 1500, untilShown(ui.editor()));
  await ui.go("keys?folder=/app-7/");
  await report("from a put to the folder's table", 3000, untilShown(ui.page.getByRole("main")));
  await report(
    "a frame of the page beside the writes",
    50,
    timed(() => ui.page.evaluate(() => new Promise(requestAnimationFrame))),
  );
  const rate = await stopWriting();
  console.log(`writes a second meanwhile: ${rate.toFixed(0)}`);
  expect(rate).toBeGreaterThan(0.9 * WRITES_PER_SECOND);
});
