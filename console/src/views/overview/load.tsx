/** Small plots of this member's last minutes. They are plain SVG, to keep the first view light. */

import { Activity } from "lucide";
import { type MessageName, t } from "../../messages";
import type { Cluster, Figure, Sample } from "../../server/cluster";
import { session } from "../../server/session";
import { Card } from "../../ui/layout";
import { linkTo } from "../../ui/route";
import { Busy } from "../../ui/status";
import { clockText } from "../../ui/time";
import { useSamples, valuesOf } from "../metrics/samples";
import { amountText, latencyText } from "../metrics/units";

type Plot = [title: MessageName, figure: Figure, text: (value: number) => string];

const PERIOD_MS = 5 * 60_000;
const PLOTS: Plot[] = [
  ["readsPerSecond", "reads_per_second", amountText],
  ["writesPerSecond", "writes_per_second", amountText],
  ["slowReads", "read_p99_ms", latencyText],
  ["slowWrites", "write_p99_ms", latencyText],
];
const V2_PLOT: Plot = ["v2PerSecond", "v2_per_second", amountText];

export function Load({ cluster }: { cluster: Cluster }) {
  const all = useSamples(PERIOD_MS, Number(cluster.unix_ms) - PERIOD_MS).value ?? [];
  const plots = all.some((sample) => sample.v2_per_second) ? [...PLOTS, V2_PLOT] : PLOTS;
  return (
    <Card
      title={t("loadOf", { name: session.value?.memberName ?? "" })}
      icon={Activity}
      actions={<a href={linkTo("metrics")}>{t("allMetrics")}</a>}
    >
      {all.length === 0 ? (
        <Busy text={t("loadingSamples")} />
      ) : (
        <div class="small-plots">
          {plots.map((plot) => (
            <SmallPlot key={plot[0]} plot={plot} all={all} />
          ))}
        </div>
      )}
    </Card>
  );
}

function SmallPlot({ plot: [title, figure, text], all }: { plot: Plot; all: Sample[] }) {
  const values = valuesOf(all, figure);
  const times = all.map((sample) => Number(sample.time_ms));
  const [from = 0, until = 0] = [times[0], times.at(-1)];
  const [now, most] = [values.at(-1) ?? null, Math.max(...values.map((value) => value ?? 0))];
  const points = times.map((time, at) => {
    const x = (100 * (time - from)) / (until - from || 1);
    return `${x.toFixed(2)},${(100 - (92 * (values[at] ?? 0)) / (most || 1)).toFixed(1)}`;
  });
  return (
    <figure aria-label={t(title)}>
      <small>{t(title)}</small>
      <p class="row apart">
        <b>{now === null ? "–" : text(now)}</b>
        {most > 0 && <small>{t("peak", { value: text(most) })}</small>}
      </p>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
        <polygon points={`0,100 ${points.join(" ")} 100,100`} />
        <polyline points={points.join(" ")} />
      </svg>
      <p class="row apart">
        <small>{clockText(from, false)}</small>
        <small>{clockText(until, false)}</small>
      </p>
    </figure>
  );
}
