/** What keeps a view from showing or changing data, above every view. */

import { t } from "../messages";
import { consoleOf, knownCluster } from "../server/cluster";
import { rightsIn, session, sessionError } from "../server/session";
import { Notice } from "../ui/layout";
import { linkTo, store, view } from "../ui/route";
import { Busy, Problem } from "../ui/status";

export function Notices({ needsSignIn }: { needsSignIn: boolean }) {
  const { name } = store.value;
  const { isAdmitted, writes } = rightsIn(name);
  const warning = (text: string) => (
    <Notice tone="warn" role="status">
      {text}
    </Notice>
  );
  if (sessionError.value)
    return (
      <Problem error={sessionError.value}>
        <OtherMembers />
      </Problem>
    );
  if (!session.value) return <Busy text={t("connecting")} />;
  if (!session.value[name]) return warning(t("v2Off"));
  if (needsSignIn) return warning(t("signInNeeded", { store: name }));
  if (!isAdmitted) return warning(t("closedWithoutAuth"));
  // These two views say more about the cluster's trouble.
  const isToldInView = view.value === "overview" || view.value === "cluster";
  const hasAlarm = knownCluster.value?.members.some((member) => member.alarms);
  return (
    <>
      {!isToldInView && (hasAlarm || !session.value.hasLeader) && (
        <Notice tone="bad" role="status">
          <span>{t(session.value.hasLeader ? "hasAlarm" : "noLeader")}</span>
          <a href={linkTo("overview")}>{t("seeWhatToDo")}</a>
        </Notice>
      )}
      {!writes && <Notice role="status">{t("readOnly")}</Notice>}
    </>
  );
}

function OtherMembers() {
  const { members = [], local } = knownCluster.value ?? {};
  const others = members.filter((member) => member.id !== local && consoleOf(member));
  return (
    <>
      {others.length > 0 && t("otherMembers")}
      {others.map((member) => (
        <a
          key={member.id}
          href={`${consoleOf(member)}${location.hash}`}
          target="_blank"
          rel="noreferrer"
        >
          {member.name}
        </a>
      ))}
    </>
  );
}
