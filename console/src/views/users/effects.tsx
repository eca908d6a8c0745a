/** Shows who gains and who loses what, and makes a change only if that is still its effect. */

import { t } from "../../messages";
import {
  type AccountList,
  type Effect,
  effectsOf,
  type Grant,
  type GuestRule,
  isOneKey,
  opensBeyond,
  showName,
} from "../../model/access";
import { showShort } from "../../model/bytes";
import { Refusal } from "../../model/refusal";
import { below } from "../../model/spans";
import type { AccountChange } from "../../server/account-changes";
import { ACCOUNTS } from "../../server/accounts";
import { reloadViews, rightsIn, session } from "../../server/session";
import type { FormProps } from "../../ui/dialog";
import { Notice } from "../../ui/layout";
import { store } from "../../ui/route";
import { notify } from "../../ui/toasts";
import type { Fields } from "./fields";

const NAMES_MAX = 10;

export function grantText({ span, access }: Grant): string {
  const [from, until] = [showShort(span.from), showShort(span.until)];
  let keys = t(span.until ? "keysInRange" : "keysFrom", { from, until });
  if (!span.from) keys = t("keysBefore", { until });
  if (span.until === below(span.from).until) keys = t("keysWithPrefix", { prefix: from });
  if (isOneKey(span)) keys = t("oneKey", { key: from });
  if (!span.from && !span.until) keys = t("allKeys");
  return `${keys} · ${t(access)}`;
}

/** Returns what clients without a login get in the store that is shown, once its auth is on. */
export function guestRule(): GuestRule {
  if (store.value.name === "v3") return "never";
  return isV2BehindV3() ? "unlessWritingAll" : "always";
}

/** Whether v3 auth guards v2 too. An explicit --enable-v2=true prevents that. */
export const isV2BehindV3 = (): boolean =>
  rightsIn("v3").isAuthOn && !session.value?.access?.is_v2_exempt;

/** Says who has access while the auth of the store that is shown is off. */
export const authOffText = (): string =>
  t(store.value.name === "v2" && isV2BehindV3() ? "v2NeedsV3Root" : "authOff");

export const effectsOfChange = (list: AccountList, change: AccountChange): Effect[] =>
  effectsOf(list, change.outcome(list), guestRule());

export function Effects({ effects }: { effects: Effect[] }) {
  const opens = effects.some(({ users, gains }) => !users && gains.length > 0);
  return (
    <Notice tone={opens ? "warn" : "info"} role="status">
      <ul class="effects">
        {effects.length === 0 && <li>{t("noEffect")}</li>}
        {effects.flatMap(({ users, gains, losses }) => {
          const who = users ? namesText(users) : t("anybody");
          const lines = (text: "gainsAccess" | "losesAccess", grants: Grant[]) =>
            grants.map((it) => t(text, { who, permission: grantText(it) }));
          const all = [...lines("gainsAccess", gains), ...lines("losesAccess", losses)];
          return all.map((line) => <li key={line}>{line}</li>);
        })}
      </ul>
    </Notice>
  );
}

function namesText(names: string[]): string {
  const shown = names.slice(0, NAMES_MAX).map(showName).join(", ");
  const count = names.length - NAMES_MAX;
  return count > 0 ? `${shown} ${t("andMore", { count })}` : shown;
}

/** A change, and the message that follows it. */
export type Planned = [change: AccountChange, doneText: string];

/** Returns the parts of a form that previews a change. `plan` returns `null` while fields are missing. */
export function previewing(
  shown: AccountList,
  plan: (field: Fields) => Planned | null,
): Pick<FormProps, "preview" | "onSubmit"> {
  return {
    preview(field) {
      const [change] = plan(field) ?? [];
      return (
        change && (
          <>
            {!rightsIn(store.value.name).isAuthOn && <p class="muted">{t("onceAuthIsOn")}</p>}
            <Effects effects={effectsOfChange(shown, change)} />
          </>
        )
      );
    },
    async onSubmit(field) {
      const planned = plan(field);
      if (planned) await commit(planned, shown);
    },
  };
}

/**
 * Applies a change, unless its effect differs from that on the list `shown`. Its Undo acts on the
 * same store, whichever one is shown by then.
 */
export async function commit([change, doneText]: Planned, shown?: AccountList): Promise<void> {
  const accounts = ACCOUNTS[store.value.name];
  const before = await accounts.list();
  const effectOn = (list: AccountList) => JSON.stringify(effectsOfChange(list, change));
  try {
    if (change.outcome(before) === before) throw new Refusal("alreadyThatWay");
    if (shown && effectOn(shown) !== effectOn(before)) throw new Refusal("effectChanged");
    await change.apply(accounts, before);
  } finally {
    reloadViews();
  }

  const rule = guestRule();
  const undo = async () => {
    const now = await accounts.list();
    const undone = change.undone?.(before, now);
    if (undone && opensBeyond([before, now], undone, rule)) throw new Refusal("undoWouldOpen");
    await change.undo?.(accounts, before).finally(reloadViews);
    notify(t("accountUndone"));
  };
  notify(doneText, change.undo && undo);
}
