/** The view Metrics: plots of this member's last hour. Times are ages, so clocks may differ. */

import { useEffect, useRef } from "preact/hooks";
import type uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { durationText, language, type MessageName, sizeText, t } from "../messages";
import { type Figure, type Sample, samples } from "../server/cluster";
import { Select } from "../ui/controls";
import { useLoad } from "../ui/hooks";
import { theme } from "../ui/preferences";
import { go, linkWith, parameter } from "../ui/route";
import { Await, Busy } from "../ui/status";

interface Chart {
  title: MessageName;
  text: (value: number) => string;
  /** The distances that the ticks of the values may have, if not decimal ones. */
  steps?: number[];
  lines: [Figure, MessageName][];
}

const amount = (value: number) =>
  value.toLocaleString(language.value, { maximumSignificantDigits: 3 });
const time = (value: number) => `${amount(value)} ms`;

const CHARTS: Chart[] = [
  {
    title: "requests",
    text: amount,
    lines: [
      ["reads_per_second", "reads"],
      ["writes_per_second", "writes"],
      ["v2_per_second", "v2Operations"],
    ],
  },
  {
    title: "latency",
    text: time,
    lines: [
      ["read_ms", "reads"],
      ["write_ms", "writes"],
    ],
  },
  {
    title: "databaseSize",
    text: sizeText,
    steps: Array.from({ length: 45 }, (_, power) => 2 ** power),
    lines: [
      ["database_bytes", "fileSize"],
      ["used_bytes", "inUse"],
    ],
  },
  {
    title: "syncs",
    text: time,
    lines: [
      ["log_sync_ms", "logSync"],
      ["commit_ms", "commit"],
    ],
  },
];
const MINUTES = [1, 5, 15, 60];
/** Lines differ in their dashes too, for those who cannot tell the colours apart. */
const STYLES = [
  ["accent", []],
  ["warn", [7, 3]],
  ["good", [2, 3]],
] as const;

export function Metrics() {
  const minutes = MINUTES.find((it) => String(it) === parameter("minutes")) ?? 5;
  const known = useRef<Sample[]>([]);
  const read = async () => {
    const added = await samples(known.current.at(-1)?.time_ms ?? "0");
    const from = Number(added[0]?.time_ms ?? Number.POSITIVE_INFINITY);
    known.current = [...known.current.filter((it) => Number(it.time_ms) < from), ...added].slice(
      -1800,
    );
    return known.current;
  };
  const loaded = useLoad(
    async () => ({ Plot: (await import("uplot")).default, all: await read() }),
    [],
    2000,
  );
  return (
    <div class="page">
      <Select
        label={t("period")}
        options={MINUTES.map((count) => [String(count), t("minutes", { count })])}
        value={String(minutes)}
        onChange={(minutes) => go(linkWith({ minutes }))}
      />
      <Await loaded={loaded} busy="loadingSamples">
        {({ Plot, all }) =>
          all.length === 0 ? (
            <Busy text={t("loadingSamples")} />
          ) : (
            <div class="plots">
              {CHARTS.map((chart) => (
                <ChartView
                  key={chart.title}
                  Plot={Plot}
                  chart={chart}
                  all={all}
                  seconds={60 * minutes}
                />
              ))}
            </div>
          )
        }
      </Await>
    </div>
  );
}

function ChartView({
  Plot,
  chart,
  all,
  seconds,
}: {
  Plot: typeof uPlot;
  chart: Chart;
  all: Sample[];
  seconds: number;
}) {
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const offset = (sample: Sample) => (Number(sample.time_ms) - Number(all.at(-1)?.time_ms)) / 1000;
  const shown = all.filter((sample) => offset(sample) >= -seconds);
  const lines = chart.lines.map(([figure]) => shown.map((sample) => Number(sample[figure] ?? 0)));
  const data: uPlot.AlignedData = [shown.map(offset), ...lines];

  useEffect(() => {
    const element = host.current;
    if (!element) return;
    const made = new Plot(optionsOf(chart, element, seconds), data, element);
    const resizes = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: made.height }),
    );
    resizes.observe(element);
    plot.current = made;
    return () => {
      resizes.disconnect();
      made.destroy();
    };
  }, [seconds, language.value, theme.value]);
  useEffect(() => plot.current?.setData(data), [all]);

  return (
    <figure>
      <figcaption>{t(chart.title)}</figcaption>
      <div ref={host} aria-hidden="true" />
      <ul class="legend">
        {chart.lines.map(([figure, name], at) => {
          const values = lines[at] ?? [];
          const [now, most] = [chart.text(values.at(-1) ?? 0), chart.text(Math.max(...values))];
          return <li key={figure}>{t("plotSummary", { name: t(name), now, most })}</li>;
        })}
      </ul>
    </figure>
  );
}

function optionsOf(chart: Chart, element: HTMLElement, seconds: number): uPlot.Options {
  // A canvas knows no variables, so each colour is resolved when it is drawn.
  const color = (name: string) => () => {
    element.style.outlineColor = `var(--${name})`;
    return getComputedStyle(element).outlineColor;
  };
  const axis = {
    stroke: color("muted"),
    grid: { stroke: color("line"), width: 1 },
    ticks: { show: false },
  };
  const age = (offset: number) => (offset ? `−${durationText(Math.round(-offset))}` : "0");
  return {
    width: element.clientWidth,
    height: 200,
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { time: false, range: [-seconds, 0] },
      y: { range: (_, __, most) => [0, 1.1 * most || 1] },
    },
    axes: [
      {
        ...axis,
        size: 30,
        incrs: [10, 30, 60, 300, 600, 1800],
        values: (_, ticks) => ticks.map(age),
      },
      {
        ...axis,
        size: 72,
        ...(chart.steps && { incrs: chart.steps }),
        values: (_, ticks) => ticks.map(chart.text),
      },
    ],
    series: [
      {},
      ...STYLES.slice(0, chart.lines.length).map(([name, dash]) => ({
        stroke: color(name),
        dash: [...dash],
        width: 2,
        points: { show: false },
      })),
    ],
  };
}
