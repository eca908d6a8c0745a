/** The disturbances of disturbed-actions.spec.ts, for the actions that each need a special cluster. */

import { expect, type Locator } from "@playwright/test";
import type { MessageName } from "../../src/messages";
import { loseResponse, onNextWrite } from "../harness/actions";
import { type Cluster, passwordOf } from "../harness/cluster";
import { test } from "../harness/fixtures";
import { leaderName, listMembers, startLearner } from "../harness/members";
import type { Ui } from "../harness/ui";

/** The last button of an action, the text that reports it, and whether the store has its effect. */
type Prepared = [button: MessageName, report: string, isMade: () => Promise<boolean>];
type Prepare = (ui: Ui, cluster: Cluster) => Promise<Prepared>;

const name = "new";

async function chooseForMember(ui: Ui, cluster: Cluster, item: MessageName): Promise<void> {
  const added = await startLearner(cluster, name);
  if (item === "makeLeader") await cluster.call("cluster/member/promote", { ID: added });
  await ui.open(cluster, "cluster", "");
  await ui.page.getByRole("button", { name: ui.t("actionsFor", { name }) }).click();
  await ui.page.getByRole("menuitem", { name: ui.t(item) }).click();
}

const solve =
  (alarm: string, button: MessageName, report: MessageName): Prepare =>
  async (ui, cluster) => {
    const memberID = (await listMembers(cluster))[0]?.ID;
    await cluster.put({ "/k": "v" });
    await cluster.call("maintenance/alarm", { action: "ACTIVATE", alarm, memberID });
    await ui.open(cluster, "cluster", "");
    await ui.click(button);
    const alarms = () => cluster.call<{ alarms?: [] }>("maintenance/alarm", { action: "GET" });
    return [button, ui.t(report), async () => !(await alarms()).alarms];
  };

const changeOwnPassword =
  (store: string, user: string): Prepare =>
  async (ui, cluster) => {
    await (await cluster.enableAuth()).addUser("ann", { "/app/": "READ" });
    await ui.open(cluster, `users?store=${store}`, user);
    await ui.click("changeOwnPassword");
    await ui.field("currentPassword").fill(passwordOf(user));
    for (const field of ["newPassword", "passwordAgain"] as const) await ui.field(field).fill("q");
    const signIn = () =>
      store === "v2"
        ? fetch(`${cluster.url}/v2/keys/`, {
            headers: { authorization: `Basic ${btoa(`${user}:q`)}` },
          })
        : fetch(`${cluster.url}/v3/auth/authenticate`, {
            method: "POST",
            body: JSON.stringify({ name: user, password: "q" }),
          });
    const report = ui.t("passwordChanged", { name: user });
    return ["changePassword", report, async () => (await signIn()).ok];
  };

const enableAuth =
  (store: string): Prepare =>
  async (ui, cluster) => {
    await cluster.v2("PUT", "auth/users/root", { user: "root", password: "p" });
    await cluster.call("auth/user/add", { name: "root", password: "p" });
    await cluster.call("auth/user/grant", { user: "root", role: "root" });
    await ui.open(cluster, `users?store=${store}`, "");
    await ui.click("enableAuth");
    const read = () =>
      store === "v2"
        ? fetch(`${cluster.url}/v2/keys/`)
        : fetch(`${cluster.url}/v3/kv/range`, { method: "POST", body: '{"key": "aw=="}' });
    return ["enableAuth", ui.t("signIn"), async () => !(await read()).ok];
  };

const ACTIONS: Record<string, Prepare> = {
  "promote a member": async (ui, cluster) => {
    await chooseForMember(ui, cluster, "promote");
    const isMade = async () => (await listMembers(cluster)).every((it) => !it.isLearner);
    return ["promote", ui.t("memberPromoted", { name }), isMade];
  },
  "move the leader": async (ui, cluster) => {
    await chooseForMember(ui, cluster, "makeLeader");
    const isMade = async () => (await leaderName(cluster)) === name;
    return ["makeLeader", ui.t("leaderMoved", { name }), isMade];
  },
  "remove a member": async (ui, cluster) => {
    await chooseForMember(ui, cluster, "removeMember");
    const isMade = async () => (await listMembers(cluster)).length === 1;
    return ["removeMember", ui.t("memberRemoved", { name }), isMade];
  },
  "disarm an alarm": solve("CORRUPT", "disarm", "alarmDisarmed"),
  "free space": solve("NOSPACE", "freeSpace", "spaceFreed"),
  "v3: change one's own password": changeOwnPassword("v3", "ann"),
  "v2: change one's own password": changeOwnPassword("v2", "root"),
  "v3: enable auth": enableAuth("v3"),
  "v2: enable auth": enableAuth("v2"),
};

for (const [title, prepare] of Object.entries(ACTIONS)) {
  test(`${title}, disturbed`, { tag: "@full" }, async ({ ui, startCluster }) => {
    const begin = async (): Promise<[Locator, Locator, () => Promise<boolean>]> => {
      await ui.page.unrouteAll({ behavior: "ignoreErrors" });
      const cluster = await startCluster(1, ["--strict-reconfig-check=false"]);
      const [button, text, isMade] = await prepare(ui, cluster);
      const report = ui.page.getByText(text, { exact: true });
      expect([await report.count(), await isMade()]).toEqual([0, false]);
      return [ui.button(button, ui.dialog), report, isMade];
    };

    for (const disturbance of ["clicked twice", "response lost"]) {
      const [button, report, isMade] = await begin();
      if (disturbance === "response lost") await onNextWrite(ui, loseResponse);
      await button.click({ clickCount: disturbance === "clicked twice" ? 2 : 1 });
      await expect(report.first(), disturbance).toBeVisible();
      await expect(button, disturbance).toBeHidden();
      expect(await isMade(), disturbance).toBe(true);
    }

    // A colleague makes the same change first. The page may refuse, but it must then say so.
    const [button, report, isMade] = await begin();
    await onNextWrite(ui, (route) => route.fetch().then(() => route.continue()));
    await button.click();
    const refusal = ui.dialog.or(ui.toasts).getByRole("alert");
    await expect(report.or(refusal).first()).toBeVisible();
    if (await refusal.isHidden()) expect(await isMade()).toBe(true);
  });
}
