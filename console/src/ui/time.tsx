/** Moments, in the time zone of the browser. All are milliseconds since 1970. */

import { language } from "../messages";

const formats = new Map<string, Intl.DateTimeFormat>();

/** Writes `14:03:09`, and the date before that unless it is today's. */
export function clockText(ms: number, withDate = !isToday(ms)): string {
  const key = `${language.value} ${withDate}`;
  const format =
    formats.get(key) ??
    new Intl.DateTimeFormat(language.value, {
      dateStyle: withDate ? "medium" : undefined,
      timeStyle: "medium",
      hourCycle: "h23",
    });
  formats.set(key, format);
  return format.format(ms);
}

const isToday = (ms: number): boolean => new Date(ms).toDateString() === new Date().toDateString();

const UNITS = [
  ["day", 86_400],
  ["hour", 3600],
  ["minute", 60],
] as const;

/** Writes `5 minutes ago` or `in 12 days`. `now` may be the member's clock. */
export function agoText(ms: number, now = Date.now()): string {
  const seconds = (ms - now) / 1000;
  const [unit, size] = UNITS.find(([, size]) => Math.abs(seconds) >= size) ?? ["second", 1];
  return new Intl.RelativeTimeFormat(language.value).format(Math.trunc(seconds / size), unit);
}

/** A clock time, or a dash for 0. Its tooltip has the exact time in UTC. */
export function Time({ ms }: { ms: number }) {
  const date = new Date(ms);
  if (!ms || Number.isNaN(date.getTime())) return <span class="muted">–</span>;
  return (
    <time
      class={isToday(ms) ? undefined : "dated"}
      dateTime={date.toISOString()}
      title={date.toISOString()}
    >
      {clockText(ms)}
    </time>
  );
}
