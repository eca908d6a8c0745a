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
