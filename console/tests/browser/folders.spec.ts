/** Many keys at once: delete, move, copy, import, export. */

import { expect } from "@playwright/test";
import { FILE_FORMATS } from "../../src/model/files";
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
    for (const name of ["one", "test/"]) await ui.row(name).locator(".box").click();
    await ui.click("delete", ui.page.getByRole("region", { name: ui.t("keys"), exact: true }));
    const directory = store === "v2" ? ["test/"] : [];
    await expect(ui.dialog.getByRole("listitem")).toHaveText(
      ["one", ...directory, "test/a"].map((it) => home + it),
    );
    await ui.audit();
    await cluster.put({ [`${home}test/late`]: "5" }, store);
    await ui.click("delete", ui.dialog);
    await expect(ui.dialog.getByRole("alert")).toContainText(ui.t("changedMeanwhile").slice(0, 12));
    await expect(ui.dialog.getByText(`${home}test/late`)).toBeVisible();
    expect(await cluster.content(home, store)).toHaveProperty(["test/late"]);
    await ui.confirm("delete");
    await expect(ui.names).toHaveText(["test2/", "two"]);
    expect(await cluster.content(home, store)).toEqual({ "test2/a": "3", two: "4" });
  });

  test(`${store}: a folder is copied and moved, and replaces keys only if asked to`, async ({
    ui,
    cluster,
    home,
  }) => {
    await cluster.put(below(home, { "test/a": "1", "test/b/c": "2", "test2/a": "other" }), store);
    await ui.open(cluster, `keys?store=${store}&folder=${home}test/`);
    await ui.click("copy");
    await ui.click("preview");
    await ui.sees("ontoItself", { key: `${home}test/${store === "v2" ? "" : "a"}` });
    await ui.enter("destination", `${home}test2`);
    await expect(ui.dialog.getByRole("listitem").filter({ hasText: "test2/a" })).toContainText(
      ui.t("skipped"),
    );
    await ui.confirm("copy");
    expect(await cluster.content(`${home}test2/`, store)).toEqual({ a: "other", "b/c": "2" });

    await ui.click("move");
    await ui.enter("destination", `${home}test/inner`);
    await ui.sees("intoItself", { key: `${home}test/` });
    await ui.field("replaceExisting").check();
    await ui.enter("destination", `${home}test2/`);
    await ui.sees("willChange", { count: 2 });
    await ui.audit();
    await ui.confirm("move");
    expect(await cluster.content(home, store)).toEqual({ "test2/a": "1", "test2/b/c": "2" });
  });

  test(`${store}: each format is exported and imported again`, async ({ ui, cluster, home }) => {
    const pairs = { "a b=c": " two\r\nlines ", "deep/no": "no", empty: "", 键: "010" };
    await cluster.put(below(`${home}from/`, pairs), store);
    await ui.open(cluster, `keys?store=${store}`);
    for (const format of FILE_FORMATS) {
      await ui.go(`keys?store=${store}&prefix=${home}from/`);
      await ui.click("export");
      await ui.field("format", ui.dialog).selectOption(format);
      const buffer = await ui.download("download", ui.dialog);
      await ui.go(`keys?store=${store}&prefix=${home}${format}/`);
      await ui.sees("noKeys");
      await ui.click("import");
      await ui
        .field("file")
        .setInputFiles({ name: `keys.${format}`, mimeType: "text/plain", buffer });
      await ui.click("preview");
      await ui.sees("willChange", { count: 4 });
      await ui.confirm("import");
      expect(await cluster.content(`${home}${format}${home}from/`, store)).toEqual(pairs);
    }
  });
}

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
  await ui.click("move");
  await ui.enter("destination", `${home}new`);
  await ui.confirm("move");
  expect(await cluster.content(home)).toEqual(below("new/", before));
  expect(await cluster.pair(`${home}new/7`)).toMatchObject({ lease });

  await ui.go(`keys?key=${home}new/7`);
  await expect(ui.editor()).toHaveText("leased");
  await ui.click("copy");
  await ui.enter("destination", `${home}backup`);
  await ui.confirm("copy");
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
  await ui.click("move");
  await ui.enter("destination", "/");
  await ui.confirm("move");
  expect(await cluster.v2("GET", `keys/${name}`)).toMatchObject({ node: { value: "1" } });

  await ui.go(`keys?store=v2&key=${home}file`);
  await expect(ui.editor()).toHaveText("2");
  await ui.click("move");
  await ui.field("replaceExisting").check();
  await ui.enter("destination", `${home}dir`);
  await ui.sees("skipped");
  await ui.click("cancel");

  await ui.go(`keys?store=v2&key=${home}dir/_hidden`);
  await expect(ui.editor()).toHaveText("4");
  await ui.go(`keys?store=v2&folder=${home}dir/`);
  await ui.sees("keyCount", { count: 1 });
  await ui.click("delete");
  await ui.click("delete", ui.dialog);
  await ui.sees("hiddenNodes", { key: `${home}dir/` });
});

test("pasted text that is wrong is explained and kept", async ({ ui, cluster, home }) => {
  await ui.open(cluster, `keys?prefix=${home}`);
  await ui.click("import");
  await ui.field("content").fill("db:\n  port: 5432");
  await ui.click("preview");
  await ui.sees("badJson");
  await ui.audit();
  await ui.field("format", ui.dialog).selectOption("yaml");
  await ui.click("preview");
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
  await ui.click("export");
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
  await there.click("preview");
  await there.sees("willChange", { count: 1 });
  expect(await other.content(home)).toEqual({});
  await there.confirm("import");
  expect(await other.pair(`${home}k`)).toMatchObject({ value });
});
