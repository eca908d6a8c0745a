/** The last known health of the cluster, which the header and the views share. */

import { computed, signal } from "@preact/signals";
import { t } from "../../messages";
import { Refusal } from "../../model/refusal";
import { type Archive, archive, cluster, knownCluster } from "../../server/cluster";
import { rightsIn } from "../../server/session";
import { isWaiting } from "../../server/waiting";
import { clockText } from "../../ui/time";
import { type Finding, findingsOf } from "./findings";

export const knownArchive = signal<Archive | null>(null);
/** Why the last attempt to ask for the members has failed. */
export const clusterError = signal<unknown>(null);
/** When the member has last answered, by the clock of the browser. */
export const answeredAt = signal(0);

/** Whether what is known of the cluster may have changed unseen. */
export const isOld = computed(() => Boolean(clusterError.value) || !rightsIn("v3").isAdmitted);

/** Whether the member does not respond, or has restarted and waits for others. */
export const isGone = computed(() => {
  const error = clusterError.value;
  return isWaiting(error) || (error instanceof Refusal && error.text === "offline");
});

export const goneTitle = computed(() =>
  t(isWaiting(clusterError.value) ? "waitingHereTitle" : "goneTitle"),
);

/** All that needs attention, the worst first. */
export const findings = computed<Finding[]>(() => {
  if (!knownCluster.value) return [];
  if (!isGone.value) return findingsOf(knownCluster.value);
  const advice = t("oldState", { time: clockText(answeredAt.value) });
  const short = t(isWaiting(clusterError.value) ? "waitingShort" : "goneShort");
  return [{ id: "gone", tone: "bad", short, title: goneTitle.value, advice }];
});

/** Asks for the members and the archive. A failure is also kept in `clusterError`. */
export async function refreshHealth(): Promise<void> {
  try {
    const { members, local } = await cluster();
    const writers = members.flatMap((member) => member.archive ?? []);
    // While the store rejects the leader, another member writes too.
    const written = writers.find((it) => !it.error) ?? writers[0];
    const isEtch = members.some((it) => it.id === local && it.has_figures && !it.is_go);
    if (written) knownArchive.value = { ...written, is_writer: true };
    else knownArchive.value = isEtch ? await archive() : null;
    answeredAt.value = Date.now();
    clusterError.value = null;
  } catch (error) {
    clusterError.value = error;
    throw error;
  }
}
