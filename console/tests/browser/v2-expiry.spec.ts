/** v2's refreshed TTLs, and its directories. */

import { expect } from "@playwright/test";
import { onNextWrite } from "../harness/actions";
import { choose, importFrom, pickFile, undo } from "../harness/bulk";
import { test } from "../harness/fixtures";

test("v2: a key whose TTL is refreshed shows its time, and can be changed", async ({
  ui,
  cluster,
  home,
}) => {
  const key = `${home}k`;
  const refresh = (ttl: number) =>
    cluster.v2("PUT", `keys${key}`, { ttl, refresh: true, prevExist: true });
  await cluster.v2("PUT", `keys${key}`, { value: "v", ttl: 20 });
  await ui.open(cluster, `keys?store=v2&key=${key}`);
  await expect(ui.details.getByRole("timer")).toHaveText(/^0:/);
  await refresh(600);
  await expect(ui.details.getByRole("timer")).toHaveText(/^(9|10):/);

  await ui.type("!");
  await ui.save();
  await ui.click("setExpiry");
  await ui.field("timeToLive").fill("1h");
  await refresh(600);
  await ui.confirm("applyExpiry");
  await choose(ui, "delete");
  await ui.sees("willDelete", { count: 1 });
  await refresh(600);
  await ui.confirm("delete");
  await ui.sees("doneDelete", { count: 1 });
});

test("v2: a directory shows its TTL, is no deleted key, and is exported if empty", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.v2("PUT", `keys${home}from/timed`, { dir: true, ttl: 600 });
  await cluster.v2("PUT", `keys${home}from/deep/empty`, { dir: true });
  await ui.open(cluster, `keys?store=v2&folder=${home}from/`);
  await expect(ui.entry("timed/").getByRole("timer")).toHaveText(/^(9|10):/);
  await choose(ui, "export");
  const file = await ui.download("download", ui.dialog);

  for (const name of ["timed", "timed/&tab=history"]) {
    await ui.go(`keys?store=v2&key=${home}from/${name}`);
    await ui.sees("isDirectory");
  }
  await ui.link("openDirectory").click();
  await ui.sees("emptyDirectory");
  await expect(ui.details.getByRole("timer")).toHaveText(/^(9|10):/);

  await ui.go(`keys?store=v2&folder=${home}to/`);
  await choose(ui, "import");
  await pickFile(ui, "a.json", file);
  await importFrom(ui, `${home}from/`);
  await ui.confirm("import");
  expect(await cluster.content(`${home}to/`, "v2")).toEqual({ "deep/empty/": "" });
});

test("v2: Undo keeps a refreshed TTL, and a delete spares the next holder of a lock", async ({
  ui,
  cluster,
  home,
}) => {
  const key = `${home}k`;
  const node = async () => (await cluster.v2<{ node: { ttl: number } }>("GET", `keys${key}`)).node;
  await cluster.v2("PUT", `keys${key}`, { value: "v", ttl: 60 });
  await ui.open(cluster, `keys?store=v2&key=${key}`);
  await ui.type("!");
  await ui.save();
  await cluster.v2("PUT", `keys${key}`, { ttl: 600, refresh: true, prevExist: true });
  await undo(ui);
  expect(await node()).toMatchObject({ value: "v" });
  expect((await node()).ttl).toBeGreaterThan(500);

  await choose(ui, "delete");
  await ui.sees("willDelete", { count: 1 });
  await cluster.v2("DELETE", `keys${key}`);
  await cluster.v2("PUT", `keys${key}`, { value: "v", ttl: 600 });
  await ui.click("delete", ui.dialog);
  await ui.sees("changedSincePreview");
  expect(await node()).toMatchObject({ value: "v" });
});

test("v2: a key expires with its directory, for an export and for Undo", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put({ [`${home}stays`]: "" }, "v2");
  await cluster.v2("PUT", `keys${home}timed`, { dir: true, ttl: 600 });
  await cluster.put({ [`${home}timed/sub/k`]: "v" }, "v2");
  await ui.open(cluster, `keys?store=v2&key=${home}timed/sub/k`);
  await choose(ui, "export");
  await ui.sees("exportNote", { count: 0 });
  await ui.confirm("close");

  await choose(ui, "delete");
  await ui.confirm("delete");
  await cluster.v2("DELETE", `keys${home}timed?recursive=true`);
  await undo(ui);
  await ui.sees("undoKeptHomeless", { count: 1 });
  expect(await cluster.content(home, "v2")).toEqual({ stays: "" });
});

test("v2: History does not restore a key whose directory has expired", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put({ [`${home}stays`]: "", [`${home}timed/k`]: "v" }, "v2");
  await cluster.v2("DELETE", `keys${home}timed?recursive=true`);
  await ui.open(cluster, `keys?store=v2&key=${home}timed/k&tab=history`);
  await ui.restoreButton.click();
  await expect(ui.details.getByRole("alert")).toContainText(`${home}timed/`);
  expect(await cluster.content(home, "v2")).toEqual({ stays: "" });
});

for (const moment of ["after the preview", "during the request"]) {
  test(`v2: a key that replaces a directory ${moment} survives its delete`, async ({
    ui,
    cluster,
    home,
  }) => {
    const replace = async () => {
      await cluster.v2("DELETE", `keys${home}d?dir=true`);
      await cluster.put({ [`${home}d`]: "theirs" }, "v2");
    };
    await cluster.v2("PUT", `keys${home}d`, { dir: true });
    await ui.open(cluster, `keys?store=v2&folder=${home}d/`);
    await choose(ui, "delete");
    await ui.sees("willChangeDirectories");
    if (moment === "after the preview") await replace();
    else await onNextWrite(ui, (route) => replace().then(() => route.continue()));
    await ui.click("delete", ui.dialog);
    await ui.sees("changedSincePreview");
    expect(await cluster.content(home, "v2")).toEqual({ d: "theirs" });
  });
}
