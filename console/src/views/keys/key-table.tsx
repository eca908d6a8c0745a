/** The children of a folder, or the keys found, with their details: to sort and to select. */

import { ArrowDown, ArrowUp } from "lucide";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { sizeText, t } from "../../messages";
import { type Bytes, showShort, slice } from "../../model/bytes";
import type { Target } from "../../model/spans";
import type { Entry } from "../../server/browse";
import { AuthorName, authorText } from "../../ui/author";
import { Icon } from "../../ui/icon";
import { Notice } from "../../ui/layout";
import { go } from "../../ui/route";
import { Time } from "../../ui/time";
import { Excerpt } from "./excerpt";
import type { Row } from "./listing";
import { Matches, matcherOf } from "./matches";
import { EditMark, EndOfList, Kind } from "./row-parts";
import { ROW_PIXELS, type RowsProps, rowId, useRows } from "./rows";
import { idOf, NOTHING, withTargets } from "./selection";
import { TimeLeft } from "./time-left";

/** The columns, each with what it sorts by. */
const COLUMNS = {
  name: (entry: Entry) => entry.key,
  value: (entry: Entry) => entry.excerpt,
  size: (entry: Entry) => entry.bytes,
  ttlColumn: (entry: Entry) =>
    entry.ttl > 0 ? entry.endsAt : entry.lease ? Number.MAX_VALUE : Number.POSITIVE_INFINITY,
  changedColumn: (entry: Entry) => entry.revision,
  authorColumn: (entry: Entry) => authorText(entry.author),
};
type Column = keyof typeof COLUMNS;
const NAMES = Object.keys(COLUMNS) as Column[];

export function KeyTable(
  props: Required<RowsProps> & {
    /** The part of the keys that the names leave out. */
    base: Bytes;
    linkOf: (target: Target) => string;
  },
) {
  const { listing, ticks, linkOf } = props;
  const [order, setOrder] = useState({ column: "name" as Column, sign: 1 });
  const isSorted = order.column !== "name" || order.sign < 0;
  const all = useMemo(() => {
    const rows = listing.rows();
    return isSorted ? sorted(rows, order.column, order.sign) : rows;
  }, [listing, listing.version.value, order]);
  const { scroller, visible, active, pointAt, tick, onKeyDown } = useRows(props, all, !isSorted);
  const matcher = useMemo(() => matcherOf(listing.query), [listing]);
  const { entries, next, isLoading, error } = listing.top;

  const visibleNow = useRef(visible);
  visibleNow.current = visible;
  useEffect(() => {
    for (const { entry, list } of visible.map((it) => it.row)) {
      const isShown = () =>
        scroller.current !== null && visibleNow.current.some((it) => it.row.entry === entry);
      if (entry) listing.completeTotals(list, entry, isShown);
    }
  });

  const sortBy = (column: Column) => {
    const first = column === "size" || column === "changedColumn" ? -1 : 1;
    setOrder({ column, sign: column === order.column ? -order.sign : first });
    scroller.current?.scrollTo({ top: 0 });
    void listing.fill();
  };
  const isAllTicked = entries.length > 0 && entries.every((it) => ticks.selection.has(idOf(it)));
  const tickAll = async () => {
    if (isAllTicked) return ticks.onSelect(NOTHING);
    if (!listing.query?.pattern && next !== null) await listing.fill();
    if (scroller.current) ticks.onSelect(withTargets(NOTHING, listing.top.entries, true));
  };
  const open = ({ entry, list }: Row) => (entry ? go(linkOf(entry)) : listing.loadMore(list));
  const onClick = (event: MouseEvent, index: number, row: Row) => {
    const isOn = (part: string) => (event.target as Element).closest(part);
    pointAt(index);
    if (isOn("a")) return;
    if (isOn(".tick") || event.shiftKey || event.ctrlKey || event.metaKey)
      tick(index, event.shiftKey);
    else open(row);
  };
  const gap = (rows: number) =>
    rows > 0 && <tbody aria-hidden="true" style={{ height: `${rows * ROW_PIXELS}px` }} />;

  return (
    <>
      {isSorted && next !== null && !isLoading && (
        <Notice role="status">{t("sortedInPart", { count: entries.length })}</Notice>
      )}
      <div class={listing.query ? "lines key-table has-paths" : "lines key-table"} ref={scroller}>
        <table
          // biome-ignore lint/a11y/noNoninteractiveElementToInteractiveRole: a grid is a table with a cursor
          role="grid"
          aria-label={t(listing.query?.pattern ? "searchResults" : "folderContent")}
          aria-rowcount={next === null ? all.length + 1 : -1}
          aria-multiselectable="true"
          aria-activedescendant={
            visible.some(({ index }) => index === active) ? `entry-${active}` : undefined
          }
          tabIndex={0}
          onKeyDown={(event) => onKeyDown(event, { Enter: () => all[active] && open(all[active]) })}
          onPointerMove={listing.holdStill}
        >
          <thead>
            <tr aria-rowindex={1}>
              <td class="tick">
                <input
                  type="checkbox"
                  aria-label={t("selectAllKeys")}
                  checked={isAllTicked}
                  onChange={tickAll}
                />
              </td>
              {NAMES.map((column) => {
                const sign = column === order.column ? order.sign : 0;
                return (
                  <th
                    key={column}
                    class={`of-${column}`}
                    aria-sort={sign ? (sign > 0 ? "ascending" : "descending") : undefined}
                  >
                    <button type="button" onClick={() => sortBy(column)}>
                      {t(column)}
                      {sign !== 0 && <Icon of={sign > 0 ? ArrowUp : ArrowDown} />}
                    </button>
                  </th>
                );
              })}
            </tr>
          </thead>
          {gap(visible[0]?.index ?? 0)}
          <tbody>
            {visible.map(({ index, row }) => (
              <tr
                key={rowId(row)}
                id={`entry-${index}`}
                class={index === active ? "active" : undefined}
                aria-rowindex={index + 2}
                aria-selected={ticks.selection.has(rowId(row))}
                onClick={(event) => onClick(event, index, row)}
              >
                {row.entry ? (
                  <Cells
                    // A copy, because adding up a folder changes its entry in place.
                    entry={{ ...row.entry }}
                    name={slice(row.entry.key, props.base.length)}
                    link={linkOf(row.entry)}
                    isTicked={ticks.selection.has(rowId(row))}
                    matcher={matcher}
                    marksValue={Boolean(listing.query?.pattern && listing.query.searches_values)}
                    hasFailed={Boolean(error)}
                  />
                ) : (
                  <td class="end">
                    {isSorted && !isLoading && !listing.query?.pattern ? (
                      <span class="more">{t("loadMoreKeys")}</span>
                    ) : (
                      <EndOfList list={row.list} listing={listing} />
                    )}
                  </td>
                )}
              </tr>
            ))}
          </tbody>
          {gap(all.length - 1 - (visible.at(-1)?.index ?? -1))}
        </table>
      </div>
    </>
  );
}

function Cells(props: {
  entry: Entry;
  name: Bytes;
  link: string;
  isTicked: boolean;
  matcher: RegExp | null;
  marksValue: boolean;
  hasFailed: boolean;
}) {
  const { entry, name, matcher } = props;
  const isCounting = entry.isPartial && entry.bytes === 0;
  return (
    <>
      <td class="tick">
        <input
          type="checkbox"
          tabIndex={-1}
          aria-label={t("selectKey", { key: showShort(name) })}
          checked={props.isTicked}
        />
      </td>
      <td class="of-name">
        <Kind isFolder={entry.isFolder} />
        <a class="name" href={props.link} tabIndex={-1} title={showShort(entry.key)}>
          <bdo dir="ltr">{name ? <Matches bytes={name} matcher={matcher} /> : t("thisFolder")}</bdo>
        </a>
        <EditMark of={entry} />
      </td>
      <td class="of-value">
        {entry.isFolder ? (
          <small>{t("keyCount", { count: entry.keys })}</small>
        ) : (
          <Excerpt entry={entry} isMatch={props.marksValue} matcher={matcher} />
        )}
      </td>
      <td class="of-size">
        {isCounting ? (props.hasFailed ? "–" : t("counting")) : sizeText(entry.bytes)}
      </td>
      <td class="of-ttlColumn">
        <TimeLeft item={entry} />
      </td>
      <td class="of-changedColumn">{!entry.isFolder && <Time ms={entry.author.unixMs} />}</td>
      <td class="of-authorColumn">{!entry.isFolder && <AuthorName of={entry.author} />}</td>
    </>
  );
}

/** Sorts the entries; the row that stands for further ones stays last. */
function sorted(rows: Row[], column: Column, sign: number): Row[] {
  const keyed = rows.flatMap((row) => (row.entry ? [{ row, by: COLUMNS[column](row.entry) }] : []));
  keyed.sort((a, b) => (a.by === b.by ? 0 : a.by < b.by ? -sign : sign));
  return [...keyed.map(({ row }) => row), ...rows.filter((row) => !row.entry)];
}
