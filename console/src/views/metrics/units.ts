/** Measured figures as text. */

import { language } from "../../messages";

export const amountText = (value: number): string =>
  value.toLocaleString(language.value, { maximumSignificantDigits: 3 });

export const latencyText = (ms: number): string =>
  ms >= 1000 ? `${amountText(ms / 1000)} s` : `${amountText(ms)} ms`;

/** Rounds down, so that only a full quota reads as 100%. */
export const percentText = (share: number): string =>
  share > 0 && share < 0.01 ? "<1%" : `${Math.floor(100 * share)}%`;
