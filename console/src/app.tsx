/** The frame around the views: what the session allows, and signing in. */

import type { ComponentType } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Header } from "./header";
import { t } from "./messages";
import { cluster, consoleOf, knownCluster } from "./server/cluster";
import { rightsIn, session, sessionError, signIn } from "./server/session";
import { Field } from "./ui/controls";
import { FormDialog } from "./ui/dialog";
import { useRead } from "./ui/hooks";
import { go, linkTo, store, type View, view } from "./ui/route";
import { Busy, Problem } from "./ui/status";
import { ClusterView } from "./views/cluster/cluster";
import { dropDrafts } from "./views/keys/drafts";
import { Keys } from "./views/keys/keys";
import { Leases } from "./views/leases";
import { Locks } from "./views/locks";
import { Metrics } from "./views/metrics";
import { Services } from "./views/services/services";
import { Users } from "./views/users/users";
import { Watch } from "./views/watch";

const COMPONENTS: Record<View, ComponentType> = {
  keys: Keys,
  watch: Watch,
  leases: Leases,
  locks: Locks,
  users: Users,
  cluster: ClusterView,
  metrics: Metrics,
  services: Services,
};

export function App() {
  const { name } = store.value;
  const { isAdmitted, isAuthOn, user } = rightsIn(name);
  const v3 = rightsIn("v3");
  const needsSignIn =
    Boolean(session.value?.[name]) && !isAdmitted && (isAuthOn || (v3.isAuthOn && name === "v2"));
  const [isSigningIn, setSigningIn] = useState(false);
  const main = useRef<HTMLElement>(null);
  // When a login ends, the view stays with all that was typed, unless another user follows.
  const users = useRef<Partial<Record<string, string>>>({}).current;
  const previous = users[name];
  if (isAdmitted) users[name] = user;

  useEffect(() => setSigningIn(needsSignIn), [needsSignIn]);
  useEffect(() => {
    if (previous && isAdmitted && user && previous !== user) dropDrafts();
  }, [user]);
  useEffect(() => {
    document.title = [t(view.value), session.value?.memberName, "etch"].filter(Boolean).join(" · ");
  });
  useRead(async () => v3.isAdmitted && cluster(), [v3.isAdmitted], { everyMs: 30_000 });

  const onSignIn = async (field: (name: string) => string) => {
    await signIn({ name: field("name"), password: field("password") });
    if (!rightsIn(name).isAdmitted && rightsIn("v2").user) go(linkTo("keys", { store: "v2" }));
  };
  const Current = COMPONENTS[view.value];
  return (
    <>
      <Header onSignIn={() => setSigningIn(true)} onSkip={() => main.current?.focus()} />
      <main ref={main} tabIndex={-1}>
        <h1 class="unseen">{t(view.value)}</h1>
        <Notices needsSignIn={needsSignIn} />
        {users[name] !== undefined && <Current key={`${name} ${users[name]}`} />}
      </main>
      {isSigningIn && (
        <FormDialog
          title={t("signIn")}
          busy="signingIn"
          onSubmit={onSignIn}
          onClose={() => setSigningIn(false)}
        >
          <Field
            label={t("userName")}
            name="name"
            autocomplete="username"
            defaultValue={users[name]}
            required
          />
          <Field
            label={t("password")}
            name="password"
            type="password"
            autocomplete="current-password"
            required
          />
        </FormDialog>
      )}
    </>
  );
}

function Notices({ needsSignIn }: { needsSignIn: boolean }) {
  const { name } = store.value;
  const { isAdmitted, writes } = rightsIn(name);
  const notice = (text: string) => (
    <p class="notice warn" role="status">
      {text}
    </p>
  );
  if (sessionError.value)
    return (
      <Problem error={sessionError.value}>
        <OtherMembers />
      </Problem>
    );
  if (!session.value) return <Busy text={t("connecting")} />;
  if (!session.value[name]) return notice(t("v2Off"));
  if (needsSignIn) return notice(t("signInNeeded", { store: name }));
  if (!isAdmitted) return notice(t("closedWithoutAuth"));
  if (!session.value.hasLeader) return notice(t("noLeader"));
  const hasAlarm =
    knownCluster.value?.members.some((member) => member.alarms) && view.value !== "cluster";
  return (
    <>
      {hasAlarm && (
        <p class="notice bad">
          <a href={linkTo("cluster")}>{t("hasAlarm")}</a>
        </p>
      )}
      {!writes && notice(t("readOnly"))}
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
