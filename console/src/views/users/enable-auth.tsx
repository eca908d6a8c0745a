/** Turns auth on, and shows what clients without a login keep. */

import { useState } from "preact/hooks";
import { t } from "../../messages";
import {
  type AccountList,
  changesAnything,
  effectOf,
  effectsOf,
  type Grant,
  GUEST,
  grantsOf,
  named,
  reachOfGuests,
} from "../../model/access";
import { Refusal } from "../../model/refusal";
import { below } from "../../model/spans";
import { withRole } from "../../server/account-changes";
import { ACCOUNTS } from "../../server/accounts";
import { refreshSession, reloadViews, rightsIn, session } from "../../server/session";
import { ensure } from "../../server/settle";
import { Check } from "../../ui/controls";
import { FormButton } from "../../ui/dialog";
import { Notice } from "../../ui/layout";
import { store } from "../../ui/route";
import { Effects, grantText, guestRule } from "./effects";

export function EnableAuth({ list }: { list: AccountList }) {
  const { name } = store.value;
  const [closesGuest, setClosesGuest] = useState(true);
  const shown = outcomeOf(list, closesGuest);
  const { ofGuests, effects } = shown;

  const enable = async () => {
    const accounts = ACCOUNTS[name];
    const now = await accounts.list();
    if (JSON.stringify(outcomeOf(now, closesGuest)) !== JSON.stringify(shown)) {
      reloadViews();
      throw new Refusal("effectChanged");
    }

    if (name === "v2" && closesGuest) {
      if (!named(now.roles, GUEST)) await accounts.addRole(GUEST);
      for (const grant of grantsOf(now, GUEST)) await accounts.setAccess(GUEST, grant, null);
    }
    await ensure(accounts.enable, () => refreshSession().then(() => rightsIn(name).isAuthOn));
    await refreshSession();
  };
  return (
    <FormButton title={t("enableAuth")} subject={name} isDangerous onSubmit={enable}>
      {name === "v2" && (
        <Check label={t("closeGuestRole")} checked={closesGuest} onChange={setClosesGuest} />
      )}
      {ofGuests.length > 0 ? (
        <Notice tone="warn">
          {t("guestsKeep", { permissions: ofGuests.map(grantText).join(", ") })}
        </Notice>
      ) : (
        <p>{t("enableAuthWarning")}</p>
      )}
      {effects.length > 0 && <Effects effects={effects} />}
      {name === "v3" && session.value?.v2 && <V2Afterwards />}
    </FormButton>
  );
}

/** Returns what clients without a login may do once auth is on, and who gains or loses by it. */
function outcomeOf(list: AccountList, closesGuest: boolean) {
  const rule = guestRule();

  // Enabling v2 auth creates a role guest that allows everything, unless there is one already.
  const everything: Grant[] = [{ span: below(store.value.root), access: "READWRITE" }];
  const grants = closesGuest ? [] : (named(list.roles, GUEST)?.grants ?? everything);
  const ofGuests = reachOfGuests(withRole(list, { name: GUEST, grants }), rule);

  const isClosedNow = rule === "unlessWritingAll";
  const ofAnybody = [effectOf(isClosedNow ? [] : everything, ofGuests)].filter(changesAnything);
  const withoutRoles = { ...list, users: list.users.map((user) => ({ ...user, roles: [] })) };
  const ofUsers = isClosedNow ? effectsOf(withoutRoles, list, "never") : [];
  return { ofGuests, effects: [...ofAnybody, ...ofUsers] };
}

/** Says what v3 auth means for the v2 keys. */
function V2Afterwards() {
  if (rightsIn("v2").isAuthOn) return <Notice tone="warn">{t("v2KeepsItsUsers")}</Notice>;
  if (session.value?.access?.is_v2_exempt) return <Notice tone="warn">{t("v2StaysOpen")}</Notice>;
  return <p>{t("v2WillNeedRoot")}</p>;
}
