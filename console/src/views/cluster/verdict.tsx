/** The top of the views about the cluster: how it is, and each finding with its remedy. */

import type { ComponentChildren } from "preact";
import { t } from "../../messages";
import { type Cluster, knownCluster } from "../../server/cluster";
import { mayManage, session, sessionError } from "../../server/session";
import { Button } from "../../ui/button";
import { Icon } from "../../ui/icon";
import { Command, Notice, TONE_ICONS, type Tone } from "../../ui/layout";
import { Busy, Problem } from "../../ui/status";
import { clockText } from "../../ui/time";
import { AlarmButtons } from "./alarms";
import type { Finding } from "./findings";
import { MemberDialog, openMemberDialog } from "./member-dialogs";
import { mayChangeMembers } from "./member-table";
import { answeredAt, clusterError, findings, goneTitle, isGone, isOld } from "./state";
import "./cluster.css";

/** A page that begins with the verdict. `children` gets the last known state, which may be old. */
export function WithCluster(props: {
  actions?: ComponentChildren;
  children: (cluster: Cluster) => ComponentChildren;
}) {
  const cluster = knownCluster.value;
  const error = sessionError.value || (cluster && isGone.value) ? null : clusterError.value;
  return (
    <div class={isOld.value ? "page is-old" : "page"}>
      <Problem error={error} />
      {cluster ? (
        <>
          <div class="page-head">
            <Verdict />
            {props.actions}
          </div>
          {!isGone.value &&
            findings.value.map((finding) => (
              <FindingNotice key={finding.id} finding={finding} cluster={cluster} />
            ))}
          {props.children(cluster)}
          <MemberDialog cluster={cluster} />
        </>
      ) : (
        !clusterError.value && <Busy text={t("loadingMembers")} />
      )}
    </div>
  );
}

const VERDICTS = {
  good: "allHealthy",
  warn: "hasWarnings",
  bad: "hasFaults",
  info: "partlyChecked",
} as const;

function Verdict() {
  const tone: Tone = isOld.value && !isGone.value ? "info" : (findings.value[0]?.tone ?? "good");
  return (
    <div class="verdict">
      <span class={tone}>
        <Icon of={TONE_ICONS[tone]} />
      </span>
      <div>
        <h2>{isGone.value ? goneTitle.value : t(isOld.value ? "stateUnknown" : VERDICTS[tone])}</h2>
        {isOld.value ? (
          <p>{t("oldState", { time: clockText(answeredAt.value) })}</p>
        ) : (
          <p class="muted">{t("seenBy", { name: session.value?.memberName ?? "" })}</p>
        )}
      </div>
    </div>
  );
}

function FindingNotice({ finding, cluster }: { finding: Finding; cluster: Cluster }) {
  const { tone, title, advice, detail, lastResort, alarm, newMember, learner } = finding;
  return (
    <Notice tone={tone} role={tone === "bad" ? "alert" : "status"}>
      <div class="finding">
        <b>{title}</b>
        <p>{advice}</p>
        {detail && <code>{detail}</code>}
        {lastResort && (
          <details>
            <summary>{lastResort.when}</summary>
            <div class="stack">
              <p>{lastResort.how}</p>
              <Command text={lastResort.command} />
            </div>
          </details>
        )}
      </div>
      {alarm && mayManage("v3") && <AlarmButtons alarm={alarm} cluster={cluster} />}
      {learner && mayChangeMembers(cluster) && (
        <Button label={t("promote")} onClick={() => openMemberDialog("promote", learner)} />
      )}
      {newMember && (
        <Button
          label={t("showStartCommand")}
          onClick={() => openMemberDialog("start", newMember)}
        />
      )}
    </Notice>
  );
}
