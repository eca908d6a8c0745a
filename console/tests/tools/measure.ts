/** Measures the console on a member with a million keys, and fails where it misses its goals. */

import { readFileSync, writeFileSync } from "node:fs";
import { expect } from "@playwright/test";
import { base64 } from "../harness/cluster";
import { test } from "../harness/fixtures";

const KEYS = 1_000_000;
const ROUNDS = 9;

/** 100 folders of 10,000 keys, written in an order that scatters them over the server's memory. */
function pairAt(at: number): [string, string] {
  const number = (at * 7919) % KEYS;
  return [
    `/app-${number % 100}/${String(number).padStart(8, "0")}`,
    `value-${number}-`.padEnd(256, "abcdefg"),
  ];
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
    await ui.page.goto(`${cluster.url}/console/`);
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
});
