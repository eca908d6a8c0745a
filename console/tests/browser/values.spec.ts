/** Showing and editing one value, and its history. */

import { expect } from "@playwright/test";
import { below, STORES, test } from "../harness/fixtures";
import { CBOR, configMap, PNG } from "../harness/samples";

test("JSON and YAML are checked before they are saved", async ({ ui, cluster, home }) => {
  await cluster.put(
    below(home, { json: '{"id":12345678901234567890,"on":true}\n', "a.yaml": "a: 1\n" }),
  );
  await ui.open(cluster, `keys?key=${home}json`);
  await expect(ui.editor().locator(".cm-line")).toHaveText([
    "{",
    '"id": 12345678901234567890,',
    '"on": true',
    "}",
  ]);
  await ui.type("[", "Home");
  await ui.click("save");
  await ui.sees("badJson");
  await ui.type("]");
  await ui.save();
  await ui.go(`keys?key=${home}a.yaml`);
  await expect(ui.field("format")).toHaveValue("yaml");
  await ui.type("b: [");
  await ui.click("save");
  await ui.sees("badYaml");
  await ui.type("]");
  await ui.save();
  expect(await cluster.content(home)).toEqual({
    json: '[{"id":12345678901234567890,"on":true}]\n',
    "a.yaml": "a: 1\nb: []",
  });
});

test("editing keeps the lease, the bytes and trailing blanks", async ({ ui, cluster, home }) => {
  const [lease, text] = [await cluster.grantLease(3600), "\ufeffone\r\ntwo\rthree\n\t  "];
  await cluster.put(below(home, { text, bytes: Buffer.from([0xff, 0, 1]) }), "v3", lease);
  await ui.open(cluster, `keys?key=${home}text`);
  await ui.type("x ");
  await ui.save();
  expect(await cluster.pair(`${home}text`)).toMatchObject({
    value: Buffer.from(`${text}x `),
    lease,
  });
  await ui.go(`keys?key=${home}bytes`);
  await expect(ui.editor()).toContainText("ff 00 01");
  await ui.type("f ", "Home");
  await ui.click("save");
  await ui.sees("badHex", { line: 1 });
  await ui.type("0", "Home");
  await ui.save();
  expect(await ui.download("download")).toEqual(Buffer.from([0x0f, 0xff, 0, 1]));
});

test("typing goes on after a save, before the key has been loaded again", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put({ [`${home}k`]: "a" });
  await ui.open(cluster, `keys?key=${home}k`);
  await ui.type("b");
  // Only the first read after the write is answered, which is that of the save itself.
  let reads = 0;
  await ui.page.route("**/kv/range", (route) => (++reads === 1 ? route.continue() : undefined));
  await ui.save();
  await ui.type("c");
  await expect(ui.editor()).toHaveText("abc");
});

test("undo does not take back somebody else's change, and a deleted key looks deleted", async ({
  ui,
  cluster,
  home,
}) => {
  await ui.open(cluster, `keys?key=${home}k`);
  await ui.type("mine");
  await ui.save();
  await cluster.put({ [`${home}k`]: "theirs" });
  await ui.click("refresh");
  await expect(ui.editor()).toHaveText("theirs");
  for (const key of ["Control+z", "Control+z"]) await ui.editor().press(key);
  await expect(ui.editor()).toHaveText("theirs");
  await ui.click("delete");
  await ui.confirm("delete");
  await ui.sees("absent");
});

test("editing a v2 key keeps its time to live", async ({ ui, cluster, home }) => {
  await cluster.v2("PUT", `keys${home}k`, { value: "a+b &", ttl: 3000 });
  await ui.open(cluster, `keys?store=v2&key=${home}k`);
  await expect(ui.page.getByRole("timer")).toHaveText(/^(4\d|50):\d\d$/);
  await ui.type(" ");
  await ui.save();
  const { node } = await cluster.v2<{ node: { value: string; ttl: number } }>(
    "GET",
    `keys${home}k`,
  );
  expect([node.value, node.ttl > 2400]).toEqual(["a+b & ", true]);
});

test("images are shown, and a script in one does not run", async ({ ui, cluster, home }) => {
  const svg =
    '<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><script>throw 1</script></svg>';
  await cluster.put({ [`${home}k`]: svg });
  await ui.open(cluster, `keys?key=${home}k`);
  const image = ui.page.getByAltText(ui.t("storedImage"));
  await expect(image).toHaveJSProperty("naturalWidth", 9);
  await ui.page
    .locator("[type=file]")
    .setInputFiles({ name: "a.png", mimeType: "image/png", buffer: PNG });
  await ui.sees("unsaved");
  await ui.save();
  await ui.field("format").selectOption("image");
  await expect(image).toHaveJSProperty("naturalWidth", 1);
});

test("a value of 1.5 MiB is edited, and a larger one is kept in the editor", async ({
  ui,
  cluster,
  home,
}) => {
  const value = "0123456789abcde\n".repeat(98_280);
  await cluster.put({ [`${home}k`]: value });
  await ui.open(cluster, `keys?key=${home}k`);
  await ui.type("end");
  await ui.save();
  expect(String((await cluster.pair(`${home}k`))?.value) === `${value}end`).toBe(true);
  await ui.type("x".repeat(1000));
  await ui.click("save");
  await ui.sees("tooLarge");
  await ui.sees("unsaved");
});

test("Kubernetes objects are readable in each encoding, and protected", async ({
  ui,
  cluster,
  home,
}) => {
  const folder = `/registry${home}`;
  await cluster.put({ [`${folder}protobuf`]: configMap("old") });
  await cluster.put(
    below(folder, {
      protobuf: configMap("new"),
      cbor: CBOR,
      json: '{"kind":"Gadget"}',
      secret: "k8s:enc:aescbc:v1:key1:abc",
    }),
  );
  await ui.open(cluster, `keys?prefix=${folder}`);
  for (const [name, text] of Object.entries({
    cbor: "kind: Widget",
    json: "kind: Gadget",
    protobuf: "mode: new",
  })) {
    await ui.row(name).click();
    await expect(ui.editor()).toContainText(text);
  }
  await ui.link("history").click();
  await expect(ui.editor("before")).toContainText("mode: old");
  await ui.row("secret").click();
  await ui.sees("encrypted", { provider: "aescbc:key1" });
  await expect(ui.button("save").or(ui.button("delete"))).toHaveCount(0);

  await ui.click("copy");
  await ui.field("destination").fill(`${folder}copy`);
  await ui.click("preview");
  await ui.sees("kubernetesProtected");
  await ui.click("cancel");
  await ui.go("keys?folder=/");
  await ui.click("delete");
  await ui.sees("kubernetesProtected");
  await ui.click("cancel");
  await ui.go(`keys?key=${folder}secret`);
  await ui.field("allowKubernetes").check();
  await ui.click("delete");
  await ui.confirm("delete");
  expect(Object.keys(await cluster.content(folder))).toEqual(["cbor", "json", "protobuf"]);
});

for (const store of STORES) {
  test(`${store}: two people edit one key`, async ({ ui, cluster, home }) => {
    const theirs = (value: string) => cluster.put({ [`${home}k`]: value }, store);
    await theirs("a\nb\nc");
    await ui.open(cluster, `keys?store=${store}&key=${home}k`);
    await ui.type("mine ", "Home");
    await theirs("a\nb\nc theirs");
    await ui.click("save");
    await ui.sees("conflictMerged");
    expect(await cluster.content(home, store)).toEqual({ k: "a\nb\nc theirs" });
    await expect(ui.editor("theirs")).toHaveText("abc theirs");
    await ui.audit();
    await ui.save();
    expect(await cluster.content(home, store)).toEqual({ k: "mine a\nb\nc theirs" });

    await ui.type(" 1");
    await theirs("mine a\nb\nc 2");
    await ui.click("save");
    await ui.sees("conflictClash");
    await expect(ui.editor("yours")).toHaveText("mine abc theirs 1");
    await ui.button("takeTheirs").press("Enter");
    await ui.type(" 3", "End", "yours");
    await ui.save();
    expect(await cluster.content(home, store)).toEqual({ k: "mine a\nb\nc 2 3" });
  });

  test(`${store}: the history shows differences, and restores a deleted key`, async ({
    ui,
    cluster,
    home,
  }) => {
    for (const value of ["first", "second"])
      await cluster.put({ [`${home}k`]: value, [`${home}k2`]: "" }, store);
    await ui.open(cluster, `keys?store=${store}&key=${home}k`);
    await ui.click("delete");
    await ui.confirm("delete");
    await ui.sees("absent");
    await ui.link("history").click();
    const changes = ui.page.getByRole("navigation", { name: ui.t("history") }).getByRole("link");
    await expect(changes).toHaveCount(3);
    await changes.nth(1).click();
    await expect(ui.editor("before")).toHaveText("first");
    await expect(ui.editor("after")).toHaveText("second");
    await ui.audit();
    await ui.click("restore");
    await expect(changes).toHaveCount(4);
    expect(await cluster.content(home, store)).toEqual({ k: "second", k2: "" });
  });
}
