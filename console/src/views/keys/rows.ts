/** What the tree and the table share: a cursor and a view that stay with their keys, and ticking. */

import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Target } from "../../model/spans";
import { useVirtualRows } from "../../ui/virtual-list";
import type { Listing, Row } from "./listing";
import { idOf, type Selection, withTargets } from "./selection";

/** The height of a row in `useVirtualRows`. */
export const ROW_PIXELS = 32;
const PAGE_ROWS = 15;

export interface RowsProps {
  listing: Listing;
  /** Without this, nothing can be ticked or deleted. */
  ticks?: {
    selection: Selection;
    onSelect: (selection: Selection) => void;
    onDelete: (target: Target) => void;
  };
}

export const rowId = ({ entry, list }: Row): string => (entry ? idOf(entry) : `end ${list.prefix}`);

/** Shows the visible ones of `all`, and loads more when the end of a list is among them. */
export function useRows({ listing, ticks }: RowsProps, all: Row[], loadsMore = true) {
  const { scroller, rows } = useVirtualRows(all.length);
  const [cursor, setCursor] = useState({ id: "", index: 0 });
  const anchor = useRef("");
  const indexOf = (id: string) => all.findIndex((row) => rowId(row) === id);
  const found = cursor.id ? indexOf(cursor.id) : -1;
  const active = found < 0 ? Math.min(cursor.index, all.length - 1) : found;
  const visible = rows
    .getVirtualItems()
    .map(({ index, start }) => ({ index, start, row: all[index] as Row }));

  // Rows that come or go above the first visible one do not move it.
  const before = useRef(all);
  useLayoutEffect(() => {
    const box = scroller.current;
    const first = Math.floor((box?.scrollTop ?? 0) / ROW_PIXELS);
    const row = before.current[first];
    const now = row?.entry && first > 0 ? indexOf(rowId(row)) : -1;
    if (box && now >= 0 && now !== first) box.scrollTop += (now - first) * ROW_PIXELS;
    before.current = all;
  }, [all]);
  useEffect(() => {
    for (const { entry, list, position } of loadsMore ? visible.map((it) => it.row) : []) {
      // Effects run late, so the page may have arrived since this row was the end of the list.
      const isEnd = !entry && position === list.entries.length && list.next !== null;
      const waits = list.isPaused || list.error || (listing.query?.pattern && list.wanted > 0);
      if (isEnd && !waits) listing.loadMore(list);
    }
  });

  const pointAt = (index: number) => {
    const row = all[index];
    setCursor({ id: row?.entry ? rowId(row) : "", index });
  };
  const moveTo = (index: number) => {
    const inside = Math.max(0, Math.min(index, all.length - 1));
    pointAt(inside);
    rows.scrollToIndex(inside);
  };
  const tick = (index: number, isRange: boolean) => {
    const entry = all[index]?.entry;
    if (!ticks || !entry) return;
    const other = isRange && indexOf(anchor.current) >= 0 ? indexOf(anchor.current) : index;
    const range = all.slice(Math.min(index, other), Math.max(index, other) + 1);
    const targets = range.flatMap((row) => row.entry ?? []);
    anchor.current = idOf(entry);
    ticks.onSelect(
      withTargets(ticks.selection, targets, isRange || !ticks.selection.has(idOf(entry))),
    );
  };
  /** Handles the keys of any list, and those in `more`. */
  const onKeyDown = (event: KeyboardEvent, more: Record<string, () => unknown>) => {
    const entry = all[active]?.entry;
    const action = {
      ArrowDown: () => moveTo(active + 1),
      ArrowUp: () => moveTo(active - 1),
      PageDown: () => moveTo(active + PAGE_ROWS),
      PageUp: () => moveTo(active - PAGE_ROWS),
      Home: () => moveTo(0),
      End: () => moveTo(all.length - 1),
      " ": () => tick(active, event.shiftKey),
      Delete: () => entry && ticks?.onDelete(entry),
      ...more,
    }[event.key];
    const isOwn = event.target === event.currentTarget;
    if (!action || !isOwn || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    action();
  };
  return { scroller, visible, active, pointAt, moveTo, tick, onKeyDown };
}
