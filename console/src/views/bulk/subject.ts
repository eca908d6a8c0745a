/** How a dialog names the keys that it applies to. */

import { t } from "../../messages";
import { show, showShort, slice } from "../../model/bytes";
import { isWholeFolder, renamed } from "../../model/places";
import { commonParent, parentOf, type Target } from "../../model/spans";
import { store } from "../../ui/route";

export interface Subject {
  targets: Target[];
  /** The caller's name for them, such as "the 6 keys found". */
  scope?: string;
}

/** Returns the text that follows the title of a dialog. */
export function subjectText({ targets, scope }: Subject): string {
  const [first, second] = targets;
  if (scope) return scope;
  if (!first || second) {
    const [count, folder] = [targets.length, showShort(commonParent(targets))];
    return t(folder ? "subjectItemsIn" : "subjectItems", { count, folder });
  }
  if (!first.isFolder) return showShort(first.key);
  if (first.key === "" || first.key === store.value.root)
    return t("subjectStore", { store: store.value.name });
  const prefix = showShort(first.key);
  return isWholeFolder(first) ? prefix : t("subjectPrefix", { prefix });
}

/** Returns the last part of a folder's name, or nothing if the targets are not one folder. */
export function folderName(targets: Target[]): string {
  const folder = renamed(targets);
  return folder?.isFolder ? show(slice(folder.key, parentOf(folder).length, -1)).trim() : "";
}
