/** Who has changed what, and when. */

import { expect } from "@playwright/test";
import { base64 } from "../harness/cluster";
import { below, STORES, test } from "../harness/fixtures";

for (const store of STORES) {
  test(`${store}: a deleted key is traced to its author, and restored`, async ({
    ui,
    cluster,
    home,
  }) => {
    await cluster.put({ [`${home}db`]: "first" }, store);
    await cluster.put({ [`${home}db`]: "second" }, store);
    if (store === "v2") await cluster.v2("DELETE", `keys${home}db`);
    else await cluster.call("kv/deleterange", { key: base64(`${home}db`) });
    await ui.open(cluster, `changes?store=${store}&prefix=${home}`);
    const lines = ui.page.getByRole("listitem");
    const line = (action: string, rest: string) =>
      new RegExp(`^\\d\\d:\\d\\d:\\d\\d${action}${home}${rest}root`);
    const three = [
      line(ui.t("deleteAction"), "db"),
      line(ui.t("updateAction"), "dbsecond"),
      line(ui.t("createAction"), "dbfirst"),
    ];
    await expect(lines).toHaveText(three);
    await cluster.put(below(home, { other: "" }), store);
    await ui.click("showNewer");
    await expect(lines).toHaveText([line(ui.t("createAction"), "other"), ...three]);
    await ui.audit();

    await lines.nth(1).getByRole("link").click();
    const history = ui.page.getByRole("navigation", { name: ui.t("history") });
    await expect(history.locator("[aria-current=true]")).toHaveText(/^\d\d:\d\d:\d\d.*root$/);
    await expect(ui.editor("before")).toHaveText("second");
    await ui.restoreButton.click();
    await ui.sees("valueRestored", { key: `${home}db` });
    expect(await cluster.content(home, store)).toEqual({ db: "second", other: "" });
  });
}
