/** The bar at the top: the view's name, its store, the cluster's health, preferences and the user. */

import { CircleUser, LogIn, LogOut, Menu as MenuIcon, Search, Settings2 } from "lucide";
import { t } from "../messages";
import { showName } from "../model/access";
import { isServedByEtcdctl, rightsIn, session } from "../server/session";
import { Button } from "../ui/button";
import { Tag } from "../ui/layout";
import { Menu } from "../ui/menu";
import { hasTwoStores, linkTo, store, view } from "../ui/route";
import { signOutWithDrafts } from "../views/keys/drafts";
import { Health } from "./health";
import { preferenceItems } from "./preference-items";
import { overlay } from "./shortcuts";
import { SIDEBAR } from "./sidebar";
import "./header.css";

export function Header({ onSignIn }: { onSignIn: () => void }) {
  const { user, isAuthOn } = rightsIn(store.value.name);
  const name = showName(user || (isAuthOn ? "" : rightsIn("v3").user));
  const access = session.value?.access;
  const openPalette = () => {
    overlay.value = "palette";
  };
  return (
    <header data-color={access?.color}>
      <span class="narrow-only">
        <Button
          label={t("views")}
          icon={MenuIcon}
          kind="quiet"
          hidesLabel
          popovertarget={SIDEBAR}
        />
      </span>
      {access?.name && (
        <b class="cluster-name" title={access.name}>
          {access.name}
        </b>
      )}
      <h1>{t(view.value)}</h1>
      {session.value?.v2 && hasTwoStores.value && (
        <nav class="switch" aria-label={t("store")}>
          {["v3", "v2"].map((it) => (
            <a
              key={it}
              href={linkTo(view.value, { store: it === "v2" ? it : "" })}
              aria-current={it === store.value.name}
            >
              {it}
            </a>
          ))}
        </nav>
      )}
      <div class="header-health">
        <Health />
      </div>
      <Button
        label={t("palette")}
        title={`${t("palette")} (Ctrl K)`}
        icon={Search}
        kind="quiet"
        hidesLabel
        onClick={openPalette}
      />
      <Menu
        label={t("preferences")}
        icon={Settings2}
        kind="quiet"
        hidesLabel
        items={preferenceItems()}
      />
      <span class="account">
        {isServedByEtcdctl() ? (
          name && <Tag icon={CircleUser}>{name}</Tag>
        ) : name ? (
          <Menu
            label={name}
            icon={CircleUser}
            kind="quiet"
            items={[{ label: t("signOut"), icon: LogOut, onSelect: signOutWithDrafts }]}
          />
        ) : (
          isAuthOn && <Button label={t("signIn")} icon={LogIn} onClick={onSignIn} />
        )}
      </span>
    </header>
  );
}
