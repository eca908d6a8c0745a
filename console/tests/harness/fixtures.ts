/** What a browser test is given. */

import { test as base, expect } from "@playwright/test";
import type { Language } from "../../src/messages";
import { Cluster } from "./cluster";
import { servePageFiles } from "./page-files";
import { Ui } from "./ui";

export interface Options {
  language: Language;
}

interface PerTest {
  ui: Ui;
  /** A folder of the shared cluster that only this test uses. */
  home: string;
  /** Starts a cluster that the test may break. */
  startCluster: typeof Cluster.start;
}

let homes = 0;

export const test = base.extend<PerTest, Options & { cluster: Cluster }>({
  language: ["en", { option: true, scope: "worker" }],
  /** Three members with auth on in both stores, shared by the tests of one worker. */
  cluster: [
    // biome-ignore lint/correctness/noEmptyPattern: Playwright reads the dependencies from it
    async ({}, use) => {
      const cluster = await Cluster.start(3);
      await use(await cluster.enableAuth());
      await cluster.stop();
    },
    { scope: "worker" },
  ],
  context: async ({ context }, use) => {
    await servePageFiles(context);
    await use(context);
  },
  ui: async ({ page, language }, use) => {
    const ui = new Ui(page, language);
    await use(ui);
    expect(ui.faults).toEqual([]);
  },
  home: ({ language }, use) => use(`/${language}${++homes}/`),
  // biome-ignore lint/correctness/noEmptyPattern: as above
  startCluster: async ({}, use) => {
    const started: Cluster[] = [];
    await use(async (...settings) => {
      const cluster = await Cluster.start(...settings);
      started.push(cluster);
      return cluster;
    });
    await Promise.all(started.map((cluster) => cluster.stop()));
  },
});

export const STORES = ["v3", "v2"] as const;

/** Returns `pairs` with a folder before each key. */
export const below = <T>(folder: string, pairs: Record<string, T>): Record<string, T> =>
  Object.fromEntries(Object.entries(pairs).map(([key, value]) => [folder + key, value]));
