/** One plot with its legend, which also serves those who cannot see the plot. */

import { useEffect, useRef, useState } from "preact/hooks";
import type uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { language, type MessageName, t } from "../../messages";
import type { Figure, Sample } from "../../server/cluster";
import { isSystemDark, theme } from "../../ui/preferences";
import { clockText } from "../../ui/time";
import { valuesOf } from "./samples";
import "./chart.css";

export interface Chart {
  title: MessageName;
  text: (value: number) => string;
  /** The distances that the ticks of the values may have, if not decimal ones. */
  steps?: number[];
  lines: [Figure, MessageName][];
}

/** Lines differ in their dashes too, for those who cannot tell the colours apart. */
const STYLES = [
  ["accent", []],
  ["warn", [7, 3]],
  ["muted", [2, 3]],
] as const;
const TICK_SECONDS = [10, 15, 30, 60, 120, 300, 600, 900, 1800];

export function ChartView(props: {
  Plot: typeof uPlot;
  chart: Chart;
  shown: Sample[];
  periodMs: number;
}) {
  const { Plot, chart, shown, periodMs } = props;
  const host = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  const times = shown.map((sample) => Number(sample.time_ms));
  const lines = chart.lines.map(([figure]) => valuesOf(shown, figure));
  const data: uPlot.AlignedData = [times, ...lines];

  useEffect(() => {
    const element = host.current;
    if (!element) return;
    const hooks = { setCursor: [({ cursor }: uPlot) => setPointed(cursor.idx ?? null)] };
    const made = new Plot({ ...optionsOf(chart, element, periodMs), hooks }, data, element);
    const resizes = new ResizeObserver(() =>
      made.setSize({ width: element.clientWidth, height: made.height }),
    );
    resizes.observe(element);
    plot.current = made;
    return () => {
      resizes.disconnect();
      made.destroy();
    };
  }, [periodMs, language.value, theme.value, isSystemDark.value]);
  useEffect(() => plot.current?.setData(data), [shown]);

  const at = Math.min(pointed ?? times.length, times.length - 1);
  const text = (value?: number | null) => (typeof value === "number" ? chart.text(value) : "–");
  return (
    <figure class="card chart">
      <figcaption>{t(chart.title)}</figcaption>
      <div ref={host} aria-hidden="true" />
      <table>
        <thead>
          <tr>
            <td />
            <th>{clockText(times[at] ?? 0, false)}</th>
            <th>{t("highest")}</th>
          </tr>
        </thead>
        <tbody>
          {chart.lines.map(([figure, name], line) => {
            const measured = lines[line]?.filter((value) => value !== null) ?? [];
            return (
              <tr key={figure}>
                <th scope="row">{t(name)}</th>
                <td>{text(lines[line]?.[at])}</td>
                <td>{text(measured.length > 0 ? Math.max(...measured) : null)}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </figure>
  );
}

function optionsOf(chart: Chart, element: HTMLElement, periodMs: number): uPlot.Options {
  // A canvas knows no variables, so each colour is resolved when it is drawn.
  const color =
    (name: string, opacity = 1) =>
    () => {
      element.style.outlineColor = `var(--${name})`;
      return getComputedStyle(element).outlineColor.replace(")", `, ${opacity})`);
    };
  const axis = {
    stroke: color("muted"),
    grid: { stroke: color("line"), width: 1 },
    ticks: { show: false },
  };
  const newest = (plot: uPlot) => plot.data[0].at(-1) ?? 0;
  return {
    width: element.clientWidth,
    height: 170,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false }, sync: { key: "metrics" } },
    scales: {
      x: { time: false, range: (plot) => [newest(plot) - periodMs, newest(plot)] },
      y: { range: (_, __, most) => [0, 1.1 * most || 1] },
    },
    axes: [
      {
        ...axis,
        size: 26,
        space: 70,
        incrs: TICK_SECONDS.map((seconds) => 1000 * seconds),
        values: (_, ticks) => ticks.map((ms) => clockText(ms, false)),
      },
      {
        ...axis,
        size: 66,
        ...(chart.steps && { incrs: chart.steps }),
        values: (_, ticks) => ticks.map(chart.text),
      },
    ],
    series: [
      {},
      ...STYLES.slice(0, chart.lines.length).map(([name, dash], line) => ({
        stroke: color(name),
        fill: line === 0 ? color(name, 0.12) : undefined,
        dash: [...dash],
        width: 1.5,
        points: { show: false, filter: lonePoints, size: 5, fill: color(name) },
      })),
    ],
  };
}

/** Returns the places of the values between two gaps, which no line would show. */
function lonePoints(plot: uPlot, line: number): number[] {
  const values = plot.data[line] ?? [];
  const has = (at: number) => typeof values[at] === "number";
  return Array.from(values.keys()).filter((at) => has(at) && !has(at - 1) && !has(at + 1));
}
