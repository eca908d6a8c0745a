/**
 * Moves a dialog's failure into a message if the dialog goes away by itself. The cause of a failure
 * often removes the dialog too: a colleague has deleted its row, or the login has ended.
 */

import { useLayoutEffect, useState } from "preact/hooks";
import { isUncertain } from "../server/settle";
import { notifyOfFailure } from "./toasts";

export interface LastingFailure {
  /** Waits for the dialog's action, and remembers if it is refused. */
  track(work: Promise<unknown>, signal: AbortSignal): Promise<void>;
  /** The user has closed the dialog, and so has seen its failure or given up. */
  forget(): void;
}

interface State {
  /** The view on which the dialog was opened. */
  link: string;
  refusal?: unknown;
  isGone?: boolean;
  isClosed?: boolean;
}

export function useLastingFailure(action: string): LastingFailure {
  const [state] = useState<State>(() => ({ link: location.hash }));

  // The refusal may arrive before or after the dialog has gone, so both events call this.
  const report = () => {
    const hasUserLeft = state.isClosed || location.hash !== state.link;
    if (state.refusal && state.isGone && !hasUserLeft) notifyOfFailure(state.refusal, action);
  };
  useLayoutEffect(
    () => () => {
      state.isGone = true;
      report();
    },
    [],
  );

  return {
    async track(work, signal) {
      state.refusal = undefined;
      try {
        await work;
      } catch (error) {
        // A dialog that goes away aborts its requests, which may have been applied all the same.
        if (error !== signal.reason && !isUncertain(error)) state.refusal = error;
        report();
        throw error;
      }
    },
    forget() {
      state.isClosed = true;
    },
  };
}
