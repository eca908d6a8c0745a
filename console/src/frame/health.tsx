/** The cluster's health in the header: a summary, with details in a popover. It keeps them current. */

import { useId, useRef, useState } from "preact/hooks";
import { t } from "../messages";
import { type Cluster, knownCluster } from "../server/cluster";
import { rightsIn, session, sessionError } from "../server/session";
import { isWaiting } from "../server/waiting";
import { Icon } from "../ui/icon";
import { TONE_ICONS, type Tone } from "../ui/layout";
import { linkTo, view } from "../ui/route";
import { takesPart, votersWithoutQuorum } from "../views/cluster/members";
import { usePoll } from "../views/cluster/polling";
import { findings, isGone, isOld, knownArchive, refreshHealth } from "../views/cluster/state";
import { clusterStats, Stats } from "../views/overview/stats";
import "./health.css";

const PAUSE_MS = 5000;
/** For the views that are about the cluster. */
const SHORT_PAUSE_MS = 2000;

export function Health() {
  const id = useId();
  const popover = useRef<HTMLDivElement>(null);
  const [isOpen, setOpen] = useState(false);
  const { isAdmitted } = rightsIn("v3");
  const pauseMs = view.value === "overview" || view.value === "cluster" ? SHORT_PAUSE_MS : PAUSE_MS;
  usePoll(async () => isAdmitted && refreshHealth(), [isAdmitted, pauseMs], pauseMs);
  if (!session.value) return null;

  const cluster = isAdmitted && (isGone.value || !isOld.value) ? knownCluster.value : null;
  const [tone, text] = cluster ? summaryOfFindings() : summaryOfSession();
  const up = cluster && (votersWithoutQuorum(cluster) ?? cluster.members.filter(takesPart).length);
  return (
    <>
      <button type="button" class={`health ${tone}`} popovertarget={id}>
        <Icon of={TONE_ICONS[tone]} />
        <span class="unseen">{t("health")}: </span>
        <span class="health-text">{text}</span>
        {cluster && !isOld.value && (
          <span class="health-count">
            {up}/{cluster.members.length}
            <span class="unseen"> {t("membersUp")}</span>
          </span>
        )}
      </button>
      <div
        id={id}
        ref={popover}
        class="popover health-details"
        popover="auto"
        onBeforeToggle={(event) => setOpen(event.newState === "open")}
      >
        {isOpen && <Details cluster={cluster} onLeave={() => popover.current?.hidePopover()} />}
      </div>
    </>
  );
}

function Details({ cluster, onLeave }: { cluster: Cluster | null; onLeave: () => void }) {
  return (
    <div class="stack">
      {!cluster && <p>{t(rightsIn("v3").isAdmitted ? "stateUnknown" : "needsV3User")}</p>}
      {cluster &&
        findings.value.map((finding) => (
          <p key={finding.id} class={`health-finding ${finding.tone}`}>
            <Icon of={TONE_ICONS[finding.tone]} />
            {finding.title}
          </p>
        ))}
      {cluster && !isOld.value && <Stats stats={clusterStats(cluster, knownArchive.value)} />}
      <a href={linkTo("overview", { store: "" })} onClick={onLeave}>
        {t("openOverview")}
      </a>
    </div>
  );
}

function summaryOfFindings(): [Tone, string] {
  const [worst] = findings.value;
  return worst ? [worst.tone, worst.short] : ["good", t("healthy")];
}

/** What anybody may know, without a login. */
function summaryOfSession(): [Tone, string] {
  if (isWaiting(sessionError.value)) return ["bad", t("waitingShort")];
  if (sessionError.value) return ["bad", t("goneShort")];
  return session.value?.hasLeader ? ["info", t("hasLeaderNow")] : ["bad", t("noLeaderShort")];
}
