/** What is around all views: the palette, shortcuts, and the drawer on a phone. */

import { expect } from "@playwright/test";
import { test } from "../harness/fixtures";

test("the palette and the shortcuts lead to views and keys", async ({ ui, cluster, home }) => {
  const { page } = ui;
  const heading = page.getByRole("heading", { level: 1 });
  await cluster.put({ [`${home}deep/needle`]: "found" });
  await ui.open(cluster, "locks");
  await page.keyboard.type("5432");
  await expect(heading).toHaveText(ui.t("locks"));
  await page.keyboard.type("ge");
  await expect(heading).toHaveText(ui.t("leases"));

  await page.keyboard.press("Control+k");
  await ui.field("paletteHint").fill(ui.t("watch"));
  await page.keyboard.press("Enter");
  await expect(heading).toHaveText(ui.t("watch"));

  await ui.click("palette");
  await ui.field("paletteHint").fill(`${home}deep/n`);
  await expect(page.getByRole("option").last()).toHaveText(`${home}deep/needle`);
  await ui.audit();
  await page.keyboard.press("ArrowUp");
  await page.keyboard.press("Enter");
  await expect(ui.editor()).toHaveText("found");

  await page.setViewportSize({ width: 360, height: 740 });
  await expect(ui.link("locks")).toBeHidden();
  await ui.click("views");
  await ui.link("locks").click();
  await expect(heading).toHaveText(ui.t("locks"));
  await expect(ui.link("locks")).toBeHidden();
});
