/** The records of one service, in a table of which only the visible rows are in the document. */

import { useRef } from "preact/hooks";
import { t } from "../../messages";
import { showShort } from "../../model/bytes";
import { Refusal } from "../../model/refusal";
import type { Entry } from "../../model/services";
import { leaseEnd } from "../../server/leases";
import { Countdown } from "../../ui/controls";
import { useRead } from "../../ui/hooks";
import { Tag } from "../../ui/layout";
import { linkTo } from "../../ui/route";
import { explain } from "../../ui/status";
import { clockText } from "../../ui/time";
import { useVirtualRows } from "../../ui/virtual-list";
import { LeaseLink } from "../leases";

const COLUMNS = [
  "instanceId",
  "instanceState",
  "address",
  "priority",
  "weight",
  "lease",
  "expiresIn",
  "tags",
] as const;
/** A renewal wakes no watcher, so each lease in sight is asked for again after this time. */
const LEASE_REFRESH_MS = 2000;
/** How soon a lease that has come into sight is asked for. */
const LEASE_CHECK_MS = 250;

export function Instances({ entries }: { entries: Entry[] }) {
  const { scroller, rows } = useVirtualRows(entries.length);
  const visible = rows.getVirtualItems();
  const ends = useLeaseEnds(visible.map(({ index }) => entries[index]?.lease ?? ""));
  const padding = {
    paddingTop: `${visible[0]?.start ?? 0}px`,
    paddingBottom: `${rows.getTotalSize() - (visible.at(-1)?.end ?? 0)}px`,
  };
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
    <div class="lines instances" ref={scroller} tabIndex={0}>
      <div style={padding}>
        <table aria-label={t("instances")} aria-rowcount={entries.length + 1}>
          <thead>
            <tr aria-rowindex={1}>
              {COLUMNS.map((column) => (
                <th key={column}>{t(column)}</th>
              ))}
            </tr>
          </thead>
          <tbody>
            {visible.map(({ index }) => {
              const entry = entries[index] as Entry;
              return (
                <tr key={entry.key + entry.id} aria-rowindex={index + 2}>
                  <Cells entry={entry} endsAt={(entry.v2 ?? ends?.get(entry.lease))?.endsAt} />
                </tr>
              );
            })}
          </tbody>
        </table>
      </div>
    </div>
  );
}

function Cells({ entry, endsAt }: { entry: Entry; endsAt?: number }) {
  const { key, id, lease, record, status, v2 } = entry;
  const link = (
    <th scope="row">
      <a class="name" href={linkTo("keys", { store: v2 ? "v2" : "", key })} title={showShort(key)}>
        {id ? showShort(id) : t("withoutId")}
      </a>
    </th>
  );
  if (record instanceof Refusal || !record.endpoint)
    return (
      <>
        {link}
        <td colSpan={COLUMNS.length - 1}>
          {record instanceof Refusal ? (
            <span class="tag deleted">{t("brokenRecord", { reason: explain(record) })}</span>
          ) : (
            <small>{t("textRecord")}</small>
          )}
        </td>
      </>
    );
  if (status)
    return (
      <>
        {link}
        <td>
          <Tag tone={status.state === "failing" ? "bad" : "warn"}>{t(`${status.state}State`)}</Tag>
        </td>
        <td class="name">{record.endpoint}</td>
        <td colSpan={COLUMNS.length - 3}>
          {t(`${status.state}Since`, { time: clockText(new Date(status.sinceMs).getTime() || 0) })}
          {status.reason && `: ${status.reason}`}
        </td>
      </>
    );
  return (
    <>
      {link}
      <td>
        <Tag tone="good">{t("passingState")}</Tag>
      </td>
      <td class="name">{record.endpoint}</td>
      <td>{record.priority}</td>
      <td>{record.weight}</td>
      <td>
        {lease ? (
          <LeaseLink id={lease} />
        ) : (
          <small>{v2 ? t("inStore", { store: "v2" }) : t("withoutLease")}</small>
        )}
      </td>
      <td>{endsAt !== undefined && <Countdown endsAt={endsAt} />}</td>
      <td>
        {record.tags.map((tag, at) => (
          <span key={at} class="tag">
            {tag}
          </span>
        ))}
      </td>
    </>
  );
}

/** Asks when these leases end, in one batch at a time, however fast the user scrolls. */
function useLeaseEnds(ids: string[]) {
  const wanted = useRef(ids);
  wanted.current = ids;
  const known = useRef(new Map<string, { askedAt: number; endsAt?: number }>());
  const refresh = async () => {
    const askedAt = performance.now();
    const ask = async (id: string) => {
      const old = known.current.get(id);
      if (old && askedAt - old.askedAt < LEASE_REFRESH_MS) return [id, old] as const;
      // The frame of the page says why the member does not answer.
      return [id, { askedAt, endsAt: await leaseEnd(id).catch(() => undefined) }] as const;
    };
    known.current = new Map(
      await Promise.all([...new Set(wanted.current)].filter(Boolean).map(ask)),
    );
    return known.current;
  };
  return useRead(refresh, [], { everyMs: LEASE_CHECK_MS }).value;
}
