/** Finding keys: the tree, the flat list, searches, odd keys, and what a user may not see. */

import { expect, type Locator } from "@playwright/test";
import { base64 } from "../harness/cluster";
import { below, STORES, test } from "../harness/fixtures";
import type { Ui } from "../harness/ui";

const table = (ui: Ui): Locator => ui.page.getByRole("grid");
const listed = (ui: Ui): Locator => table(ui).locator(".name");

for (const store of STORES) {
  test(`${store}: tree, flat list and search`, async ({ ui, cluster, home }) => {
    await cluster.put(
      below(home, { "db/host": "pg.internal", "db/port": "5432", name: "Shop" }),
      store,
    );
    await ui.open(cluster, `keys?store=${store}&prefix=${home}`);
    await expect(ui.names).toHaveText(["db/", "name"]);
    const bytes = 2 * home.length + "db/hostpg.internaldb/port5432".length;
    await expect(ui.entry("db/")).toContainText(`${ui.t("keyCount", { count: 2 })}${bytes} B`);
    await ui.row("db/").click();
    await ui.row("port").click();
    await expect(ui.editor()).toHaveText("5432");
    await ui.audit();

    await ui.go(`keys?store=${store}&prefix=${home}`);
    await ui.field("flatList").check();
    await expect(listed(ui)).toHaveText(["db/host", "db/port", "name"]);
    await ui.enter("searchHint", "INTERNAL");
    await expect(listed(ui)).toHaveText([`${home}db/host`]);
    await expect(ui.entry(`${home}db/host`)).toContainText("pg.internal");
    await expect(table(ui).locator("mark")).toHaveText(["internal"]);
    await ui.click("matchCase");
    await ui.sees("searchResult", { found: 0, count: 3 });
    await ui.click("regex");
    await ui.enter("searchHint", "^\\d+$|name$");
    await expect(listed(ui)).toHaveText([`${home}db/port`, `${home}name`]);
    await expect(table(ui).locator("mark")).toHaveText(["5432", "name"]);
    await ui.click("inValues");
    await expect(listed(ui)).toHaveText([`${home}name`]);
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
    await expect(ui.entry(store === "v2" ? home.slice(1) : home)).toContainText(
      ui.t("keyCount", { count: 2 }),
    );
    await ui.enter("searchHint", "k");
    await expect(listed(ui)).toHaveText([`${home}a/own/k`, `${home}b/k`]);
    await ui.entry(`${home}b/k`).click();
    await expect(ui.editor()).toHaveAttribute("aria-readonly", "true");
    await expect(ui.button("save").or(ui.button("setExpiry"))).toHaveCount(0);
    await ui.click("moreActions");
    await expect(ui.page.getByRole("menuitem", { name: ui.t("export") })).toBeVisible();
    await expect(ui.page.getByRole("menuitem", { name: ui.t("delete") })).toHaveCount(0);
    await ui.page.keyboard.press("Escape");
    await ui.names.first().click();
    await expect(ui.editor()).toHaveText("1");
    await ui.type("1");
    await ui.save();

    await ui.go(`keys?store=${store}&key=${home}secret&tab=history`);
    await ui.sees("denied");
    await ui.go(`keys?store=${store}&folder=${home}a/`);
    await ui.choose("delete");
    await ui.sees("willDelete", { count: 1 });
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

test("a folder's table shows details, sorts and selects", async ({ ui, cluster, home }) => {
  await cluster.put(below(home, { b: "the longest value", c: "x" }));
  await cluster.put(below(home, { a: "leased" }), "v3", await cluster.grantLease(3000));
  await ui.open(cluster, `keys?folder=${home}`);
  await expect(ui.entry("b").getByRole("gridcell")).toHaveText([
    "",
    "b",
    "the longest value",
    "17 B",
    "",
    /\d\d:\d\d:\d\d/,
    "root",
  ]);
  await expect(ui.entry("a").getByRole("timer")).toHaveText(/^(4\d|50):\d\d$/);
  await ui.click("size", table(ui));
  await expect(listed(ui)).toHaveText(["b", "a", "c"]);
  await ui.click("changedColumn", table(ui));
  await expect(listed(ui)).toHaveText(["a", "c", "b"]);
  await ui.field("selectAllKeys").check();
  await ui.sees("selected", { count: 3 });
  await ui.entry("c").getByRole("checkbox").uncheck();
  await ui.audit();
  await ui.click("delete");
  await ui.confirm("delete");
  expect(await cluster.content(home)).toEqual({ c: "x" });
  await expect(listed(ui)).toHaveText(["c"]);

  const splitter = ui.page.getByRole("separator", { name: ui.t("treeWidth") });
  const { x = 0, y = 0 } = (await splitter.boundingBox()) ?? {};
  await splitter.hover();
  await ui.page.mouse.down();
  await ui.page.mouse.move(x + 8 + 100, y + 50);
  await ui.page.mouse.up();
  await splitter.press("ArrowLeft");
  await ui.page.reload();
  await expect(ui.page.getByRole("tree")).toHaveCSS("width", "340px");
  await table(ui).press("Enter");
  await expect(ui.editor()).toHaveText("x");
});

test("beside a search, Delete means the keys found", async ({ ui, cluster, home }) => {
  const word = `stale${home.slice(1, -1)}x`;
  await cluster.put(below(home, { "a/1": word, "a/2": "kept", b: word }));
  await ui.open(cluster, `keys?search=${word}`);
  await expect(listed(ui)).toHaveText([`${home}a/1`, `${home}b`]);
  await ui.page.getByRole("tree").press("Delete");
  await expect(ui.dialog.or(ui.button("delete")).or(ui.button("moreActions"))).toHaveCount(0);
  await ui.page.getByRole("button", { name: ui.t("actOnFound", { count: 2 }) }).click();
  await ui.page.getByRole("menuitem", { name: ui.t("delete") }).click();
  await ui.sees("willDelete", { count: 2 });
  await ui.confirm("delete");
  expect(await cluster.content(home)).toEqual({ "a/2": "kept" });
  await ui.sees("nothingFound");
});

for (const store of STORES) {
  test(`${store}: the tree, the table and an open key follow the store`, async ({
    ui,
    cluster,
    home,
  }) => {
    await cluster.put(below(home, { "a/1": "one", "b/1": "", k: "old" }), store);
    await ui.open(cluster, `keys?store=${store}&prefix=${home}&key=${home}a/1`);
    await expect(ui.editor()).toHaveText("one");
    await expect(ui.names).toHaveText(["a/", "1", "b/", "k"]);
    await cluster.put(below(home, { "a/1": "uno", "a/2": "" }), store);
    await expect(ui.editor()).toHaveText("uno");
    await expect(ui.names).toHaveText(["a/", "1", "2", "b/", "k"]);
    await cluster.put(below(home, { "a/3": "" }), store);
    await expect(ui.row("a/").locator("small")).toHaveText("3");
    await expect(ui.names).toHaveText(["a/", "1", "2", "3", "b/", "k"]);

    await ui.go(`keys?store=${store}&prefix=${home}`);
    await expect(ui.entry("k")).toContainText("old");
    await cluster.put(below(home, { k: "new" }), store);
    if (store === "v2") await cluster.v2("DELETE", `keys${home}a?recursive=true`);
    else
      await cluster.call("kv/deleterange", {
        key: base64(`${home}a/`),
        range_end: base64(`${home}a0`),
      });
    await expect(ui.entry("k")).toContainText("new");
    await expect(listed(ui)).toHaveText(["b/", "k"]);
    await expect(ui.names).toHaveText(["b/", "k"]);
    expect(await cluster.content(home, store)).toEqual({ "b/1": "", k: "new" });
  });
}

test("a change moves no row, reads no other list, and a failure is said", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.putMany(150, (at) => [`${home}b/${100 + at}`, ""]);
  await cluster.put({ [`${home}a/k`]: "" });
  await ui.open(cluster, `keys?prefix=${home}&key=${home}a/k`);
  await expect(ui.names).toHaveText(["a/", "k", "b/"]);
  await ui.go(`keys?prefix=${home}&key=${home}b/200`);
  await expect(ui.row("200")).toBeInViewport();
  const total = ui.page.getByRole("tree").locator("> div");
  await cluster.put({ [`${home}b/000`]: "" });
  await expect(total).toHaveCSS("height", `${154 * 32}px`);

  const place = await ui.row("200").boundingBox();
  const read: string[] = [];
  ui.page.on("request", (request) => {
    if (request.url().endsWith("/children")) read.push(request.postDataJSON().prefix);
  });
  await cluster.putMany(20, (at) => [`${home}b/0${at}x`, ""]);
  await expect(total).toHaveCSS("height", `${174 * 32}px`);
  expect(await ui.row("200").boundingBox()).toEqual(place);
  await expect(ui.row("200")).toHaveClass(/active/);
  expect(read).not.toContain(base64(`${home}a/`));

  await ui.page.route("**/etch/events", (route) => route.abort(), { times: 1 });
  const notice = ui.page.getByText(ui.t("keysNotLive", { reason: "" }).trim());
  await expect(notice).toBeVisible();
  await cluster.put({ [`${home}b/200`]: "caught up" });
  await expect(ui.editor()).toHaveText("caught up");
  await expect(notice).toBeHidden();
});

test("an empty store says how to begin, and where the keys are", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.put({ "/old": "1" }, "v2");
  await ui.open(cluster, "keys?store=v3", "");
  await ui.sees("storeIsEmpty", { store: "v3" });
  await expect(ui.details).toContainText(`etcdctl --endpoints=${cluster.url} put /greeting hello`);
  await ui.audit();
  await ui.link("showOtherStore", { store: "v2" }).click();
  await expect(listed(ui)).toHaveText(["old"]);
});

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
  await expect(ui.entry("/many/")).toContainText(`${ui.t("keyCount", { count: 100_000 })}1.24 MiB`);
  await expect(ui.row("000000")).toBeVisible();
  await ui.page.getByRole("tree").press("End");
  await expect(ui.row("000201")).toBeAttached();
  expect(await ui.names.count()).toBeLessThan(60);

  await ui.entry("/many/").click();
  await ui.click("changedColumn", table(ui));
  await ui.sees("sortedInPart", { count: 5000 });
  expect(await listed(ui).count()).toBeLessThan(60);

  await ui.page.route(
    "**/etch/find",
    (route) => route.continue({ postData: { ...route.request().postDataJSON(), budget_ms: 1 } }),
    { times: 1 },
  );
  await ui.enter("searchHint", "099999");
  await table(ui).locator(".more").click();
  await ui.sees("searchResult", { found: 1, count: 100_000 });

  await ui.go("keys?folder=/");
  await ui.choose("delete");
  await ui.sees("willDelete", { count: 100_000 });
  await ui.sees("firstListed", { count: 1000 });
  await ui.dialog.getByRole("textbox").fill("100000");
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
  // Sums fail until the click, so that only the click can bring the size.
  await ui.page.route("**/etch/summary", async (route) => {
    const isClicked = await ui.page.evaluate(() => "isClicked" in window);
    await (isClicked ? route.continue() : route.abort());
  });
  await ui.page.route("**/etch/events", (route) => route.abort());
  await ui.open(cluster, `keys?prefix=${home}`);
  await expect(ui.entry("a/")).toContainText("–");
  await ui.page.evaluate(() =>
    addEventListener("click", () => Object.assign(window, { isClicked: true }), true),
  );
  await table(ui).getByText(ui.t("tryAgain")).click();
  await expect(ui.entry("a/")).toContainText(`${home.length + "a/kv".length} B`);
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
  await ui.sees("willDelete", { count: 2 });
  await tabTo(ui.button("delete", ui.dialog));
  await keyboard.press("Enter");
  await expect(ui.names).toHaveText(["a/", "1"]);
  await expect(ui.page.getByRole("tree")).toBeFocused();
  expect(await cluster.content(home)).toEqual({ "a/1": "1/one" });
  await keyboard.press("?");
  await ui.sees("shortcutSave");
  await ui.audit();
  await keyboard.press("Escape");
  await keyboard.type("gc");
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
  await ui.choose(theme === "dark" ? "themeDark" : "themeLight", "preferences");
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
    await expect(ui.page.locator("main > *").first()).toBeVisible();
    await expect(ui.page.locator(".busy")).toHaveCount(0);
    const overflows = (it: Element) => it.scrollWidth > it.clientWidth;
    for (const part of ["html", "main"])
      expect(await ui.page.locator(part).evaluate(overflows), link).toBe(false);
  }
  await ui.audit();
  await ui.click("preferences");
  await ui.page
    .getByRole("menuitemradio", { name: ui.language === "en" ? "中文" : "English" })
    .click();
  await ui.page.reload();
  await expect(
    ui.page.getByRole("heading", { name: ui.language === "en" ? "服务" : "Services", exact: true }),
  ).toBeVisible();
});
