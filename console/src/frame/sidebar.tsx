/** The links to the views. On a narrow screen they are a drawer. */

import { t } from "../messages";
import { session } from "../server/session";
import { Icon } from "../ui/icon";
import { linkToView, view } from "../ui/route";
import { isAvailable, VIEW_GROUPS, VIEW_MARKS } from "./views";

/** The ID by which the header's button opens the drawer. */
export const SIDEBAR = "sidebar";

export function Sidebar({ onSkip }: { onSkip: () => void }) {
  const closeDrawer = () => document.getElementById(SIDEBAR)?.togglePopover(false);
  return (
    <nav id={SIDEBAR} class="sidebar" popover="auto" aria-label={t("views")}>
      <button type="button" class="skip" onClick={onSkip}>
        {t("skipToContent")}
      </button>
      <div class="brand">
        <img src="icon.svg" alt="" width="28" height="28" />
        <b>etch</b>
        <small title={t("connectedMember")}>{session.value?.memberName}</small>
      </div>
      {VIEW_GROUPS.map(([title, views]) => (
        <div key={title} class="group">
          {title && <small>{t(title)}</small>}
          {views.filter(isAvailable).map((it) => (
            <a
              key={it}
              href={linkToView(it)}
              aria-current={it === view.value && "page"}
              onClick={closeDrawer}
            >
              <Icon of={VIEW_MARKS[it].icon} />
              {t(it)}
            </a>
          ))}
        </div>
      ))}
    </nav>
  );
}
