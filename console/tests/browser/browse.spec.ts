/** Finding keys: the tree, the flat list, searches, odd keys, and what a user may not see. */

import { expect } from "@playwright/test";
import { base64 } from "../harness/cluster";
import { below, STORES, test } from "../harness/fixtures";

for (const store of STORES) {
  test(`${store}: tree, flat list and search`, async ({ ui, cluster, home }) => {
    await cluster.put(
      below(home, { "db/host": "pg.internal", "db/port": "5432", name: "Shop" }),
      store,
    );
    await ui.open(cluster, `keys?store=${store}&prefix=${home}`);
    await expect(ui.names).toHaveText(["db/", "name"]);
    const bytes = 2 * home.length + "db/hostpg.internaldb/port5432".length;
    await expect(ui.row("db/")).toContainText(`${ui.t("keyCount", { count: 2 })} · ${bytes} B`);
    await ui.row("db/").click();
    await ui.row("port").click();
    await expect(ui.editor()).toHaveText("5432");
    await ui.audit();

    await ui.field("flatList").check();
    const directory = store === "v2" ? ["", "db/"] : [];
    await expect(ui.names).toHaveText(
      [...directory, "db/host", "db/port", "name"].map((it) => home + it),
    );
    await ui.enter("searchHint", "INTERNAL");
    await expect(ui.names).toHaveText([`${home}db/host`]);
    await expect(ui.row(`${home}db/host`)).toContainText("pg.internal");
    await ui.field("matchCase").check();
    await ui.sees("searchResult", { found: 0, count: 3 });
    await ui.field("regex").check();
    await ui.enter("searchHint", "^\\d+$|name$");
    await expect(ui.names).toHaveText([`${home}db/port`, `${home}name`]);
    await ui.field("inValues").uncheck();
    await expect(ui.names).toHaveText([`${home}name`]);
    await ui.enter("searchHint", "(");
    await ui.sees("badPattern");
  });

  test(`${store}: a user sees only what is readable, and edits only what is writable`, async ({
    ui,
    cluster,
    home,
  }) => {
    const user = `user${home.slice(1, -1)}`;
    await cluster.put(
      below(home, { "a/own/k": "1", "a/secret/k": "2", "b/k": "3", secret: "4" }),
      store,
    );
    await cluster.addUser(user, below(home, { "a/own/": "READWRITE", "b/": "READ" } as const));
    await ui.open(cluster, `keys?store=${store}`, user);
    await expect(ui.row(home.slice(1))).toContainText(ui.t("keyCount", { count: 2 }));
    await ui.enter("searchHint", "k");
    await expect(ui.names).toHaveText([`${home}a/own/k`, `${home}b/k`]);
    await ui.row(`${home}b/k`).click();
    await expect(ui.editor()).toHaveAttribute("aria-readonly", "true");
    await expect(ui.button("save").or(ui.button("delete"))).toHaveCount(0);
    await ui.row(`${home}a/own/k`).click();
    await expect(ui.editor()).toHaveText("1");
    await ui.type("1");
    await ui.save();

    await ui.go(`keys?store=${store}&key=${home}secret&tab=history`);
    await ui.sees("denied");
    await ui.go(`keys?store=${store}&folder=${home}a/`);
    await ui.click("delete");
    await ui.sees("willDelete", { count: store === "v2" ? 2 : 1 });
    await ui.confirm("delete");
    expect(await cluster.content(home, store)).toEqual({
      "a/secret/k": "2",
      "b/k": "3",
      secret: "4",
    });
  });

  test(`${store}: odd keys are shown as text, linked and edited`, async ({ ui, cluster, home }) => {
    const html = "<img src=x onerror=alert(1)>";
    const keys = ["\"q'", "#?&=+", "%2F 100%", html, "create", "new\nline", "键"];
    await cluster.put(below(home, Object.fromEntries(keys.map((key) => [key, html]))), store);
    await ui.open(cluster, `keys?store=${store}&prefix=${home}`);
    const shown = keys.map((key) => key.replace("\n", "\\n"));
    await expect(ui.names).toHaveText(shown);
    for (const name of shown) {
      await ui.row(name).click();
      await expect(ui.details.getByRole("heading")).toHaveText(home + name);
      await ui.type("!");
      await ui.save();
    }
    expect(await cluster.content(home, store)).toEqual(
      Object.fromEntries(keys.map((key) => [key, `${html}!`])),
    );
    await expect(ui.page.locator("main img")).toHaveCount(0);
  });
}

test("a key that is no UTF-8 is created, and its link survives a reload", async ({
  ui,
  cluster,
  home,
}) => {
  await ui.open(cluster, `keys?prefix=${home}`);
  await ui.sees("noKeys");
  await ui.click("newKey");
  await ui.field("key", ui.dialog).fill(`${home}\\xff\\x00//`);
  await ui.confirm("create");
  await ui.type("raw");
  await ui.save();
  expect(String((await cluster.pair(Buffer.from(`${home}\xff\0//`, "latin1")))?.value)).toBe("raw");
  await ui.page.reload();
  await expect(ui.editor()).toHaveText("raw");
  await expect(ui.names).toHaveText(["\\xff\\x00/", "/", ui.t("thisFolder")]);
});

test("100,000 children are paged, and a search continues where its budget ends", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1, ["--max-txn-ops=1000"]);
  await cluster.putMany(100_000, (at) => [`/many/${String(at).padStart(6, "0")}`, "v"], 1000);
  await ui.open(cluster, "keys", "");
  await expect(ui.row("many/")).toContainText(`${ui.t("keyCount", { count: 100_000 })} · 1.24 MiB`);
  await expect(ui.row("000000")).toBeVisible();
  await ui.page.getByRole("tree").press("End");
  await expect(ui.row("000201")).toBeAttached();
  expect(await ui.names.count()).toBeLessThan(60);

  await ui.page.route(
    "**/etch/find",
    (route) => route.continue({ postData: { ...route.request().postDataJSON(), budget_ms: 1 } }),
    { times: 1 },
  );
  await ui.enter("searchHint", "099999");
  await ui.page.getByRole("treeitem").locator(".more").click();
  await ui.sees("searchResult", { found: 1, count: 100_000 });

  await ui.go("keys?folder=/");
  await ui.click("delete");
  await ui.sees("willDelete", { count: 100_000 });
  await ui.sees("firstListed", { count: 1000 });
  await ui.confirm("delete");
  expect(
    await cluster.call("kv/range", { key: base64("\0"), range_end: base64("\0") }),
  ).not.toHaveProperty("count");
});

test("a page that comes before the next paint is not followed by another one", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.putMany(500, (at) => [`${home}${String(at).padStart(3, "0")}`, ""]);
  await ui.open(cluster, `keys?prefix=${home}none`);
  await ui.sees("noKeys");
  // Effects run after a paint, or after a time-out if none comes.
  await ui.page.evaluate(() => Object.assign(window, { requestAnimationFrame: () => 0 }));
  await ui.go(`keys?prefix=${home}`);
  await ui.row("003").click();
  await expect(ui.details.getByRole("heading")).toHaveText(`${home}003`);
  await expect(ui.editor()).toBeAttached();
  await expect(ui.page.getByRole("tree").locator("> div")).toHaveCSS("height", `${201 * 32}px`);
});

test("a folder whose size cannot be fetched says so, and is tried again", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put(below(home, { "a/k": "v", b: "" }));
  await ui.page.route("**/etch/children", async (route) => {
    const page = await (await route.fetch()).json();
    Object.assign(page.entries[0], { is_partial: true, bytes: "0" });
    await route.fulfill({ json: page });
  });
  await ui.page.route("**/etch/summary", (route) => route.abort());
  await ui.open(cluster, `keys?prefix=${home}`);
  await expect(ui.row("a/")).toContainText("–");
  await ui.page.unroute("**/etch/summary");
  await ui.row(ui.t("tryAgain")).click();
  await expect(ui.row("a/")).toContainText(`${home.length + "a/kv".length} B`);
  // The list may be fetched again just now, and the handler must not outlive the page.
  await ui.page.unrouteAll({ behavior: "ignoreErrors" });
});

test("the keyboard alone finds, edits and deletes a key", async ({ ui, cluster, home }) => {
  await cluster.put(below(home, { "a/1": "one", "a/2": "two", b: "" }));
  await ui.open(cluster, `keys?prefix=${home}`);
  const { keyboard } = ui.page;
  const tabTo = async (target: ReturnType<typeof ui.editor>, key = "Tab") => {
    await expect(target).toBeVisible();
    for (let presses = 0; presses < 40; presses++) {
      if (await target.evaluate((it) => it.matches(":focus"))) return;
      await keyboard.press(key);
    }
    throw new Error("the keyboard does not reach it");
  };
  await expect(ui.names).toHaveText(["a/", "b"]);
  await keyboard.press("/");
  await expect(ui.field("searchHint")).toBeFocused();
  await tabTo(ui.page.getByRole("tree"));
  await keyboard.press("ArrowRight");
  await expect(ui.names).toHaveText(["a/", "1", "2", "b"]);
  for (const key of ["ArrowDown", "Enter"]) await keyboard.press(key);
  await tabTo(ui.editor());
  await keyboard.type("1/");
  await keyboard.press("Control+s");
  await ui.sees("saved");
  await tabTo(ui.page.getByRole("tree"), "Shift+Tab");
  for (const key of ["ArrowDown", "Space", "ArrowDown", "Shift+Space", "Delete"])
    await keyboard.press(key);
  await tabTo(ui.button("delete", ui.dialog));
  await keyboard.press("Enter");
  await expect(ui.names).toHaveText(["a/", "1"]);
  await expect(ui.page.getByRole("tree")).toBeFocused();
  expect(await cluster.content(home)).toEqual({ "a/1": "1/one" });
  await keyboard.press("?");
  await ui.sees("shortcutSave");
  await ui.audit();
  await keyboard.press("Escape");
  await keyboard.press("6");
  await expect(ui.link("cluster")).toHaveAttribute("aria-current", "page");
});

test("every view fits a phone, in the other language and theme too", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put({ [`${home}${"long-".repeat(30)}`]: "{}", [`${home}k`]: "{}" });
  await ui.page.setViewportSize({ width: 360, height: 740 });
  await ui.open(cluster, `keys?prefix=${home}`);
  const theme = ui.language === "en" ? "dark" : "light";
  await ui.field("theme").selectOption(theme);
  await expect(ui.page.locator("html")).toHaveCSS("color-scheme", theme);
  for (const link of [
    `keys?prefix=${home}`,
    `keys?key=${home}k`,
    "watch",
    "leases",
    "locks",
    "users",
    "cluster",
    "metrics",
    "services",
  ]) {
    await ui.go(link);
    await expect(ui.page.locator("main h1 + *").first()).toBeVisible();
    await expect(ui.page.locator(".busy")).toHaveCount(0);
    const overflows = (it: Element) => it.scrollWidth > it.clientWidth;
    for (const part of ["html", "main"])
      expect(await ui.page.locator(part).evaluate(overflows), link).toBe(false);
  }
  await ui.audit();
  await ui.field("language").selectOption(ui.language === "en" ? "zh" : "en");
  await ui.page.reload();
  await expect(
    ui.page.getByRole("link", { name: ui.language === "en" ? "指标" : "Metrics" }),
  ).toBeVisible();
});
