/** Finds out what has become of a write whose response was lost. */

import { Refusal } from "../model/refusal";
import { whyRefused } from "./http";

const ATTEMPTS_MAX = 3;
const PAUSE_MS = 700;

/** Whether a write that has failed with this error may have been applied all the same. */
export const isUncertain = (error: unknown): boolean =>
  whyRefused(error) === "unavailable" ||
  (error instanceof Refusal && (error.text === "offline" || error.text === "proxyRefused"));

/**
 * Sends a write, which must be safe to repeat. If its outcome is uncertain, `readBack` looks for its
 * effect in the store, and returns what `send` would have; without that effect, the write is sent
 * again. An uncertain error is thrown only if the member stays unavailable.
 */
export async function settled<T>(
  send: () => Promise<T>,
  readBack: () => Promise<T | undefined>,
): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    const isRepeated = attempt > 1;
    try {
      return (isRepeated ? await readBack() : undefined) ?? (await send());
    } catch (error) {
      if (!isUncertain(error)) {
        // An earlier attempt may have arrived just now, and so caused this refusal.
        const result = isRepeated ? await readBack() : undefined;
        if (result !== undefined) return result;
        throw error;
      }
      if (attempt === ATTEMPTS_MAX) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

/** Like `settled`, for a write without a result. `isMade` tells whether the store has its effect. */
export async function ensure(
  send: () => Promise<unknown>,
  isMade: () => Promise<boolean> = async () => false,
): Promise<void> {
  await settled(
    () => send().then(() => true),
    async () => (await isMade()) || undefined,
  );
}
