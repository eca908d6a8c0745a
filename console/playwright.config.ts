/** The tests drive the system's Chromium against real members; see README.md. */

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { defineConfig } from "@playwright/test";
import type { Options } from "./tests/harness/fixtures";

// The headless shell opens a page in a quarter of the time, because it draws no window around it.
const onPath = ["chromium-headless-shell", "chromium"].flatMap((name) =>
  (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder, name)),
);

/** How long a test waits for the page. A shorter time makes a failing test end sooner. */
const timeoutMs = Number(process.env.ETCH_TIMEOUT_MS ?? 30_000);

export default defineConfig<object, Options>({
  globalSetup: "./tests/harness/build.ts",
  workers: 2,
  forbidOnly: true,
  reporter: "list",
  timeout: 120_000,
  expect: { timeout: timeoutMs },
  use: {
    viewport: { width: 1280, height: 760 },
    actionTimeout: timeoutMs,
    launchOptions: {
      executablePath: process.env.CHROMIUM ?? onPath.find(existsSync),
      // Names below `.test` stand for other sites; no other name is looked up. The members of a
      // set-up have addresses in 192.168.0.0/16.
      args: [
        "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE 192.168.*, EXCLUDE localhost",
      ],
    },
  },
  projects: [
    { name: "unit", testDir: "tests/unit" },
    {
      name: "en",
      testDir: "tests/browser",
      grepInvert: /@full/,
      use: { language: "en", locale: "en-US" },
    },
    {
      name: "zh",
      testDir: "tests/browser",
      testIgnore: "other-sites.spec.ts",
      // Some tests exist once for each store, on the same screens, so one store is enough here. The
      // language plays no part in the slow tests of large data and of timing.
      grepInvert: /v3: |0,000 |seven tabs|hidden tab|a transaction holds|next paint/,
      use: { language: "zh", locale: "zh-CN", colorScheme: "dark" },
    },
    // Slow tests, and those against further releases of Go's etcd. `.ci/full` runs them.
    { name: "full", testDir: "tests/browser", grep: /@full/, use: { locale: "en-US" } },
    // The end-to-end tests `setups::console` start a cluster, and then run these.
    { name: "setups", testDir: "tests/setups", use: { locale: "en-US" } },
    { name: "screenshots", testDir: "tests/tools", testMatch: "screenshots.ts", timeout: 900_000 },
    { name: "measure", testDir: "tests/tools", testMatch: "*measure.ts", timeout: 900_000 },
  ],
});
