/** The ways into and out of the dialogs for many keys. */

import { expect } from "@playwright/test";
import type { MessageName } from "../../src/messages";
import type { Ui } from "./ui";

/** Chooses an action for the key or folder that is shown. */
export const choose = (ui: Ui, name: MessageName): Promise<void> =>
  ui.choose(name, "moreActions", ui.details);

/** Selects a row of the table. */
export const tick = (ui: Ui, name: string): Promise<void> =>
  ui.entry(name).getByRole("checkbox").check();

/** Unticks a line of the preview. */
export const untick = (ui: Ui, key: string): Promise<void> =>
  ui.dialog.getByLabel(ui.t("selectKey", { key }), { exact: true }).uncheck();

/** Gives a file to the dialog Import. */
export const pickFile = (ui: Ui, name: string, buffer: Buffer): Promise<void> =>
  ui.field("file", ui.dialog).setInputFiles({ name, mimeType: "text/plain", buffer });

/** Names the folder from which an imported file came, and asks for the preview again. */
export const importFrom = (ui: Ui, folder: string): Promise<void> => ui.enter("cutPrefix", folder);

/** Presses Undo in the newest message, and waits until that has gone. */
export async function undo(ui: Ui): Promise<void> {
  const button = await ui.button("undoThis", ui.toasts).last().elementHandle();
  await button?.click();
  await expect.poll(() => button?.evaluate((it) => it.isConnected)).toBe(false);
}
