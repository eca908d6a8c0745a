/** Says that a view of v3 leaves out v2 keys, so that nobody takes its result for all there is. */

import { type MessageName, t } from "../messages";
import type { Bytes } from "../model/bytes";
import { v2KeysUnder } from "../server/v2-keys";
import { useLoad } from "../ui/hooks";
import { Notice } from "../ui/layout";
import { linkTo, store } from "../ui/route";

interface Props {
  prefix: Bytes;
  /** The message for readable v2 keys that the view leaves out. Omit it if the view shows them. */
  reason?: MessageName;
}

/** Shows nothing if v2 is known to have no keys under `prefix`, or is the current store. */
export function UnreadV2({ prefix, reason }: Props) {
  const isV3 = store.value.name === "v3";
  const { value } = useLoad(async () => (isV3 ? v2KeysUnder(prefix) : "none"), [prefix, isV3]);
  if (value === "unsupported") return <Notice>{t("v2UnreadInEtcdctl")}</Notice>;
  if (value === "off") return <Notice>{t("v2UnreadOff")}</Notice>;

  const link = linkTo("keys", { store: "v2", folder: folderOf(prefix) });
  if (value === "refused") return <Notice>{t("v2UnreadRefused")}</Notice>;
  if (value !== "some" || !reason) return null;
  return (
    <Notice>
      <span>{t(reason)}</span>
      <a href={link}>{t("showV2Keys")}</a>
    </Notice>
  );
}

/** The root has no name in a link. */
const folderOf = (prefix: Bytes): string =>
  prefix.slice(0, prefix.lastIndexOf("/") + 1).replace(/^\/$/, "");
