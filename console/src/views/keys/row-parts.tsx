/** Small parts of the rows of the tree and the table. */

import { Folder, FolderOpen, KeyRound } from "lucide";
import { t } from "../../messages";
import type { Target } from "../../model/spans";
import { Icon } from "../../ui/icon";
import { store } from "../../ui/route";
import { explain } from "../../ui/status";
import { editedKeys } from "./drafts";
import type { List, Listing } from "./listing";

/** The icon of a key or folder. */
export function Kind({ isFolder, isOpen }: { isFolder: boolean; isOpen?: boolean }) {
  return (
    <span class={isFolder ? "kind folder" : "kind"}>
      <Icon of={isFolder ? (isOpen ? FolderOpen : Folder) : KeyRound} />
    </span>
  );
}

/** A dot, if the key or one in the folder has an unsaved edit. */
export function EditMark({ of: { key, isFolder } }: { of: Target }) {
  if (!editedKeys(store.value).some((it) => (isFolder ? it.startsWith(key) : it === key)))
    return null;
  return (
    <span class="edit-mark" role="img" aria-label={t("unsavedEdit")} title={t("unsavedEdit")} />
  );
}

/** Stands for the entries that are not loaded yet. */
export function EndOfList({ list, listing }: { list: List; listing: Listing }) {
  void listing.version.value;
  const isSearch = Boolean(listing.query?.pattern);
  if (list.error)
    return (
      <span class="more" title={explain(list.error)}>
        {t("tryAgain")}
      </span>
    );
  if (isSearch && list.wanted > 0 && !list.isLoading)
    return <span class="more">{t("continueSearch", { count: list.searched })}</span>;
  return <span class="busy">{t(isSearch ? "searching" : "loadingKeys")}</span>;
}
