/** The tree or list of keys: one stop for Tab, with the arrow keys inside. */

import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { sizeText, t } from "../../messages";
import { showShort, slice } from "../../model/bytes";
import { parentOf, type Target } from "../../model/spans";
import type { Entry } from "../../server/browse";
import { explain } from "../../ui/status";
import { useVirtualRows } from "../../ui/virtual-list";
import type { Listing, Row } from "./listing";

export type Selection = ReadonlyMap<string, Target>;

const idOf = ({ key, isFolder }: Target): string => `${Number(isFolder)}${key}`;

export function KeyTree(props: {
  listing: Listing;
  shown: Target | null;
  selection: Selection;
  onSelect: (selection: Selection) => void;
  onShow: (target: Target) => void;
  onDelete: (target: Target) => void;
}) {
  const { listing, selection } = props;
  const all = useMemo(() => listing.rows(), [listing, listing.version.value]);
  const { scroller, rows } = useVirtualRows(all.length);
  const [cursor, setCursor] = useState(0);
  const anchor = useRef(0);
  const active = Math.min(cursor, all.length - 1);
  const visible = rows
    .getVirtualItems()
    .map(({ index, start }) => ({ index, start, row: all[index] as Row }));
  const visibleNow = useRef(visible);
  visibleNow.current = visible;

  useEffect(() => {
    for (const { row } of visible) {
      const { entry, list } = row;
      if (entry)
        listing.completeTotals(list, entry, () =>
          visibleNow.current.some((it) => it.row.entry === entry),
        );
      // Effects run late, so the page may have arrived since this row was the end of the list.
      else if (row.position === list.entries.length && !list.isPaused && !list.error)
        listing.loadMore(list);
    }
  });

  const moveTo = (index: number) => {
    const inside = Math.max(0, Math.min(index, all.length - 1));
    setCursor(inside);
    rows.scrollToIndex(inside);
  };
  const select = (index: number, isRange: boolean) => {
    const next = new Map(selection);
    const [from, to] = [isRange ? anchor.current : index, index].sort((a, b) => a - b);
    for (const { entry } of all.slice(from, (to ?? 0) + 1)) {
      if (entry && (isRange || !next.delete(idOf(entry)))) next.set(idOf(entry), entry);
    }
    anchor.current = index;
    props.onSelect(next);
  };
  const open = ({ entry, list }: Row) => {
    if (!entry) return listing.loadMore(list);
    const isShown = props.shown && idOf(props.shown) === idOf(entry);
    if (entry.isFolder) listing.setOpen(entry.key, !(isShown && listing.isOpen(entry.key)));
    props.onShow(entry);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const row = all[active];
    if (!row || event.altKey || event.ctrlKey || event.metaKey) return;
    const folder = row.entry?.isFolder ? row.entry.key : null;
    const isOpen = folder !== null && listing.isOpen(folder);
    const parent = () => all.findLastIndex((it, at) => at < active && it.depth < row.depth);
    const actions: Record<string, () => void> = {
      ArrowDown: () => moveTo(active + 1),
      ArrowUp: () => moveTo(active - 1),
      PageDown: () => moveTo(active + 15),
      PageUp: () => moveTo(active - 15),
      Home: () => moveTo(0),
      End: () => moveTo(all.length - 1),
      ArrowRight: () =>
        isOpen ? moveTo(active + 1) : folder !== null && listing.setOpen(folder, true),
      ArrowLeft: () =>
        isOpen ? listing.setOpen(folder, false) : row.depth > 0 && moveTo(parent()),
      Enter: () => open(row),
      " ": () => select(active, event.shiftKey),
      Delete: () => row.entry && props.onDelete(row.entry),
    };
    if (!actions[event.key]) return;
    event.preventDefault();
    actions[event.key]?.();
  };
  const onClick = (event: MouseEvent, index: number, row: Row) => {
    const part = (event.target as Element).className;
    setCursor(index);
    if (part === "box" || event.shiftKey || event.ctrlKey || event.metaKey)
      select(index, event.shiftKey);
    else if (part === "twist" && row.entry?.isFolder)
      listing.setOpen(row.entry.key, !listing.isOpen(row.entry.key));
    else open(row);
  };

  return (
    <div
      class="lines tree"
      ref={scroller}
      role="tree"
      aria-label={t("keys")}
      aria-multiselectable="true"
      aria-activedescendant={
        visible.some(({ index }) => index === active) ? `row-${active}` : undefined
      }
      tabIndex={0}
      onKeyDown={onKeyDown}
    >
      <div style={{ height: `${rows.getTotalSize()}px` }}>
        {visible.map(({ index, start, row }) => (
          // biome-ignore lint/a11y/useKeyWithClickEvents lint/a11y/useFocusableInteractive: the tree has the focus
          <div
            key={index}
            id={`row-${index}`}
            class={index === active ? "line active" : "line"}
            role="treeitem"
            aria-level={row.depth + 1}
            aria-posinset={row.position + 1}
            aria-setsize={row.list.next === null ? row.list.entries.length : -1}
            aria-checked={row.entry && selection.has(idOf(row.entry))}
            aria-current={Boolean(
              row.entry && props.shown && idOf(row.entry) === idOf(props.shown),
            )}
            aria-expanded={
              row.entry?.isFolder && !listing.query ? listing.isOpen(row.entry.key) : undefined
            }
            style={{ top: `${start}px`, "--depth": Math.min(row.depth, 12) }}
            onClick={(event) => onClick(event, index, row)}
          >
            {row.entry ? (
              <EntryLine entry={row.entry} row={row} isTree={!listing.query} />
            ) : (
              <EndLine row={row} listing={listing} />
            )}
          </div>
        ))}
      </div>
    </div>
  );
}

function EntryLine({ entry, row, isTree }: { entry: Entry; row: Row; isTree: boolean }) {
  const parent = parentOf({ key: row.list.prefix, isFolder: false });
  const name = showShort(isTree ? slice(entry.key, parent.length) : entry.key);
  const size = entry.isPartial ? (row.list.error ? "–" : t("counting")) : sizeText(entry.bytes);
  const count = entry.isFolder && isTree ? `${t("keyCount", { count: entry.keys })} · ` : "";
  return (
    <>
      <span class="box" />
      {isTree && <span class="twist" />}
      <span class="name" title={name}>
        {name || t("thisFolder")}
      </span>
      <span class="excerpt">{showShort(entry.excerpt)}</span>
      {(isTree || !entry.isFolder) && <small>{count + size}</small>}
    </>
  );
}

function EndLine({ row: { list }, listing }: { row: Row; listing: Listing }) {
  if (list.error)
    return (
      <span class="more" title={explain(list.error)}>
        {t("tryAgain")}
      </span>
    );
  if (list.isPaused && !list.reading)
    return <span class="more">{t("continueSearch", { count: list.searched })}</span>;
  return <span class="busy">{t(listing.query?.pattern ? "searching" : "loadingKeys")}</span>;
}
