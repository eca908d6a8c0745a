/** Reads and actions that take time, with their state for a view. */

import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Bytes } from "../model/bytes";
import { isStaleLogin } from "../server/http";
import { type FollowOptions, follow, type News } from "../server/live";
import { generation, refreshSession, type StoreName } from "../server/session";

export interface Loaded<T> {
  /** Missing until the first answer. It stays while newer ones are awaited or fail. */
  value?: T;
  error?: unknown;
}

/** Reads when `inputs` change, or after `everyMs`. A change of `version` keeps the old value. */
export function useRead<T>(
  read: (signal: AbortSignal) => Promise<T>,
  inputs: unknown[],
  { everyMs = 0, version = 0 } = {},
): Loaded<T> {
  const identity = useMemo(() => ({}), inputs);
  const [state, setState] = useState<Loaded<T> & { identity?: object }>({});
  useEffect(() => {
    const ended = new AbortController();
    let timer = 0;
    const attempt = async () => {
      const result: Loaded<T> = await read(ended.signal).then(
        (value) => ({ value }),
        (error) => ({ error: noticed(error) }),
      );
      if (ended.signal.aborted) return;
      setState((old) => ({
        value: old.identity === identity ? old.value : undefined,
        ...result,
        identity,
      }));
      if (everyMs) timer = window.setTimeout(attempt, everyMs);
    };
    void attempt();
    return () => {
      ended.abort();
      clearTimeout(timer);
    };
  }, [identity, version]);
  return state.identity === identity ? state : {};
}

/** Like `useRead`, and reads again after each change that this page makes. */
export function useLoad<T>(
  read: (signal: AbortSignal) => Promise<T>,
  inputs: unknown[],
  everyMs = 0,
) {
  return useRead(read, inputs, { everyMs, version: generation.value });
}

export interface Action {
  isRunning: boolean;
  error?: unknown;
  /** Does nothing while earlier work runs. The signal fires when the view goes away. */
  run(work: (signal: AbortSignal) => Promise<unknown>): void;
}

export function useAction(): Action {
  const [state, setState] = useState<{ isRunning: boolean; error?: unknown }>({ isRunning: false });
  const running = useRef<AbortController | null>(null);
  useEffect(() => () => running.current?.abort(), []);
  const run: Action["run"] = async (work) => {
    if (running.current) return;
    running.current = new AbortController();
    setState({ isRunning: true });
    const error = await work(running.current.signal).then(() => undefined, noticed);
    running.current = null;
    setState({ isRunning: false, error });
  };
  return { ...state, run };
}

/** Returns the error, and refreshes the session at once if it says that the login has ended. */
export function noticed(error: unknown): unknown {
  if (isStaleLogin(error)) void refreshSession();
  return error;
}

/**
 * Calls the newest `listener` with the changes below a prefix, about twice a second. Returns why the
 * view is not live at present, if it is not.
 */
export function useLive(
  store: StoreName,
  prefix: Bytes,
  listener: (news: News) => void,
  options?: FollowOptions,
): unknown {
  const [error, setError] = useState<unknown>();
  const newest = useRef(listener);
  newest.current = listener;
  useLayoutEffect(() => {
    const onNews = (news: News) => {
      setError(noticed(news.error));
      if (!news.error) newest.current(news);
    };
    return follow(store, prefix, onNews, options);
  }, [store, prefix]);
  return error;
}
