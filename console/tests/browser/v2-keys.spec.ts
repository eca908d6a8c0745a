/** Clusters whose keys are in v2: the views show them, or say that they were not looked at. */

import { expect } from "@playwright/test";
import { test } from "../harness/access";
import { base64 } from "../harness/cluster";

const INSTANCES = { "/services/web/a": "10.0.0.1:80", "/services/web/b": "10.0.0.2:80" };

test("the console opens on v2 if only v2 has keys", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.put({ "/message": "hello" }, "v2");
  await ui.open(cluster, "keys", "");
  await expect(ui.names).toHaveText(["message"]);

  await ui.link("overview").click();
  const keys = ui.page.getByRole("group", { name: ui.t("keys"), exact: true });
  await expect(keys).toContainText(`1${ui.t("inStore", { store: "v2" })}`);
  const latest = ui.page.getByRole("table", { name: ui.t("latestChanges") });
  await cluster.put({ "/later": "1" }, "v2");
  await expect(latest.getByRole("link")).toHaveText(["/later", "/message"]);
  await expect(ui.link("keys")).toHaveAttribute("href", "#/keys?store=v2");

  // v3 can still be chosen, and becomes the default with its first key.
  await ui.link("changes").click();
  await ui.page.getByRole("link", { name: "v3", exact: true }).click();
  await ui.sees("v2UnreadChanges");
  await cluster.put({ "/new": "1" });
  await ui.link("overview").click();
  await expect(ui.link("keys")).toHaveAttribute("href", "#/keys");
});

test("registrator's services are shown from both stores", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.put(INSTANCES, "v2");
  await cluster.put({ "/services/web/b": "10.0.0.2:80", "/services/web/c": "10.0.0.3:80" });
  await ui.open(cluster, "services", "");
  await ui.link("showRegistrator").click();

  const rows = ui.page.locator("tbody tr");
  await expect(rows).toContainText(["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"]);
  await rows.getByRole("link", { name: "a", exact: true }).click();
  await expect(ui.editor()).toHaveText("10.0.0.1:80");
});

test("views of v3 say that v2 keys were not looked at", async ({ ui, startCluster, access }) => {
  const cluster = await startCluster(1);
  await cluster.put({ "/app/lock": "me", "/skydns/internal/service/web/a": "{}" }, "v2");
  await cluster.put({ "/app/name": "shop" });
  await ui.open(cluster, "locks", "");
  await ui.sees("v2UnreadLocks");
  await ui.audit();
  await ui.go("leases");
  await ui.sees("v2UnreadLeases");
  await ui.go("services");
  await ui.sees("v2UnreadRecords");
  await ui.go("watch");
  await ui.sees("v2UnreadChanges");
  await ui.go("changes?prefix=/app/");
  await ui.click("revertToMoment");
  await expect(ui.dialog).toContainText(ui.t("v2UnreadRevert"));

  const local = await access.etcdctl(`--endpoints=${cluster.url}`);
  await ui.open(local, "services?registry=registrator", "");
  await ui.sees("v2UnreadInEtcdctl");
});

test("a v3 user is told that v2 has refused a read", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.put(INSTANCES, "v2");
  await cluster.enableV3Auth();
  const [name, password] = ["app", "app-pässword"];
  const perm = { permType: "READ", key: base64("/"), range_end: base64("0") };
  await cluster.call("auth/role/add", { name });
  await cluster.call("auth/role/grant", { name, perm });
  await cluster.call("auth/user/add", { name, password });
  await cluster.call("auth/user/grant", { user: name, role: name });

  await ui.open(cluster, "services?registry=registrator", name);
  await ui.sees("v2UnreadRefused");
  for (const [view, ownText] of [
    ["locks", "noLocks"],
    ["overview", "members"],
    ["keys", "findDeletedKeys"],
  ] as const) {
    await ui.go(view);
    await ui.sees(ownText);
    await ui.sees("v2UnreadRefused");
  }
});
