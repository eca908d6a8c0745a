/** This member's samples of its load, kept current. */

import { useRef } from "preact/hooks";
import { type Figure, type Sample, samples } from "../../server/cluster";
import type { Loaded } from "../../ui/hooks";
import { usePoll } from "../cluster/polling";

/** The member takes a sample this often. */
const SAMPLE_MS = 2000;

/** Returns the samples of the last `periodMs`. The first read leaves out those up to `afterMs`. */
export function useSamples(periodMs: number, afterMs = 0): Loaded<Sample[]> {
  const known = useRef<Sample[]>([]);
  const read = async () => {
    const added = await samples(known.current.at(-1)?.time_ms ?? String(afterMs));
    const from = Number(added[0]?.time_ms ?? Number.POSITIVE_INFINITY);
    const kept = known.current.filter((it) => Number(it.time_ms) < from);
    known.current = latest([...kept, ...added].slice(-periodMs / SAMPLE_MS), periodMs);
    return known.current;
  };
  return usePoll(read, [], SAMPLE_MS);
}

/** Returns the samples that are at most `periodMs` older than the newest. */
export function latest(all: Sample[], periodMs: number): Sample[] {
  const from = Number(all.at(-1)?.time_ms) - periodMs;
  return all.filter((sample) => Number(sample.time_ms) >= from);
}

/** Returns one figure of each sample. A duration is `null` where there was nothing to measure. */
export const valuesOf = (all: Sample[], figure: Figure): (number | null)[] =>
  all.map((sample) => Number(sample[figure] ?? 0) || (figure.endsWith("_ms") ? null : 0));
