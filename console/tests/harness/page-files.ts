/** Tests a page that is not in the server yet, which saves building the server after each change. */

import { basename, join } from "node:path";
import type { BrowserContext } from "@playwright/test";

/** Takes the page's scripts and styles from the folder `ETCH_CONSOLE_FILES`, if that is set. */
export async function servePageFiles(context: BrowserContext): Promise<void> {
  const folder = process.env.ETCH_CONSOLE_FILES;
  if (!folder) return;
  await context.route(/\/console\/[\w.-]+\.(js|css|svg)$/, (route) =>
    route.fulfill({ path: join(folder, basename(route.request().url())) }),
  );
}
