/** Who has made a change. */

import { t } from "../messages";
import { fromText, showShort } from "../model/bytes";
import type { Author } from "../server/changes";

/** The user, or else the certificate or the address; empty if nothing is known. */
export function authorText({ cause, user, certificate, address }: Author): string {
  if (cause === "expiry") return t("byExpiry");
  const name = showShort(fromText(user || certificate || address));
  return cause === "revert" ? t("byRevert", { name }) : name;
}

/** The author's name, with the address as its tooltip. */
export function AuthorName({ of }: { of: Author }) {
  return (
    <span class="author" title={of.address || undefined}>
      {authorText(of) || <span class="muted">–</span>}
    </span>
  );
}
