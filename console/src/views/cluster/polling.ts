/** Repeated reads that rest while nobody can see their results. */

import { type Loaded, useLoad } from "../../ui/hooks";

/** Like `useLoad`, but a hidden tab sends nothing, and reads at once when it is shown again. */
export function usePoll<T>(
  read: (signal: AbortSignal) => Promise<T>,
  inputs: unknown[],
  pauseMs: number,
): Loaded<T> {
  return useLoad((signal) => whenVisible(signal).then(() => read(signal)), inputs, pauseMs);
}

function whenVisible(signal: AbortSignal): Promise<unknown> {
  if (!document.hidden) return Promise.resolve();
  return new Promise((resolve) =>
    document.addEventListener("visibilitychange", resolve, { once: true, signal }),
  );
}
