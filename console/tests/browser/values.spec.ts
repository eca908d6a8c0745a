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

test("an edit changes only what was typed", async ({ ui, cluster, home }) => {
  const { keyboard } = ui.page;
  const press = async (...keys: string[]) => {
    for (const key of keys) await keyboard.press(key);
  };
  const paste = (text: string) =>
    ui.editor().evaluate((editor, text) => {
      const clipboardData = new DataTransfer();
      clipboardData.setData("text/plain", text);
      editor.dispatchEvent(new ClipboardEvent("paste", { clipboardData }));
    }, text);
  const cases: [string, () => Promise<unknown>, string][] = [
    ["a=1\r\nb=2\r\n", () => press("End", "0", "Enter", "c"), "a=10\r\nc\r\nb=2\r\n"],
    ["a\r\nb", () => paste("1\n2\r\n"), "1\r\n2\r\na\r\nb"],
    ["a\rb\r", () => press("End", "Enter", "c"), "a\rc\rb\r"],
    [
      " a\n b\r\nc\rd\n",
      () => press("End", "Enter", "ArrowDown", "End", "Delete", "Control+z", "x"),
      " a\n\n bx\r\nc\rd\n",
    ],
    [
      '{"a": 1,  "b" : [1, 2]}',
      () => press("ArrowDown", "End", "ArrowLeft", "0"),
      '{"a": 10,  "b" : [1, 2]}',
    ],
  ];
  await cluster.put(Object.fromEntries(cases.map(([value], at) => [home + at, value])));
  await ui.open(cluster, `keys?prefix=${home}`);
  for (const [at, [, edit, expected]] of cases.entries()) {
    await ui.row(String(at)).click();
    await expect(ui.details.getByRole("heading")).toHaveText(home + at);
    await ui.editor().press("Control+Home");
    await edit();
    await ui.save();
    expect.soft(String((await cluster.pair(home + at))?.value)).toBe(expected);
  }
});

test("after New key, typing goes into the editor", async ({ ui, cluster, home }) => {
  await ui.open(cluster, `keys?prefix=${home}`);
  await ui.click("newKey");
  await expect(ui.field("key", ui.dialog)).toBeFocused();
  await ui.page.keyboard.press("End");
  await ui.page.keyboard.type("port\n");
  await expect(ui.editor()).toBeFocused();
  await ui.page.keyboard.type("5432");
  await ui.save();
  expect(await cluster.content(home)).toEqual({ port: "5432" });
});

test("an unsaved edit is marked, survives a reload, and ends with the login", async ({
  ui,
  cluster,
  home,
}) => {
  ui.page.on("dialog", (dialog) => dialog.accept());
  await cluster.put({ [`${home}k`]: "a" });
  await ui.open(cluster, `keys?prefix=${home}&key=${home}k`);
  await ui.type("b");
  await ui.page.reload();
  await expect(ui.editor()).toHaveText("ab");
  const marks = ui.page.getByRole("img", { name: ui.t("unsavedEdit") });
  await expect(ui.row("k").locator(marks)).toBeVisible();
  await expect(ui.details.locator(marks)).toBeVisible();
  await ui.save();
  await expect(marks).toHaveCount(0);

  await ui.type("secret");
  await ui.page.getByRole("button", { name: "root" }).click();
  await ui.page.getByRole("menuitem", { name: ui.t("signOut") }).click();
  await ui.signIn("root");
  await expect(ui.editor()).toHaveText("ab");
  expect(await ui.page.evaluate(() => JSON.stringify(sessionStorage))).not.toContain("secret");
  expect(await cluster.content(home)).toEqual({ k: "ab" });
});

test("edits of adjacent lines are merged, with their line ends", async ({ ui, cluster, home }) => {
  await cluster.put({ [`${home}k`]: "a=1\r\nb=2\r\n" });
  await ui.open(cluster, `keys?key=${home}k`);
  await ui.type("my ", "Home");
  await cluster.put({ [`${home}k`]: "a=1\r\nb=3\r\n" });
  await ui.sees("changedWhileEditing");
  await expect(ui.editor()).toHaveText("my a=1b=2");
  await ui.click("mergeTheirs");
  await ui.sees("conflictMerged");
  await ui.saveReviewed();
  expect(await cluster.content(home)).toEqual({ k: "my a=1\r\nb=3\r\n" });
});

test("a key gets a new lease, an existing one or none, and each can be undone", async ({
  ui,
  cluster,
  home,
}) => {
  const leaseOfKey = async () => (await cluster.pair(`${home}k`))?.lease;
  await ui.open(cluster, `keys?prefix=${home}&new=1`);
  await ui.field("key", ui.dialog).fill(`${home}k`);
  await ui.field("keyExpires").selectOption("ttl");
  await ui.enter("timeToLive", "0");
  await ui.sees("badTtl");
  await ui.field("timeToLive").fill("50m");
  await ui.audit();
  await ui.confirm("create");
  await ui.type("v");
  await ui.save();
  const first = await leaseOfKey();
  expect(await cluster.call("lease/timetolive", { ID: first })).toMatchObject({
    grantedTTL: "3000",
  });
  await expect(ui.details.getByRole("timer")).toHaveText(/^(4\d|50):\d\d$/);
  await expect(ui.details.locator(".facts")).toContainText(/\d\d:\d\d:\d\d.*root/);

  const other = await cluster.grantLease(600);
  await ui.type(" typed");
  await ui.click("setExpiry");
  await ui.field("keyExpires").selectOption("lease");
  await ui.field("leaseIdField").fill("no ID");
  await ui.click("applyExpiry");
  await ui.sees("badLeaseId");
  await ui.field("leaseIdField").fill(BigInt(other).toString(16));
  await ui.confirm("applyExpiry");
  await expect(ui.details.getByRole("link", { name: BigInt(other).toString(16) })).toBeVisible();
  await ui.save();
  expect(await cluster.pair(`${home}k`)).toMatchObject({
    lease: other,
    value: Buffer.from("v typed"),
  });

  await ui.click("setExpiry");
  await ui.field("keyExpires").selectOption("never");
  await ui.confirm("applyExpiry");
  expect(await leaseOfKey()).toBeUndefined();
  await ui.button("undoThis", ui.toasts).last().click();
  await expect.poll(leaseOfKey).toBe(other);
});

test("a key, its value and the commands for it are copied", async ({ ui, cluster, home }) => {
  await cluster.put({ [`${home}it's`]: "-$(a)\r\n" });
  await ui.page.context().grantPermissions(["clipboard-read"]);
  await ui.open(cluster, `keys?key=${home}it's`);
  const copied = () => ui.page.evaluate(() => navigator.clipboard.readText());
  await ui.click("copyKeyName");
  expect(await copied()).toBe(`${home}it's`);
  await ui.choose("copyValue");
  expect(await copied()).toBe("-$(a)\r\n");
  await ui.choose("copyGetCommand");
  const etcdctl = `etcdctl --endpoints=${cluster.url} --user=root`;
  expect(await copied()).toBe(`${etcdctl} get '${home}it'\\''s'`);
  await ui.choose("copyPutCommand");
  expect(await copied()).toBe(`${etcdctl} put -- '${home}it'\\''s' $'-$(a)\\x0d\\n'`);
});

test("typing goes on after a save, before the key has been loaded again", async ({
  ui,
  cluster,
  home,
}) => {
  await cluster.put({ [`${home}k`]: "a" });
  await ui.open(cluster, `keys?key=${home}k`);
  await ui.type("b");
  // A gap makes the view read the key, and that read is never answered.
  await new Promise((resolve) => {
    void ui.page.route("**/kv/range", resolve, { times: 1 });
    void ui.page.route("**/etch/events", (route) => route.fulfill({ json: { has_gap: true } }), {
      times: 1,
    });
  });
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
  await expect(ui.editor()).toHaveText("theirs");
  for (const key of ["Control+z", "Control+z"]) await ui.editor().press(key);
  await expect(ui.editor()).toHaveText("theirs");
  await ui.choose("delete");
  await ui.confirm("delete");
  await ui.sees("absent");
});

test("a v2 key keeps its time to live, or gets another one", async ({ ui, cluster, home }) => {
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

  const ttl = async () =>
    (await cluster.v2<{ node: { ttl?: number } }>("GET", `keys${home}k`)).node.ttl;
  await ui.click("setExpiry");
  await ui.field("timeToLive").fill("9000");
  await ui.confirm("applyExpiry");
  expect(await ttl()).toBeGreaterThan(8000);
  await expect(ui.page.getByRole("timer")).toHaveText(/^2:\d\d:\d\d$/);
  await ui.click("setExpiry");
  await ui.field("keyExpires").selectOption("never");
  await ui.confirm("applyExpiry");
  expect(await ttl()).toBeUndefined();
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
      json: '{"kind":"Gadget","metadata":{"managedFields":[{"manager":"kubectl"}],"name":"g"}}',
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
  await ui.row("json").click();
  for (const format of ["json", "kubernetes"]) {
    await ui.field("format").selectOption(format);
    await expect(ui.editor()).toContainText(format === "json" ? '"name": "g"' : "name: g");
    await expect(ui.editor()).not.toContainText("kubectl");
    await ui.editor().getByRole("button").click();
    await expect(ui.editor()).toContainText("kubectl");
  }
  await ui.row("protobuf").click();
  await ui.link("history").click();
  await expect(ui.editor("before")).toContainText("mode: old");
  await ui.row("secret").click();
  await ui.sees("encrypted", { provider: "aescbc:key1" });
  await expect(ui.button("save").or(ui.button("setExpiry"))).toHaveCount(0);

  await ui.choose("duplicate");
  await ui.field("destination").fill(`${folder}copy`);
  await ui.click("preview");
  await ui.sees("kubernetesProtected");
  await ui.click("cancel");
  await ui.go("keys?folder=/");
  await ui.choose("delete");
  await ui.sees("kubernetesProtected");
  await ui.click("cancel");
  await ui.go(`keys?key=${folder}secret`);
  await ui.field("allowKubernetes").check();
  await ui.choose("delete");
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
    await ui.saveReviewed();
    expect(await cluster.content(home, store)).toEqual({ k: "mine a\nb\nc theirs" });

    await ui.type(" 1");
    await theirs("mine a\nb\nc 2");
    await ui.click("save");
    await ui.sees("conflictClash");
    await expect(ui.editor("yours")).toHaveText("mine abc theirs 1");
    await ui.button("takeTheirs").press("Enter");
    await ui.type(" 3", "End", "yours");
    await ui.saveReviewed();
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
    await ui.choose("delete");
    await ui.confirm("delete");
    await ui.sees("absent");
    await ui.link("history").click();
    const changes = ui.page.getByRole("navigation", { name: ui.t("history") }).getByRole("link");
    await expect(changes).toHaveCount(3);
    await changes.nth(1).click();
    await expect(ui.editor("before")).toHaveText("first");
    await expect(ui.editor("after")).toHaveText("second");
    await ui.audit();
    await ui.restoreButton.click();
    await expect(changes).toHaveCount(4);
    expect(await cluster.content(home, store)).toEqual({ k: "second", k2: "" });
  });
}
