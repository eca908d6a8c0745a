/** All texts of the console, each in English and Chinese. */

import { signal } from "@preact/signals";
import { bulk } from "./bulk";
import { cluster } from "./cluster";
import { general } from "./general";
import { keys } from "./keys";
import { overview } from "./overview";
import { past } from "./past";
import { problems } from "./problems";
import { services } from "./services";
import { stores } from "./stores";
import { users } from "./users";

export const MESSAGES = {
  ...general,
  ...problems,
  ...keys,
  ...bulk,
  ...users,
  ...cluster,
  ...services,
  ...overview,
  ...past,
  ...stores,
};

export type MessageName = keyof typeof MESSAGES;
export type Values = Record<string, string | number>;
export type Language = "en" | "zh";

export const language = signal<Language>("en");

/** Fills in `{name}`, and `{name:one|many}` as a number with its noun. */
export function translate(into: Language, name: MessageName, values: Values = {}): string {
  const text = MESSAGES[name][into === "zh" ? 1 : 0];
  return text.replace(
    /\{(\w+)(?::(.*?)\|(.*?))?\}/g,
    (_, field: string, one?: string, many?: string) => {
      const value = values[field] ?? "";
      return value.toLocaleString(into) + (one ? ` ${value === 1 ? one : many}` : "");
    },
  );
}

export const t = (name: MessageName, values?: Values): string =>
  translate(language.value, name, values);

/** A negative size is unknown. */
export function sizeText(bytes: number): string {
  if (bytes < 0) return t("sizeUnknown");
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const amount = (bytes / 1024 ** power).toLocaleString(language.value, {
    maximumSignificantDigits: power ? 3 : 4,
  });
  return `${amount} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** Writes seconds as `1:02:03`, with days before that if there are any. */
export function durationText(seconds: number): string {
  const [days, rest] = [Math.floor(seconds / 86_400), seconds % 86_400];
  const clock = new Date(rest * 1000).toISOString().slice(11, 19);
  return days ? t("days", { days, clock }) : clock.replace(/^00:0?|^0/, "");
}
