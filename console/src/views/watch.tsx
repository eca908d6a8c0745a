/** The view Watch: the changes below a prefix, as they happen. */

import { Activity, Eraser, Pause, Play } from "lucide";
import { useLayoutEffect, useState } from "preact/hooks";
import { t } from "../messages";
import { type Bytes, NO_BYTES, slice } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { follow, type News } from "../server/live";
import { Button } from "../ui/button";
import { ParameterField } from "../ui/controls";
import { noticed } from "../ui/hooks";
import { Empty } from "../ui/layout";
import { parameter, store } from "../ui/route";
import { Busy, Problem } from "../ui/status";
import { ChangeList, type ListedChange } from "./change-list";
import { UnreadV2 } from "./unread-v2";

const EVENTS_MAX = 1000;
/** Of each value, only the beginning is kept. */
const VALUE_MAX_BYTES = 200;

interface Log {
  /** Newest first. */
  events: ListedChange[];
  /** Number of all events so far, kept or not. */
  count: number;
  isConnected: boolean;
  hasGap?: boolean;
  error?: unknown;
}

export function Watch() {
  const prefix = parameter("prefix") || store.value.root;
  const [log, setLog] = useWatch(prefix, parameter("filter"));
  const [frozen, setFrozen] = useState<Log | null>(null);
  const clear = () => {
    setLog({ ...log, events: [], hasGap: false });
    setFrozen(frozen && { ...log, events: [] });
  };
  const { events } = frozen ?? log;
  return (
    <div class="page fills">
      <div class="row bottom">
        <ParameterField label={t("prefix")} name="prefix" />
        <ParameterField label={t("filter")} name="filter" />
        <Button
          label={t(frozen ? "resume" : "pause")}
          icon={frozen ? Play : Pause}
          kind="primary"
          onClick={() => setFrozen(frozen ? null : log)}
        />
        <Button label={t("clear")} icon={Eraser} kind="quiet" onClick={clear} />
      </div>
      <Problem error={log.error ?? (log.hasGap && new Refusal("watchOvertaken"))} />
      {frozen ? (
        <small>{t("paused", { count: log.count - frozen.count })}</small>
      ) : log.isConnected ? (
        <small role="status">{t("watching", { count: EVENTS_MAX })}</small>
      ) : (
        <Busy text={t("connecting")} />
      )}
      {events.length === 0 && <UnreadV2 prefix={prefix} reason="v2UnreadChanges" />}
      {events.length > 0 ? (
        <ChangeList items={events} />
      ) : (
        <Empty icon={Activity} title={t("nothingWatched")}>
          <p>{t("nothingWatchedHint")}</p>
        </Empty>
      )}
    </div>
  );
}

/** Collects the events whose key or value contains `filter`. */
function useWatch(prefix: Bytes, filter: Bytes) {
  const [log, setLog] = useState<Log>({ events: [], count: 0, isConnected: false });
  const matches = ({ key, value }: { key: Bytes; value: Bytes | null }) =>
    key.includes(filter) || value?.includes(filter);
  const onNews = ({ events, hasGap, error }: News) => {
    const found = events.filter(matches);
    const added = found.slice(-EVENTS_MAX).map(
      (event): ListedChange => ({
        ...event,
        action: event.value === null ? "delete" : "write",
        // A slice of a string would keep all of it in memory.
        value: structuredClone(slice(event.value ?? NO_BYTES, 0, VALUE_MAX_BYTES)),
      }),
    );
    setLog((log) => ({
      events: [...added.toReversed(), ...log.events].slice(0, EVENTS_MAX),
      count: log.count + found.length,
      isConnected: !error,
      hasGap: log.hasGap || hasGap,
      error: noticed(error),
    }));
  };
  useLayoutEffect(() => {
    setLog((log) => ({
      events: log.events.filter((it) => it.key.startsWith(prefix) && matches(it)),
      count: log.count,
      isConnected: false,
    }));
    return follow(store.value.name, prefix, onNews, { after: "now", withValues: filter !== "" });
  }, [prefix, filter]);
  return [log, setLog] as const;
}
