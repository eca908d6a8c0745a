/** The view Metrics: plots of this member's last hour. */

import { type MessageName, sizeText, t } from "../messages";
import type { Timed } from "../server/cluster";
import { session } from "../server/session";
import { Select } from "../ui/controls";
import { useLoad } from "../ui/hooks";
import { PageHead } from "../ui/layout";
import { go, linkWith, parameter } from "../ui/route";
import { Await, Busy, Problem } from "../ui/status";
import { type Chart, ChartView } from "./metrics/chart";
import { latest, useSamples } from "./metrics/samples";
import { amountText, latencyText } from "./metrics/units";

const durations = (title: MessageName, timed: Timed): Chart => ({
  title,
  text: latencyText,
  lines: [
    [`${timed}_p50_ms`, "p50"],
    [`${timed}_p99_ms`, "p99"],
    [`${timed}_ms`, "mean"],
  ],
});

const CHARTS: Chart[] = [
  {
    title: "requests",
    text: amountText,
    lines: [
      ["reads_per_second", "reads"],
      ["writes_per_second", "writes"],
      ["v2_per_second", "v2Operations"],
    ],
  },
  {
    title: "databaseSize",
    text: sizeText,
    steps: Array.from({ length: 45 }, (_, power) => 2 ** power),
    lines: [
      ["used_bytes", "inUse"],
      ["database_bytes", "fileSize"],
    ],
  },
  durations("readLatency", "read"),
  durations("writeLatency", "write"),
  durations("logSync", "log_sync"),
  durations("commit", "commit"),
];
const MINUTES = [1, 5, 15, 60];
const MINUTE_MS = 60_000;

export function Metrics() {
  const minutes = MINUTES.find((it) => String(it) === parameter("minutes")) ?? 5;
  const periodMs = minutes * MINUTE_MS;
  const library = useLoad(async () => ({ Plot: (await import("uplot")).default }), []);
  const loaded = useSamples(Math.max(...MINUTES) * MINUTE_MS);
  const Plot = library.value?.Plot;
  return (
    <div class="page">
      <PageHead note={t("metricsNote", { name: session.value?.memberName ?? "" })}>
        <Select
          label={t("period")}
          options={MINUTES.map((count) => [String(count), t("minutes", { count })])}
          value={String(minutes)}
          onChange={(minutes) => go(linkWith({ minutes }))}
        />
      </PageHead>
      <Problem error={library.error} />
      <Await loaded={loaded} busy="loadingSamples">
        {(all) =>
          Plot && all.length > 0 ? (
            <div class="charts">
              {CHARTS.map((chart) => (
                <ChartView
                  key={chart.title}
                  {...{ Plot, chart, periodMs }}
                  shown={latest(all, periodMs)}
                />
              ))}
            </div>
          ) : (
            <Busy text={t("loadingSamples")} />
          )
        }
      </Await>
    </div>
  );
}
