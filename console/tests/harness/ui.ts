/** The console as a user finds things in it: by their roles and their texts. */

import { readFileSync } from "node:fs";
import { expect, type Locator, type Page } from "@playwright/test";
import axe from "axe-core";
import { type Language, type MessageName, translate, type Values } from "../../src/messages";
import { passwordOf } from "./cluster";

export class Ui {
  /** Script errors, violations of the page's policy, and requests to other origins. */
  readonly faults: string[] = [];

  constructor(
    readonly page: Page,
    readonly language: Language,
  ) {
    page.on("pageerror", (error) => this.faults.push(String(error.stack)));
    page.on("console", (message) => {
      if (/Content Security Policy|Trusted/.test(message.text())) this.faults.push(message.text());
    });
    page.on("request", (request) => {
      const isOwn =
        request.isNavigationRequest() ||
        new URL(request.url()).origin === new URL(page.url()).origin;
      if (!isOwn && !request.url().startsWith("data:")) this.faults.push(request.url());
    });
  }

  t = (name: MessageName, values?: Values): string => translate(this.language, name, values);

  /** Opens a view, and signs in unless `user` is empty. */
  async open(server: { url: string }, link: string, user = "root"): Promise<void> {
    await this.page.goto(`${server.url}/console#/${link}`);
    if (user) await this.signIn(user);
  }

  async signIn(user: string, password = passwordOf(user)): Promise<void> {
    const dialog = this.page.getByRole("dialog", { name: this.t("signIn") });
    await this.field("userName", dialog).fill(user);
    await this.field("password", dialog).fill(password);
    await this.click("signIn", dialog);
    await expect(dialog).toBeHidden();
  }

  async signOut(): Promise<void> {
    await this.page.locator(".account > button").click();
    await this.page.getByRole("menuitem", { name: this.t("signOut") }).click();
  }

  /** Follows a link within the page, as if it was pasted into the address bar. */
  async go(link: string): Promise<void> {
    await this.page.goto(this.page.url().replace(/#.*|$/, `#/${link}`));
  }

  get dialog(): Locator {
    return this.page.getByRole("dialog");
  }

  get details(): Locator {
    return this.page.getByRole("region", { name: this.t("details") });
  }

  /** The names in the list of keys. */
  get names(): Locator {
    return this.page.getByRole("treeitem").locator(".name");
  }

  row = (name: string): Locator =>
    this.page.getByRole("treeitem").filter({ has: this.page.getByText(name, { exact: true }) });
  /** A row of a folder's table. */
  entry = (name: string): Locator =>
    this.page
      .getByRole("grid")
      .getByRole("row")
      .filter({ has: this.page.getByRole("link", { name, exact: true }) });
  /** A row in the table of users or roles. */
  account = (name: string): Locator =>
    this.page
      .getByRole("row")
      .filter({ has: this.page.getByRole("rowheader", { name, exact: true }) });
  button = (name: MessageName, within: Locator | Page = this.page): Locator =>
    within.getByRole("button", { name: this.t(name), exact: true });
  click = (name: MessageName, within?: Locator): Promise<void> => this.button(name, within).click();
  link = (name: MessageName, values?: Values): Locator =>
    this.page.getByRole("link", { name: this.t(name, values), exact: true });
  field = (name: MessageName, within: Locator | Page = this.page): Locator =>
    within.getByLabel(this.t(name), { exact: true });
  editor = (name: MessageName = "value"): Locator =>
    this.page.getByRole("textbox", { name: this.t(name), exact: true });
  sees = (name: MessageName, values?: Values): Promise<void> =>
    expect(this.page.getByText(this.t(name, values).trim()).first()).toBeVisible();

  async enter(name: MessageName, text: string): Promise<void> {
    await this.field(name).fill(text);
    await this.field(name).press("Enter");
  }

  /** Types at the start or the end of the editor's text. */
  async type(text: string, place: "Home" | "End" = "End", name?: MessageName): Promise<void> {
    await this.editor(name).press(`Control+${place}`);
    await this.page.keyboard.insertText(text);
  }

  async replaceText(text: string): Promise<void> {
    await this.editor().press("Control+a");
    await this.page.keyboard.insertText(text);
  }

  async save(): Promise<void> {
    await this.click("save");
    await this.sees("saved");
  }

  /** Opens a menu, and chooses one of its items. */
  async choose(
    item: MessageName,
    menu: MessageName = "moreActions",
    within?: Locator,
  ): Promise<void> {
    await this.click(menu, within);
    const name = this.t(item);
    const byRole = (role: "menuitem" | "menuitemradio") =>
      this.page.getByRole(role, { name, exact: true });
    await byRole("menuitem").or(byRole("menuitemradio")).click();
  }

  /** The last of the buttons that restore a revision of a key. */
  get restoreButton(): Locator {
    return this.page.getByRole("button", { name: this.t("restore").trim() }).last();
  }

  /** Saves the value after a conflict. */
  async saveReviewed(): Promise<void> {
    await this.click("saveReviewed");
    await this.sees("saved");
  }

  /** The messages that say what an action has done. */
  get toasts(): Locator {
    return this.page.getByRole("region", { name: this.t("messages") });
  }

  /** Presses the dialog's own button, and waits until the dialog has closed. */
  async confirm(name: MessageName): Promise<void> {
    await this.click(name, this.dialog);
    await expect(this.dialog).toBeHidden();
  }

  async download(name: MessageName, within?: Locator): Promise<Buffer> {
    const [download] = await Promise.all([
      this.page.waitForEvent("download"),
      this.click(name, within),
    ]);
    return readFileSync(await download.path());
  }

  /** Fails on any finding of axe's default rules, which include WCAG 2.1 AA and best practices. */
  async audit(): Promise<void> {
    await this.page.evaluate(`void (window.axe || (() => {${axe.source}})())`);
    const findings = await this.page.evaluate(async () => {
      const checker = (window as unknown as { axe: typeof axe }).axe;
      const { violations } = await checker.run(document, {
        preload: false,
        rules: { "target-size": { enabled: true } },
        // Otherwise axe also describes each element that has passed.
        resultTypes: ["violations"],
      });
      return violations.flatMap(({ id, nodes }) =>
        nodes.map((it) => `${id}: ${it.html} ${it.failureSummary}`),
      );
    });
    expect(findings).toEqual([]);
  }
}
