/**
 * Makes the pictures in `docs/images`. With `ETCH_SCREENSHOTS=FOLDER`, that folder also gets every
 * view with data, empty and in an outage, each light, dark and on a phone.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "@playwright/test";
import { test } from "../harness/fixtures";
import type { Ui } from "../harness/ui";
import { fill, KEY, keepBusy } from "./sample-store";

const VIEWS = {
  overview: "overview",
  keys: "keys?folder=/config/shop/",
  key: `keys?key=${KEY}`,
  history: `keys?key=${KEY}&tab=history`,
  search: "keys?search=postgres",
  changes: "changes?prefix=/config/",
  watch: "watch",
  services: "services",
  leases: "leases",
  locks: "locks",
  cluster: "cluster",
  metrics: "metrics?minutes=1",
  users: "users",
};
const LOOKS = {
  light: { colorScheme: "light", width: 1280, height: 760 },
  dark: { colorScheme: "dark", width: 1280, height: 760 },
  phone: { colorScheme: "light", width: 390, height: 760 },
} as const;
/** The pictures of the manual, by state, view and look. */
const PUBLISHED: Record<string, string> = {
  "full-overview-light": "overview",
  "full-keys-light": "keys",
  "full-keys-phone": "phone",
  "full-history-dark": "history",
  "full-changes-light": "changes",
  "full-services-light": "services",
  "full-metrics-dark": "metrics",
  "outage-overview-dark": "outage",
};
/** Time for a view to get its second answers, such as the sizes of folders. */
const SETTLE_MS = 1200;
const LOAD_MS = Number(process.env.ETCH_SCREENSHOTS_LOAD_MS ?? 120_000);

async function shootAll(ui: Ui, state: string): Promise<void> {
  const folder = process.env.ETCH_SCREENSHOTS;
  for (const [view, link] of Object.entries(VIEWS)) {
    await ui.go(link);
    await ui.page.waitForTimeout(view === "overview" ? 4 * SETTLE_MS : SETTLE_MS);
    for (const [look, { colorScheme, ...size }] of Object.entries(LOOKS)) {
      const name = `${state}-${view}-${look}`;
      const paths = [
        folder && join(folder, `${name}.png`),
        PUBLISHED[name] && `../docs/images/console-${PUBLISHED[name]}.png`,
      ];
      await ui.page.emulateMedia({ colorScheme });
      await ui.page.setViewportSize(size);
      await ui.page.waitForTimeout(150);
      for (const path of paths) if (path) await ui.page.screenshot({ path });
    }
    await ui.page.setViewportSize(LOOKS.light);
  }
}

test("screenshots", async ({ ui, startCluster }) => {
  const archive = mkdtempSync(join(tmpdir(), "etch-archive-"));
  const cluster = await startCluster(3, [
    `--archive-url=file://${archive}`,
    "--quota-backend-bytes=67108864",
  ]);
  await cluster.enableAuth();
  await ui.open(cluster, "overview");
  if (process.env.ETCH_SCREENSHOTS) await shootAll(ui, "empty");

  await fill(cluster);
  const stop = await keepBusy(cluster);
  await ui.page.waitForTimeout(LOAD_MS);
  await shootAll(ui, "full");
  await stop();

  for (const member of cluster.members.slice(1)) await member.kill();
  await expect(ui.link("seeWhatToDo")).toBeVisible({ timeout: 60_000 });
  await shootAll(ui, "outage");
  rmSync(archive, { recursive: true });
});
