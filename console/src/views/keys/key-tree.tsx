/** The tree of keys, or the list of those found: one stop for Tab, with the arrow keys inside. */

import { ChevronRight } from "lucide";
import { useEffect, useMemo, useRef } from "preact/hooks";
import { language, t } from "../../messages";
import { showShort, slice } from "../../model/bytes";
import { parentOf, type Target } from "../../model/spans";
import type { Entry } from "../../server/browse";
import { Icon } from "../../ui/icon";
import { store } from "../../ui/route";
import type { Listing, Row } from "./listing";
import { EditMark, EndOfList, Kind } from "./row-parts";
import { ROW_PIXELS, type RowsProps, rowId, useRows } from "./rows";
import { idOf } from "./selection";

export function KeyTree(
  props: RowsProps & { shown: Target | null; onShow: (target: Target) => void },
) {
  const { listing, ticks } = props;
  const all = useMemo(() => listing.rows(), [listing, listing.version.value]);
  const { scroller, visible, active, pointAt, moveTo, tick, onKeyDown } = useRows(props, all);
  const shownId = props.shown ? idOf(props.shown) : "";

  // What was opened by a link or in the table comes into view, once.
  const revealed = useRef("");
  useEffect(() => {
    if (revealed.current === shownId) return;
    const index = all.findIndex((row) => rowId(row) === shownId);
    if (index < 0) return;
    revealed.current = shownId;
    moveTo(index);
  }, [all, shownId]);

  const open = ({ entry, list }: Row) => {
    if (!entry) return listing.loadMore(list);
    const closes = shownId === idOf(entry) && listing.isOpen(entry.key);
    if (entry.isFolder) listing.setOpen(entry.key, !closes);
    revealed.current = idOf(entry);
    props.onShow(entry);
  };
  const keysFor = (row: Row) => {
    const folder = row.entry?.isFolder ? row.entry.key : null;
    const isOpen = folder !== null && listing.isOpen(folder);
    const parent = () => all.findLastIndex((it, at) => at < active && it.depth < row.depth);
    return {
      ArrowRight: () =>
        isOpen ? moveTo(active + 1) : folder !== null && listing.setOpen(folder, true),
      ArrowLeft: () =>
        isOpen ? listing.setOpen(folder, false) : row.depth > 0 && moveTo(parent()),
      Enter: () => open(row),
    };
  };
  const onClick = (event: MouseEvent, index: number, row: Row) => {
    const isOn = (part: string) => (event.target as Element).closest(part);
    pointAt(index);
    if (isOn(".box") || event.shiftKey || event.ctrlKey || event.metaKey)
      tick(index, event.shiftKey);
    else if (isOn(".twist") && row.entry?.isFolder)
      listing.setOpen(row.entry.key, !listing.isOpen(row.entry.key));
    else open(row);
  };

  return (
    <div
      class={ticks?.selection.size ? "lines tree has-ticks" : "lines tree"}
      ref={scroller}
      role="tree"
      aria-label={t("keys")}
      aria-multiselectable={Boolean(ticks)}
      aria-activedescendant={
        visible.some(({ index }) => index === active) ? `row-${active}` : undefined
      }
      tabIndex={0}
      onKeyDown={(event) => all[active] && onKeyDown(event, keysFor(all[active]))}
      onPointerMove={listing.holdStill}
    >
      <div style={{ height: `${all.length * ROW_PIXELS}px` }}>
        {visible.map(({ index, start, row }) => (
          // biome-ignore lint/a11y/useKeyWithClickEvents lint/a11y/useFocusableInteractive: the tree has the focus
          <div
            key={rowId(row)}
            id={`row-${index}`}
            class={index === active ? "line active" : "line"}
            role="treeitem"
            aria-level={row.depth + 1}
            aria-posinset={row.position + 1}
            aria-setsize={row.list.next === null ? row.list.entries.length : -1}
            aria-checked={row.entry && ticks?.selection.has(idOf(row.entry))}
            aria-current={rowId(row) === shownId}
            aria-expanded={row.entry?.isFolder ? listing.isOpen(row.entry.key) : undefined}
            style={{ top: `${start}px`, "--depth": Math.min(row.depth, 12) }}
            onClick={(event) => onClick(event, index, row)}
          >
            {row.entry ? (
              <EntryLine entry={row.entry} row={row} listing={listing} />
            ) : (
              <EndOfList list={row.list} listing={listing} />
            )}
            {row.entry && ticks && <span class="box" />}
          </div>
        ))}
      </div>
    </div>
  );
}

function EntryLine({ entry, row, listing }: { entry: Entry; row: Row; listing: Listing }) {
  const parent = parentOf({ key: row.list.prefix, isFolder: false });
  const name = showShort(slice(entry.key, parent.length));
  const isMore = entry.isPartial && store.value.name === "v2";
  return (
    <>
      {!listing.query && <span class="twist">{entry.isFolder && <Icon of={ChevronRight} />}</span>}
      <Kind isFolder={entry.isFolder} isOpen={listing.isOpen(entry.key)} />
      <span class="name" title={name}>
        {name || t("thisFolder")}
      </span>
      <EditMark of={entry} />
      <small title={entry.isFolder ? t("keyCount", { count: entry.keys }) : undefined}>
        {entry.isFolder && entry.keys.toLocaleString(language.value) + (isMore ? "+" : "")}
      </small>
    </>
  );
}
