/** The right side for a folder or a search: its actions and its table. */

import {
  ChartPie,
  ChevronDown,
  Eye,
  FolderOpen,
  Funnel,
  History,
  Plus,
  SearchX,
  Terminal,
  Undo2,
  Upload,
} from "lucide";
import { useEffect } from "preact/hooks";
import { sizeText, t } from "../../messages";
import { type Bytes, NO_BYTES, showShort } from "../../model/bytes";
import { below, parentOf } from "../../model/spans";
import { children, summary } from "../../server/browse";
import { isGoEtcd, mayWrite, rightsIn } from "../../server/session";
import { Button, copy } from "../../ui/button";
import { Check, Countdown } from "../../ui/controls";
import { useLoad } from "../../ui/hooks";
import { Command, Empty } from "../../ui/layout";
import { Menu, type MenuItem } from "../../ui/menu";
import { go, linkTo, linkWith, parameter, store } from "../../ui/route";
import { Problem } from "../../ui/status";
import { bulkItems, openBulk } from "../bulk/requests";
import { UnreadV2 } from "../unread-v2";
import { fitsCommand, getCommand, putCommand } from "./commands";
import { useFollowed } from "./following";
import { Head, KubernetesSwitch } from "./head";
import { KeyTable } from "./key-table";
import { linkOf, linkToTable } from "./links";
import type { RowsProps } from "./rows";
import { useEnd } from "./time-left";

type Props = Required<RowsProps> & { folder: Bytes };

export function FolderDetail(props: Props) {
  const { folder, listing, ticks } = props;
  void listing.version.value;
  const { entries, next, error, wanted } = listing.top;
  const isSearch = Boolean(listing.query?.pattern);
  useEffect(() => {
    if (wanted === 0) listing.loadMore(listing.top);
  }, [listing]);
  return (
    <>
      {isSearch ? <SearchHead {...props} /> : <FolderHead {...props} />}
      <KubernetesSwitch span={below(folder)} />
      <Problem error={error} />
      {entries.length > 0 || next !== null ? (
        <KeyTable
          listing={listing}
          ticks={ticks}
          base={isSearch ? NO_BYTES : parentOf({ key: folder, isFolder: false })}
          linkOf={linkOf}
        />
      ) : isSearch ? (
        <Empty icon={SearchX} title={t("nothingFound")}>
          <p>{t("nothingFoundHint")}</p>
        </Empty>
      ) : (
        <NoKeys folder={folder} />
      )}
    </>
  );
}

function mayCreate(): boolean {
  const { writes, writable } = rightsIn(store.value.name);
  return writes && writable.length > 0;
}

function FolderHead({ folder, listing, ticks }: Props) {
  const { name, root } = store.value;
  const target = { key: folder, isFolder: true };
  // The sum of a large folder takes long, and must not keep its first rows waiting.
  void listing.version.value;
  const isListed = listing.top.next !== NO_BYTES;
  const prefix = folder;
  const items: (MenuItem | false)[] = [
    mayCreate() && {
      label: t("import"),
      icon: Upload,
      onSelect: () => openBulk({ kind: "import", prefix }),
    },
    // While something is ticked, the only actions on keys are those for the selection.
    ...(ticks.selection.size > 0 ? [] : bulkItems([target])),
    { label: t("folderChanges"), icon: History, onSelect: () => go(linkTo("changes", { prefix })) },
    { label: t("watch"), icon: Eye, onSelect: () => go(linkTo("watch", { prefix })) },
    name === "v3" &&
      !isGoEtcd() && {
        label: t("usedSpace"),
        icon: ChartPie,
        onSelect: () => openBulk({ kind: "space", prefix }),
      },
    fitsCommand(folder) && {
      label: t("copyGetCommand"),
      icon: Terminal,
      onSelect: () => copy(getCommand(name, target)),
    },
    Boolean(parameter("folder")) && {
      label: t("listOnlyThis"),
      icon: Funnel,
      onSelect: () => go(linkWith({ prefix, folder: "" })),
    },
    !isGoEtcd() &&
      mayWrite(name, below(folder)) && {
        label: t("revertFolder"),
        icon: Undo2,
        isDangerous: true,
        onSelect: () => openBulk({ kind: "revert", target }),
      },
  ];
  return (
    <>
      <Head
        folder={folder === root ? null : parentOf(target)}
        title={<h2 class={folder ? "key" : undefined}>{showShort(folder) || t("allKeys")}</h2>}
      >
        {mayCreate() && (
          <Button
            label={t("newKey")}
            icon={Plus}
            kind="primary"
            onClick={() => go(linkWith({ new: "1" }))}
          />
        )}
        <Menu label={t("moreActions")} items={items.filter((item) => item !== false)} />
      </Head>
      <div class="row apart">
        <p class="muted">
          {isListed && <Totals folder={folder} />}
          {name === "v2" && <DirectoryExpiry folder={folder} />}
        </p>
        <Check
          label={t("flatList")}
          checked={Boolean(listing.query)}
          onChange={(isFlat) => go(linkWith({ flat: isFlat ? "1" : "" }))}
        />
      </div>
    </>
  );
}

function DirectoryExpiry({ folder }: { folder: Bytes }) {
  const endsAt = useEnd({ key: folder, isFolder: true, lease: "", ttl: 0, revision: 0 });
  if (!endsAt) return null;
  return (
    <>
      {` · ${t("expiresIn")} `}
      <Countdown endsAt={endsAt} />
    </>
  );
}

function Totals({ folder }: { folder: Bytes }) {
  const { value, error } = useFollowed({ key: folder, isFolder: true }, () =>
    summary(store.value.name, folder),
  );
  if (!value) return <>{error ? "–" : t("counting")}</>;
  if (value.bytes < 0) return <>{t("keyCount", { count: value.keys })}</>;
  return <>{`${t("keyCount", { count: value.keys })} · ${sizeText(value.bytes)}`}</>;
}

/** Its actions apply to the keys found, and never to their folder. */
function SearchHead({ folder, listing, ticks }: Props) {
  void listing.version.value;
  const { entries, next, searched, isLoading } = listing.top;
  const scope = t(next === null ? "scopeFound" : "scopeFoundSoFar", { count: entries.length });
  const isEverywhere = folder === store.value.root;
  return (
    <>
      <Head folder={folder} title={<h2>{t("searchResults")}</h2>}>
        {entries.length > 0 && !isLoading && ticks.selection.size === 0 && (
          <Menu
            label={t("actOnFound", { count: entries.length })}
            icon={ChevronDown}
            items={bulkItems(entries, scope)}
          />
        )}
      </Head>
      <div class="row apart">
        <p class="muted" role="status">
          {next !== NO_BYTES && t("searchResult", { found: entries.length, count: searched })}
        </p>
        {!isEverywhere && (
          <a href={linkToTable({ folder: "", prefix: "" })}>{t("searchEverywhere")}</a>
        )}
      </div>
    </>
  );
}

function NoKeys({ folder }: { folder: Bytes }) {
  const { name, root } = store.value;
  const other = name === "v3" ? "v2" : "v3";
  const { isAuthOn, isRoot } = rightsIn(name);
  const isEmptyStore = folder === root && (isRoot || !isAuthOn);
  const isInOther = useLoad(async () => {
    if (!rightsIn(other).isAdmitted) return false;
    const prefix = folder === root ? ((other === "v2" ? "/" : "") as Bytes) : folder;
    const { entries } = await children(other, prefix, NO_BYTES, { limit: 2 });
    return entries.some((entry) => !entry.isFolder || entry.key !== prefix);
  }, [folder]).value;
  const isDirectory = useLoad(
    async () => name === "v2" && folder !== root && (await store.value.get(folder))?.isFolder,
    [folder],
  ).value;
  const title = isEmptyStore ? "storeIsEmpty" : isDirectory ? "emptyDirectory" : "noKeys";
  const otherLink = linkTo("keys", {
    store: other === "v2" ? "v2" : "",
    folder: folder === root ? "" : folder,
  });
  return (
    <Empty icon={FolderOpen} title={t(title, { store: name })}>
      {isInOther && (
        <p>
          {t("keysInOtherStore", { store: other })}{" "}
          <a href={otherLink}>{t("showOtherStore", { store: other })}</a>
        </p>
      )}
      <UnreadV2 prefix={folder} />
      {mayCreate() && (
        <>
          <p>{t("howToAddKeys")}</p>
          <Command text={putCommand(name, `${folder || "/"}greeting` as Bytes, "hello" as Bytes)} />
          <Button
            label={t("import")}
            icon={Upload}
            onClick={() => openBulk({ kind: "import", prefix: folder })}
          />
        </>
      )}
      <a href={linkTo("changes", { prefix: folder })}>{t("findDeletedKeys")}</a>
    </Empty>
  );
}
