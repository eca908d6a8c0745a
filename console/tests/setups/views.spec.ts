/**
 * Every view, on a cluster that the end-to-end test `setups::console` has started. Its members are
 * m0, m1 and m2, and its only key is the v2 key `/app/colour`.
 */

import { expect } from "@playwright/test";
import { test } from "../harness/fixtures";

const urls = (process.env.ETCH_MEMBER_URLS ?? "").split(",");
const stopped = process.env.ETCH_STOPPED_MEMBER ?? "";
const server = { url: urls[0] ?? "" };

test("no view fails, or names an address that only works on a member's machine", async ({ ui }) => {
  const { page } = ui;
  await ui.open(server, "cluster", "");
  const links = page.getByRole("navigation").first().getByRole("link");
  await expect(page.getByRole("rowheader", { name: "m1" })).toBeVisible();
  expect(await links.count()).toBeGreaterThanOrEqual(10);

  for (const link of await links.all()) {
    await link.click();
    await expect(link).toHaveAttribute("aria-current", "page");
    await expect(page.locator("main .busy")).toHaveCount(0);
    await expect(page.getByRole("alert")).toHaveCount(0);
    await expect(page.locator('a[href*="127.0.0.1"]')).toHaveCount(0);
    await expect(page.locator("pre, code").filter({ hasText: "127.0.0.1" })).toHaveCount(0);
  }
});

test("each member has its own state and link", async ({ ui }) => {
  await ui.open(server, "cluster", "");
  for (const [number, url] of urls.entries()) {
    const name = `m${number}`;
    const row = ui.page.getByRole("row").filter({ has: ui.page.getByRole("rowheader", { name }) });
    if (name === stopped) await expect(row).toContainText(ui.t("unreachable"));
    else if (number > 0) await expect(row.locator(`a[href^="${url}/"]`)).toBeVisible();
  }
});

test("the keys open on v2", async ({ ui }) => {
  await ui.open(server, "keys", "");
  await expect(ui.names).toHaveText(["app/", "colour"]);
});
