/** Many keys at once: delete, move, duplicate, import, export. */

import { readFileSync, writeFileSync } from "node:fs";
import { expect, type Route } from "@playwright/test";
import { EXPORT_FORMATS } from "../../src/model/files";
import { choose, importFrom, pickFile, tick, undo, untick } from "../harness/bulk";
import { etcdctl } from "../harness/faults";
import { below, STORES, test } from "../harness/fixtures";
import { Ui } from "../harness/ui";

for (const store of STORES) {
  test(`${store}: a delete hits what its preview shows, and no later key`, async ({
    ui,
    cluster,
    home,
  }) => {
    await cluster.put(below(home, { one: "1", "test/a": "2", "test2/a": "3", two: "4" }), store);
    await ui.open(cluster, `keys?store=${store}&prefix=${home}`);
    for (const name of ["one", "test/"]) await tick(ui, name);
    await ui.click("delete", ui.details);
    await expect(ui.dialog).toHaveAccessibleName(
      `${ui.t("delete")} ${ui.t("subjectItemsIn", { count: 2, folder: home })}`,
    );
    const directory = store === "v2" ? ["test/"] : [];
    await expect(ui.dialog.getByRole("listitem").getByRole("code")).toHaveText(
      ["one", ...directory, "test/a"].map((it) => home + it),
    );
    await ui.audit();
    await cluster.put({ [`${home}test/late`]: "5" }, store);
    await ui.click("delete", ui.dialog);
    await expect(ui.dialog.getByRole("alert")).toContainText(
      ui.t("changedSincePreview").slice(0, 12),
    );
    await expect(ui.dialog.getByText(`${home}test/late`)).toBeVisible();
    expect(await cluster.content(home, store)).toHaveProperty(["test/late"]);
    await ui.confirm("delete");
    await expect(ui.names).toHaveText(["test2/", "two"]);
    expect(await cluster.content(home, store)).toEqual({ "test2/a": "3", two: "4" });
  });

  test(`${store}: a folder is duplicated and moved, and replaces keys only if asked to`, async ({
    ui,
    cluster,
    home,
  }) => {
    await cluster.put(below(home, { "test/a": "1", "test/b/c": "2", "test2/a": "other" }), store);
    await ui.open(cluster, `keys?store=${store}&folder=${home}test/`);
    await choose(ui, "duplicate");
    await ui.click("preview");
    await ui.sees("ontoItself", { key: `${home}test/${store === "v2" ? "" : "a"}` });
    await ui.enter("destination", `${home}test2`);
    await expect(ui.dialog.getByRole("listitem").filter({ hasText: "test2/a" })).toContainText(
      ui.t("effectSkipped"),
    );
    await ui.confirm("duplicate");
    expect(await cluster.content(`${home}test2/`, store)).toEqual({ a: "other", "b/c": "2" });

    await choose(ui, "move");
    await ui.enter("destination", `${home}test/inner`);
    await ui.sees("intoItself", { key: `${home}test/` });
    await ui.field("replaceExisting").check();
    await ui.enter("destination", `${home}test2/`);
    await ui.sees("willChange", { count: 2 });
    await ui.audit();
    await ui.confirm("move");
    expect(await cluster.content(home, store)).toEqual({ "test2/a": "1", "test2/b/c": "2" });
  });

  test(`${store}: an export is imported in the same folder, and in another`, async ({
    ui,
    cluster,
    home,
  }) => {
    const pairs = { "a b=c": " two\r\nlines ", "deep/no": "no", empty: "", 键: "010" };
    await cluster.put(below(`${home}from/`, pairs), store);
    await ui.open(cluster, `keys?store=${store}`);
    for (const format of store === "v3" ? EXPORT_FORMATS : (["json"] as const)) {
      await ui.go(`keys?store=${store}&prefix=${home}from/`);
      await choose(ui, "export");
      await ui.field("format", ui.dialog).selectOption(format);
      const buffer = await ui.download("download", ui.dialog);
      await cluster.put({ [`${home}from/键`]: format }, store);
      await choose(ui, "import");
      await pickFile(ui, `keys.${format}`, buffer);
      await ui.sees("willOnlySkip", { count: 1 });
      await ui.field("replaceExisting").check();
      await ui.sees("willChange", { count: 1 });
      await ui.confirm("import");
      expect(await cluster.content(`${home}from/`, store)).toEqual(pairs);

      await ui.go(`keys?store=${store}&prefix=${home}${format}/`);
      await expect(ui.names).toHaveCount(0);
      await choose(ui, "import");
      await pickFile(ui, `keys.${format}`, buffer);
      await importFrom(ui, `${home}from`);
      await ui.confirm("import");
      expect(await cluster.content(`${home}${format}/`, store)).toEqual(pairs);
    }
  });
}

test("a delete of five keys needs the folder's name, or their number", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.putMany(11, (at) => [`${home}${at < 5 ? "shop/" : "key"}${at}`, "1"]);
  await ui.open(cluster, `keys?folder=${home}shop/`);
  await choose(ui, "delete");
  await expect(ui.dialog).toHaveAccessibleName(`${ui.t("delete")} ${home}shop/`);
  const answer = ui.dialog.getByRole("textbox");
  await expect(answer).toBeFocused();
  await answer.fill("sho");
  await answer.press("Enter");
  await expect(ui.button("delete", ui.dialog)).toBeDisabled();
  expect(Object.keys(await cluster.content(home))).toHaveLength(11);
  await answer.pressSequentially("p\n");
  await ui.sees("doneDelete", { count: 5 });
  expect(await cluster.content(`${home}shop/`)).toEqual({});

  await ui.go(`keys?prefix=${home}key`);
  await expect(ui.names).toHaveCount(6);
  await choose(ui, "delete");
  await ui.sees("subjectPrefix", { prefix: `${home}key` });
  await ui.dialog.getByLabel(ui.t("typeKeyCount", { expected: "6" })).fill("6");
  await ui.confirm("delete");
  expect(await cluster.content(home)).toEqual({});
});

test("what is moved into a folder keeps its name", async ({ ui, cluster, home }) => {
  await cluster.put(below(home, { a: "1", "test/b": "2", testing: "3" }));
  await ui.open(cluster, `keys?key=${home}a`);
  await choose(ui, "move");
  await ui.enter("destination", `${home}dir/`);
  await ui.confirm("move");
  await ui.go(`keys?prefix=${home}test`);
  await expect(ui.names).toHaveCount(2);
  await choose(ui, "move");
  await ui.enter("destination", `${home}new/`);
  await ui.confirm("move");
  expect(await cluster.content(home)).toEqual({
    "dir/a": "1",
    "new/test/b": "2",
    "new/testing": "3",
  });
});

test("a move that is stopped says how far it got, and is continued or undone", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.putMany(200, (at) => [`${home}old/${at}`, String(at)]);
  const before = await cluster.content(home);
  await ui.open(cluster, `keys?folder=${home}old/`);
  const moved = async () => Object.keys(await cluster.content(`${home}new/`)).length;
  /** Presses a button, and interrupts while the first transaction is on its way. */
  const interrupt = async (button: "move" | "continueJob", how: () => Promise<unknown>) => {
    await expect(ui.button(button, ui.dialog)).toBeEnabled();
    const hold = async (route: Route) => {
      await how();
      await route.continue();
    };
    await ui.page.route("**/kv/txn", hold, { times: 1 });
    await ui.click(button, ui.dialog);
  };
  const pressEscape = async () => {
    await ui.page.keyboard.press("Escape");
  };
  const begin = async () => {
    await choose(ui, "move");
    await ui.enter("destination", `${home}new/`);
    await interrupt("move", pressEscape);
    await ui.sees("stoppedAfter", { done: 64, all: 200 });
    expect(await moved()).toBe(64);
  };
  await begin();
  await ui.audit();
  await ui.confirm("undoThis");
  expect(await cluster.content(home)).toEqual(before);

  await begin();
  await interrupt("continueJob", () => ui.click("stopJob"));
  await ui.sees("stoppedAfter", { done: 128, all: 200 });
  await pressEscape();
  await expect(ui.toasts).toContainText(ui.t("stoppedAfter", { done: 128, all: 200 }));
  await undo(ui);
  expect(await cluster.content(home)).toEqual(before);

  await begin();
  await ui.confirm("continueJob");
  await ui.sees("doneMove", { count: 200 });
  expect(await moved()).toBe(200);
});

test("an import shows old and new values, and guesses no encoding", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put({ [`${home}title`]: "old title" });
  await ui.open(cluster, `keys?prefix=${home}`);
  await choose(ui, "import");
  await ui.field("replaceExisting").check();
  const gbk = Buffer.concat([Buffer.from("title="), Buffer.from("d6d0cec4", "hex")]);
  await pickFile(ui, "app.properties", gbk);
  await ui.sees("unknownEncoding");
  await ui.field("encoding").selectOption("gb18030");
  await expect(ui.dialog.getByRole("definition")).toHaveText(["old title", "中文"]);
  await ui.audit();
  expect(await cluster.content(home)).toEqual({ title: "old title" });
  await ui.confirm("import");

  for (const [name, content] of Object.entries({
    "a.yaml": "logo: !!binary /wA=\nhosts: []\nlabels: {}\n",
    ".env.local": 'export PORT=5432 # default\nURL="a b"\n',
    "consul.json":
      '[{"key": "db/", "flags": 0, "value": ""}, {"key": "db/user", "flags": 0, "value": "YW5u"}]',
  })) {
    await choose(ui, "import");
    await pickFile(ui, name, Buffer.from(content));
    await ui.confirm("import");
  }
  expect((await cluster.pair(`${home}logo`))?.value).toEqual(Buffer.from([0xff, 0]));
  expect(await cluster.content(home)).toEqual({
    title: "中文",
    logo: expect.anything(),
    labels: "",
    PORT: "5432",
    URL: "a b",
    "db/user": "ann",
  });
});

test("a move of more keys than a transaction holds keeps their leases", async ({
  ui,
  cluster,
  home,
}) => {
  const lease = await cluster.grantLease(3600);
  await cluster.putMany(1100, (at) => [`${home}old/${at}`, String(at)]);
  await cluster.put({ [`${home}old/7`]: "leased" }, "v3", lease);
  const before = await cluster.content(`${home}old/`);
  await ui.open(cluster, `keys?folder=${home}old/`);
  await choose(ui, "move");
  await ui.enter("destination", `${home}new`);
  await ui.confirm("move");
  expect(await cluster.content(home)).toEqual(below("new/", before));
  expect(await cluster.pair(`${home}new/7`)).toMatchObject({ lease });

  await ui.go(`keys?key=${home}new/7`);
  await expect(ui.editor()).toHaveText("leased");
  await choose(ui, "duplicate");
  await ui.enter("destination", `${home}backup`);
  await ui.confirm("duplicate");
  expect(await cluster.pair(`${home}backup`)).not.toHaveProperty("lease");
});

test("v2: the root, a directory in the way, and hidden nodes", async ({ ui, cluster, home }) => {
  const name = `moved-${home.slice(1, -1)}`;
  await cluster.put(
    below(home, { [`up/${name}`]: "1", file: "2", "dir/k": "3", "dir/_hidden": "4" }),
    "v2",
  );
  await cluster.addUser(name, { "/": "READWRITE" });
  await ui.open(cluster, `keys?store=v2&folder=${home}up/`, name);
  await choose(ui, "move");
  await ui.enter("destination", "/");
  await ui.confirm("move");
  expect(await cluster.v2("GET", `keys/${name}`)).toMatchObject({ node: { value: "1" } });

  await ui.go(`keys?store=v2&key=${home}file`);
  await expect(ui.editor()).toHaveText("2");
  await choose(ui, "move");
  await ui.field("replaceExisting").check();
  await ui.enter("destination", `${home}dir`);
  await ui.sees("effectSkipped");
  await ui.click("cancel");

  await ui.go(`keys?store=v2&key=${home}dir/_hidden`);
  await expect(ui.editor()).toHaveText("4");
  await ui.go(`keys?store=v2&folder=${home}dir/`);
  await ui.sees("keyCount", { count: 1 });
  await choose(ui, "delete");
  await ui.click("delete", ui.dialog);
  await ui.sees("hiddenNodes", { key: `${home}dir/` });
});

for (const store of STORES) {
  test(`${store}: an export leaves out the keys that expire`, async ({ ui, cluster, home }) => {
    await cluster.put({ [`${home}plain`]: "1" }, store);
    if (store === "v3") {
      await cluster.put({ [`${home}lock`]: "held" }, store, await cluster.grantLease(3600));
    } else {
      await cluster.v2("PUT", `keys${home}lock`, { value: "held", ttl: 3600 });
      await cluster.v2("PUT", `keys${home}session`, { dir: true, ttl: 3600 });
      await cluster.put({ [`${home}session/owner`]: "me" }, store);
    }
    await ui.open(cluster, `keys?store=${store}&folder=${home}`);
    await choose(ui, "export");
    await ui.sees("exportNote", { count: 1 });
  });
}

test("pasted text that is wrong is explained and kept", async ({ ui, cluster, home }) => {
  await ui.open(cluster, `keys?prefix=${home}`);
  await choose(ui, "import");
  await ui.field("content").fill("db:\n  port: 5432");
  await ui.field("format", ui.dialog).selectOption("json");
  await ui.sees("badJson");
  await ui.field("format", ui.dialog).selectOption("yaml");
  await ui.confirm("import");
  expect(await cluster.content(home)).toEqual({ "db/port": "5432" });
});

test("keys are copied to another cluster, after a preview there", async ({
  ui,
  cluster,
  home,
  startCluster,
}) => {
  const other = await (await startCluster(1)).enableAuth();
  const value = Buffer.from([0xff, 0]);
  await cluster.put({ [`${home}k`]: value });
  await ui.open(cluster, `keys?prefix=${home}`);
  await choose(ui, "export");
  await ui.enter("otherConsole", "javascript:alert(1)");
  await ui.sees("badAddress");
  await ui.audit();
  const [tab] = await Promise.all([
    ui.page.waitForEvent("popup"),
    ui.enter("otherConsole", other.url),
  ]);
  const there = new Ui(tab, ui.language);
  await there.signIn("root");
  await there.sees("received", { origin: cluster.url });
  await there.sees("willChange", { count: 1 });
  expect(await other.content(home)).toEqual({});
  await there.confirm("import");
  expect(await other.pair(`${home}k`)).toMatchObject({ value });
});

for (const store of STORES) {
  test(`${store}: unticked lines of a preview are left untouched`, async ({
    ui,
    cluster,
    home,
  }) => {
    const pairs = below("app/", { a: "1", "keep/b": "2", "z/c": "3" });
    await cluster.put(below(home, pairs), store);
    await ui.open(cluster, `keys?store=${store}&folder=${home}app/`);
    await choose(ui, "move");
    await ui.enter("destination", `${home}typo`);
    await untick(ui, `${home}typo/keep/b`);
    await ui.enter("destination", `${home}new`);
    await ui.sees("willChange", { count: 2 });
    await ui.audit();
    await ui.confirm("move");
    expect(await cluster.content(home, store)).toEqual({
      "app/keep/b": "2",
      "new/a": "1",
      "new/z/c": "3",
    });
    await undo(ui);

    await choose(ui, "delete");
    await ui.field("selectAllKeys", ui.dialog).uncheck();
    await expect(ui.button("delete", ui.dialog)).toBeDisabled();
    await ui.field("selectAllKeys", ui.dialog).check();
    await untick(ui, `${home}app/keep/b`);
    // A concurrent write forces a new preview, in which the line must stay unticked.
    await cluster.put({ [`${home}app/z/c`]: "3" }, store);
    await ui.click("delete", ui.dialog);
    await ui.sees("changedSincePreview");
    await ui.confirm("delete");
    expect(await cluster.content(home, store)).toEqual({ "app/keep/b": "2" });
    await undo(ui);
    expect(await cluster.content(home, store)).toEqual(pairs);
  });
}

test("v3: an import keeps the only subfolder of an export", async ({ ui, cluster, home }) => {
  const pairs = { "db/host": "h", "db/port": "1" };
  await cluster.put(below(`${home}env/生产/`, pairs));
  await ui.open(cluster, `keys?folder=${home}env/生产/`);
  await choose(ui, "export");
  const [file] = await Promise.all([ui.page.waitForEvent("download"), ui.click("download")]);
  const names = { "staging/": file.suggestedFilename(), "env/test/": "renamed.json" };
  for (const [folder, name] of Object.entries(names)) {
    await ui.go(`keys?folder=${home}${folder}`);
    await choose(ui, "import");
    await pickFile(ui, name, readFileSync(await file.path()));
    await importFrom(ui, `${home}env/生产/`);
    await ui.confirm("import");
    expect(await cluster.content(home + folder)).toEqual(pairs);
  }
});

test("etcdctl apply reads a YAML export whose values have special characters", async ({
  ui,
  startCluster,
}, info) => {
  const cluster = await startCluster(1);
  const pairs = { bom: "\ufeffa", lines: "\ufeffa\nb\u0085\u2028\n", rest: "\x7f\\\uffff" };
  await cluster.put({ "/a/bom": pairs.bom, "/a/lines": pairs.lines, "/a/rest": pairs.rest });
  await ui.open(cluster, "keys?folder=/a/", "");
  await choose(ui, "export");
  await ui.field("format", ui.dialog).selectOption("yaml");
  const path = info.outputPath("a.yaml");
  writeFileSync(path, await ui.download("download", ui.dialog));

  const applied = await etcdctl(
    cluster.members,
    "apply",
    "/b/",
    path,
    "--strip-prefix=/a/",
    "--yes",
  );
  expect(applied).toMatchObject({ code: 0 });
  expect(await cluster.content("/b/")).toEqual(pairs);
});
