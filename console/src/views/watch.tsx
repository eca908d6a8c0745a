/** The view Watch: the changes below a prefix, as they happen. */

import { useEffect, useState } from "preact/hooks";
import { t } from "../messages";
import { type Bytes, showShort, slice } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { isStaleLogin, renewToken } from "../server/http";
import { rightsIn } from "../server/session";
import type { WatchEvent } from "../server/store";
import { ParameterField } from "../ui/controls";
import { noticed } from "../ui/hooks";
import { linkTo, parameter, store } from "../ui/route";
import { Busy, Problem } from "../ui/status";
import { VirtualList } from "../ui/virtual-list";

const EVENTS_MAX = 1000;
/** Of each value, only the beginning is kept. */
const VALUE_MAX_BYTES = 200;
const RETRY_MS = 2000;

interface Log {
  /** Newest first. */
  events: WatchEvent[];
  /** Number of all events so far, kept or not. */
  count: number;
  isConnected: boolean;
  error?: unknown;
}

export function Watch() {
  const [log, setLog] = useWatch(parameter("prefix") || store.value.root, parameter("filter"));
  const [frozen, setFrozen] = useState<Log | null>(null);
  const clear = () => {
    setLog({ ...log, events: [] });
    setFrozen(frozen && { ...log, events: [] });
  };
  return (
    <div class="page fills">
      <div class="row bottom">
        <ParameterField label={t("prefix")} name="prefix" />
        <ParameterField label={t("filter")} name="filter" />
        <button type="button" onClick={() => setFrozen(frozen ? null : log)}>
          {t(frozen ? "resume" : "pause")}
        </button>
        <button type="button" onClick={clear}>
          {t("clear")}
        </button>
      </div>
      <Problem error={log.error} />
      {frozen ? (
        <small>{t("paused", { count: log.count - frozen.count })}</small>
      ) : log.isConnected ? (
        <small role="status">{t("watching", { count: EVENTS_MAX })}</small>
      ) : (
        <Busy text={t("connecting")} />
      )}
      <VirtualList label={t("changes")} items={(frozen ?? log).events}>
        {({ key, value, revision }) => (
          <>
            <small>{revision}</small>
            <small class={value === null ? "tag deleted" : "tag created"}>
              {t(value === null ? "deleted" : "written")}
            </small>
            <a
              class="name"
              href={linkTo("keys", { key, tab: "history", before: String(revision + 1) })}
            >
              {showShort(key)}
            </a>
            <span class="excerpt">{value && showShort(value)}</span>
          </>
        )}
      </VirtualList>
    </div>
  );
}

/** Collects the events whose key or value contains `filter`, and reconnects after a failure. */
function useWatch(prefix: Bytes, filter: Bytes) {
  const [log, setLog] = useState<Log>({ events: [], count: 0, isConnected: false });
  const matches = ({ key, value }: WatchEvent) => key.includes(filter) || value?.includes(filter);
  // A slice of a string would keep all of it in memory.
  const shortened = (it: WatchEvent) => ({
    ...it,
    value: it.value && structuredClone(slice(it.value, 0, VALUE_MAX_BYTES)),
  });

  const follow = async (signal: AbortSignal) => {
    let watcher = store.value.watcher(prefix);
    let gap: unknown;
    while (!signal.aborted) {
      try {
        for await (const all of watcher(signal)) {
          const found = all.filter(matches);
          const added = found.slice(-EVENTS_MAX).reverse().map(shortened);
          setLog(({ events, count }) => ({
            events: [...added, ...events].slice(0, EVENTS_MAX),
            count: count + found.length,
            isConnected: true,
            error: gap,
          }));
        }
      } catch (error) {
        if (signal.aborted) return;
        setLog((log) => ({ ...log, isConnected: false, error: noticed(error) }));
        if (isStaleLogin(error)) await renewToken().catch(() => false);
        if (error instanceof Refusal && error.text === "watchOvertaken") {
          [watcher, gap] = [store.value.watcher(prefix), error];
        }
        await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
      }
    }
  };

  useEffect(() => {
    const ended = new AbortController();
    setLog((log) => ({
      events: log.events.filter((it) => it.key.startsWith(prefix) && matches(it)),
      count: log.count,
      isConnected: false,
    }));
    void follow(ended.signal);
    return () => ended.abort();
  }, [prefix, filter, JSON.stringify(rightsIn(store.value.name).readable)]);
  return [log, setLog] as const;
}
