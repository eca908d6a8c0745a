/** Moments as people type them: the forms of `etcdctl revert`, and their Chinese equivalents. */

import { Refusal } from "./refusal";

export type Moment = { revision: number } | { ms: number };

const UNITS: [RegExp, number][] = [
  [/^(s|secs?|seconds?|秒钟?)$/, 1],
  [/^(m|mins?|minutes?|分钟?)$/, 60],
  [/^(h|hrs?|hours?|个?小时)$/, 3600],
  [/^(d|days?|天)$/, 86_400],
  [/^(w|weeks?|周|个?星期)$/, 604_800],
];
const AMOUNT = /(\d+(?:\.\d+)?) ?(\p{L}+) ?/gu;
const DAY = /^(?:(\d{4})[-/.年](\d\d?)[-/.月](\d\d?)日?|(today|今天)|(yesterday|昨天))(?:t|,? ?)/;
const TIME =
  /^(\d\d?):(\d\d?)(?::(\d\d?)(?:[.,](\d+))?)? ?(am|pm)? ?(z|utc|(?:utc)?([+-])(\d\d)(?::?([0-5]\d))?)?$/;
const MONTHS = "jan feb mar apr may jun jul aug sep oct nov dec".split(" ");
const DAY_MS = 86_400_000;
const HALF_HOUR_MS = 1_800_000;

/** Reads a time, which is local unless it names a zone, or a number, which is a revision. */
export function parseMoment(typed: string, now: number): Moment {
  const text = normalized(typed);
  const digits = /^(?:revision |rev |修订版本 ?)?(\d{1,15}|\d{1,3}(?:,\d{3}){1,4})$/.exec(
    text,
  )?.[1];
  const revision = Number(digits?.replaceAll(",", ""));
  if (revision > 0) return { revision };
  const ms = ago(text, now) ?? absolute(withNumericDate(text), now);
  if (ms === null || ms <= 0) throw new Refusal("badMoment", { text: typed });
  if (ms > now) throw new Refusal("futureMoment", { text: typed });

  // Changes shows whole seconds, so such a time includes the changes within that second.
  const isWholeSecond = /\d:\d\d?:\d\d?(?![.,\d])/.test(text);
  return { ms: isWholeSecond ? Math.min(ms + 999, now) : ms };
}

/** Turns a date as the English page shows it, `jan 8, 2027`, into `2027-1-8`. */
const withNumericDate = (text: string): string =>
  text.replace(/^([a-z]{3}) (\d\d?), (\d{4})/, (all, month: string, day, year) =>
    MONTHS.includes(month) ? `${year}-${MONTHS.indexOf(month) + 1}-${day}` : all,
  );

/** Reads a length of time such as `1h 30m`, or a number of seconds. Rounds up to whole seconds. */
export function parseSeconds(typed: string): number | null {
  const text = normalized(typed);
  const ms = /^\d+$/.test(text) ? 1000 * Number(text) : lengthMs(text);
  return ms === null ? null : Math.ceil(ms / 1000);
}

const normalized = (typed: string): string =>
  typed.normalize("NFKC").trim().toLowerCase().replace(/\s+/g, " ");

function ago(text: string, now: number): number | null {
  if (text === "now" || text === "现在") return now;
  const ms = lengthMs(text.replace(/^-| ?(ago|[之以]?前)$/g, ""));
  return ms === null ? null : now - ms;
}

function lengthMs(text: string): number | null {
  const amounts = text.replace(/^an? /, "1 ");
  if (!amounts || amounts.replace(AMOUNT, "")) return null;
  let ms = 0;
  for (const [, count, unit = ""] of amounts.matchAll(AMOUNT)) {
    const seconds = UNITS.find(([names]) => names.test(unit))?.[1];
    if (!seconds) return null;
    ms += Math.round(Number(count) * seconds * 1000);
  }
  return ms;
}

function absolute(text: string, now: number): number | null {
  const [start = "", year, month, day, today, yesterday] = DAY.exec(text) ?? [];
  const time = text.slice(start.length) || (start && "0:00");
  if (year) return on(Number(year), Number(month) - 1, Number(day), time);
  // A time with an offset is on the day that it is at that offset.
  const offset = offsetMs(time) ?? -60_000 * new Date(now).getTimezoneOffset();
  const daysAgo = (days: number) => {
    const date = new Date(now + offset - days * DAY_MS);
    return on(date.getUTCFullYear(), date.getUTCMonth(), date.getUTCDate(), time);
  };
  if (yesterday) return daysAgo(1);
  // A time of day alone is the last one that has passed.
  const ms = daysAgo(0);
  return !today && ms !== null && ms > now ? daysAgo(1) : ms;
}

function on(year: number, month: number, day: number, time: string): number | null {
  const [, h, m, s = "0", fraction = "", half] = TIME.exec(time) ?? [];
  if (!h || Number(h) > (half ? 12 : 23) || Number(m) > 59 || Number(s) > 59) return null;
  const hour = half ? (Number(h) % 12) + (half === "pm" ? 12 : 0) : Number(h);
  const millis = Number(fraction.padEnd(3, "0").slice(0, 3));
  const parts = [year, month, day, hour, Number(m), Number(s), millis] as const;
  const asUtc = new Date(Date.UTC(...parts));
  if (asUtc.getUTCMonth() !== month || year < 1970) return null;
  const offset = offsetMs(time);
  if (offset !== null) return asUtc.getTime() - offset;
  const local = new Date(...parts).getTime();
  const showsIt = (ms: number) =>
    ms - new Date(ms).getTimezoneOffset() * 60_000 === asUtc.getTime();
  if (!showsIt(local) || [1, 2].some((steps) => showsIt(local + steps * HALF_HOUR_MS)))
    throw new Refusal("ambiguousMoment", { text: time });
  return local;
}

function offsetMs(time: string): number | null {
  const [zone, sign, hours = "0", minutes = "0"] = TIME.exec(time)?.slice(6) ?? [];
  return zone ? (Number(hours) * 60 + Number(minutes)) * (sign === "-" ? -60_000 : 60_000) : null;
}
