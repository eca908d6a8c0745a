/** The views Locks and Leases. */

import { expect } from "@playwright/test";
import { onNextWrite } from "../harness/actions";
import { undo } from "../harness/bulk";
import type { Cluster } from "../harness/cluster";
import { test } from "../harness/fixtures";

const hex = (lease: string) => BigInt(lease).toString(16);

/** Joins the queue of a lock as a client library does, and returns the lease. */
async function contend(cluster: Cluster, name: string): Promise<string> {
  const lease = await cluster.grantLease(600);
  await cluster.put({ [`${name}/${hex(lease)}`]: "" }, "v3", lease);
  return lease;
}

test("a client that waits behind a nested lock is not shown as the holder", async ({
  ui,
  cluster,
  home,
}) => {
  const inner = await contend(cluster, `${home}db/users`);
  await contend(cluster, `${home}db`);
  await ui.open(cluster, `locks?prefix=${home}db/`);
  const place = (name: string) => ui.account(home + name).locator(".tag");
  await expect(place("db/users")).toHaveText(ui.t("holds"));
  await expect(place("db")).toHaveText(ui.t("waits", { place: 1 }));
  await ui.sees("waitsBehind", { key: `${home}db/users/${hex(inner)}` });
  await expect(ui.button("release")).toHaveCount(1);

  await cluster.call("lease/revoke", { ID: inner });
  await expect(place("db")).toHaveText(ui.t("holds"));
});

test("Release revokes only the holder that it has shown, with the keys that it has listed", async ({
  ui,
  cluster,
  home,
}) => {
  const [holder, next] = [await contend(cluster, `${home}db`), await contend(cluster, `${home}db`)];
  await cluster.put({ [`${home}other`]: "1" }, "v3", holder);
  await ui.open(cluster, `locks?prefix=${home}`);
  await ui.click("release");
  await ui.sees("releaseWarning", { id: hex(holder) });
  await expect(ui.dialog.getByRole("listitem")).toHaveText([`${home}other`]);
  await ui.audit();

  await cluster.put({ [`${home}unseen`]: "2" }, "v3", holder);
  await ui.click("release", ui.dialog);
  await ui.sees("leaseChanged");
  await expect(ui.dialog.getByRole("listitem")).toHaveCount(2);
  await ui.confirm("release");
  await ui.sees("lockReleased", { name: `${home}db` });
  await expect(ui.button("undoThis")).toHaveCount(0);
  expect(await cluster.content(home)).toEqual({ [`db/${hex(next)}`]: "" });
});

test("a lease is found by its hex ID, and a page that has emptied says so", async ({
  ui,
  startCluster,
}) => {
  const cluster = await startCluster(1);
  const lease = await cluster.grantLease(600);
  await cluster.put({ "/k": "" }, "v3", lease);
  await ui.open(cluster, `leases?after=${lease}`, "");
  await ui.sees("noLeasesOnPage");
  await ui.enter("leaseIdField", "xyz");
  await ui.sees("badLeaseId");
  await ui.enter("leaseIdField", hex(lease).toUpperCase());
  await expect(ui.page.getByRole("listitem")).toHaveText(["/k"]);
});

test("on a phone, a lock's place is in sight", async ({ ui, cluster, home }) => {
  await contend(cluster, `${home}${"a-long-name/".repeat(8)}lock`);
  await ui.page.setViewportSize({ width: 390, height: 760 });
  await ui.open(cluster, `locks?prefix=${home}`);
  await expect(ui.page.getByText(ui.t("holds"), { exact: true })).toBeInViewport({ ratio: 1 });
});

test("Undo of a Revoke restores what was written just before it", async ({ ui, cluster, home }) => {
  const lease = await cluster.grantLease(600);
  await cluster.put({ [`${home}a`]: "old" }, "v3", lease);
  await ui.open(cluster, `leases?id=${lease}`);
  await ui.click("revoke");
  await onNextWrite(ui, async (route) => {
    await cluster.put({ [`${home}a`]: "new", [`${home}b`]: "2" }, "v3", lease);
    await route.continue();
  });
  await ui.confirm("revoke");
  await undo(ui);
  expect(await cluster.content(home)).toEqual({ a: "new", b: "2" });
});

test("Release leaves the keys of Kubernetes alone", async ({ ui, startCluster }) => {
  const cluster = await startCluster(1);
  await cluster.put({ "/registry/k": "v" }, "v3", await contend(cluster, "/locks/db"));
  await ui.open(cluster, "locks", "");
  await ui.click("release");
  await expect(ui.dialog.getByRole("listitem")).toHaveCount(1);
  await ui.click("release", ui.dialog);
  await ui.sees("kubernetesProtected");
  expect(await cluster.content("/registry/")).toEqual({ k: "v" });
});
