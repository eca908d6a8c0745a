/** A write goes only where the user has pointed. */

import { expect } from "@playwright/test";
import { choose } from "../harness/bulk";
import { base64 } from "../harness/cluster";
import { STORES, test } from "../harness/fixtures";

test("no repeated Save confirms the conflict that the first has raised", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put({ [`${home}k`]: "old" });
  await ui.open(cluster, `keys?key=${home}k`);
  await ui.type(" mine");
  await cluster.put({ [`${home}k`]: "theirs" });
  await ui.click("save");
  await ui.sees("conflictClash");

  await ui.button("save").dispatchEvent("click", { detail: 1 });
  await ui.editor("yours").press("Control+s");
  await ui.button("saveReviewed").dispatchEvent("click", { detail: 2 });
  await ui.type("!", "End", "yours");
  await ui.sees("unsaved");
  expect(await cluster.content(home)).toEqual({ k: "theirs" });
  await ui.saveReviewed();
  expect(await cluster.content(home)).toEqual({ k: "old mine!" });
});

test("an import writes only into its destination, and keeps each level", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  await cluster.put({ "/w/prod-eu/host": "new" });
  await ui.open(cluster, "keys?prefix=/w/", "");
  await choose(ui, "import");
  await ui.field("content").fill('{"/w/prod-eu/host":"old"}');
  await ui.field("intoFolder").fill("/w/prod");
  await ui.field("replaceExisting").check();
  await ui.sees("outsideOfFolder", { key: "/w/prod-eu/host", folder: "/w/prod/" });
  await expect(ui.button("import", ui.dialog)).toHaveCount(0);

  await ui.field("content").fill('{"config/a":"1"}');
  await ui.enter("intoFolder", "/config/");
  await ui.confirm("import");
  expect(await cluster.content("/")).toEqual({ "config/config/a": "1", "w/prod-eu/host": "new" });
});

for (const store of STORES) {
  test(`${store}: any two revisions are compared, and each is restored by its own button`, async ({
    ui,
    cluster,
    home,
  }) => {
    const key = `${home}k`;
    for (const value of ["one", "two", "three", "four"]) await cluster.put({ [key]: value }, store);
    const { changes } = await cluster.call<{ changes: { revision: string }[] }>("etch/history", {
      v2: store === "v2",
      key: base64(key),
    });
    const [, three = "", , one = ""] = changes.map((it) => it.revision);
    await ui.open(cluster, `keys?store=${store}&key=${key}&tab=history&revision=${three}`);
    await ui.field("compareWith").selectOption(one);
    await expect(ui.editor("before")).toHaveText("one");
    await expect(ui.editor("after")).toHaveText("three");

    const buttons = ui.page.locator(".sides button");
    await expect(buttons).toHaveText([one, three].map((revision) => ui.t("restore", { revision })));
    await ui.audit();
    await buttons.first().click();
    await ui.sees("valueRestored", { key });
    expect(await cluster.content(home, store)).toEqual({ k: "one" });
  });

  test(`${store}: a key that expires during an edit returns only with a chosen expiry`, async ({
    ui,
    cluster,
    home,
  }) => {
    const [key, lease] = [`${home}k`, await cluster.grantLease(600)];
    if (store === "v3") await cluster.put({ [key]: "v" }, store, lease);
    else await cluster.v2("PUT", `keys${key}`, { value: "v", ttl: 600 });
    await ui.open(cluster, `keys?store=${store}&key=${key}`);
    await ui.type("!");
    if (store === "v3") await cluster.call("lease/revoke", { ID: lease });
    else await cluster.v2("PUT", `keys${key}`, { value: "v", ttl: 1 });
    await ui.sees("deletedWhileEditing");

    await ui.click("save");
    await ui.sees("conflictDeleted");
    await ui.click("recreateKey");
    await ui.field("timeToLive").fill("1h");
    await ui.confirm("recreateKey");
    expect(await cluster.content(home, store)).toEqual({ k: "v!" });
    await expect(ui.details.getByRole("timer")).toHaveText(/^(59:\d\d|1:00:00)$/);
  });
}

test("a revert to a time that Changes shows keeps that change", async ({ ui, cluster, home }) => {
  await cluster.put({ [`${home}k`]: "good" });
  const second = Math.floor(Date.now() / 1000);
  await expect.poll(() => Math.floor(Date.now() / 1000)).toBeGreaterThan(second);
  await cluster.put({ [`${home}k`]: "bad" });

  await ui.open(cluster, `changes?prefix=${home}`);
  const shown = await ui.page.getByRole("listitem").nth(1).locator("time").innerText();
  await ui.click("revertToMoment");
  await ui.enter("revertTo", shown);
  await ui.confirm("revertFolder");
  expect(await cluster.content(home)).toEqual({ k: "good" });
});
