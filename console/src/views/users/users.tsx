/** The view Users: the user's own permissions, or for root all users and roles. */

import { Shield, ShieldQuestionMark } from "lucide";
import { useState } from "preact/hooks";
import { t } from "../../messages";
import { type Grant, named, showName } from "../../model/access";
import { parse } from "../../model/bytes";
import { permitted } from "../../server/accounts";
import { mayManage, rightsIn } from "../../server/session";
import { Field } from "../../ui/controls";
import { useAction } from "../../ui/hooks";
import { Card, Notice } from "../../ui/layout";
import { store } from "../../ui/route";
import { Await, Busy, Problem } from "../../ui/status";
import { authOffText, grantText } from "./effects";
import { EnableAuth } from "./enable-auth";
import { OwnPassword } from "./own-password";
import { RoleTable, UserTable } from "./tables";
import { useAccounts } from "./use-accounts";

export function Users() {
  const { name } = store.value;
  const { isRoot, user, readable, writable } = rightsIn(name);
  const own: Grant[] = [
    ...readable.map((span) => ({ span, access: "READ" as const })),
    ...writable.map((span) => ({ span, access: "WRITE" as const })),
  ];
  return (
    <div class="page">
      <OwnPassword />
      {isRoot ? (
        <Accounts />
      ) : (
        <Card title={t("yourPermissions")} icon={Shield}>
          <ul class="row">
            {own.map(grantText).map((text) => (
              <li key={text} class="tag">
                {text}
              </li>
            ))}
          </ul>
        </Card>
      )}
      {(isRoot || user) && <Question user={user} isRoot={isRoot} />}
    </div>
  );
}

function Accounts() {
  const { name } = store.value;
  const loaded = useAccounts();
  return (
    <Await loaded={loaded} busy="loadingUsers" needsLeader>
      {(list) => (
        <>
          {!rightsIn(name).isAuthOn && (
            <Notice tone="warn">
              <span>{authOffText()}</span>
              {mayManage(name) && named(list.users, "root") && <EnableAuth list={list} />}
            </Notice>
          )}
          <UserTable list={list} />
          <RoleTable list={list} />
        </>
      )}
    </Await>
  );
}

/** "May X read Y?", answered by the server's own rules. */
function Question({ user, isRoot }: { user: string; isRoot: boolean }) {
  const action = useAction();
  const [answer, setAnswer] = useState<{
    user: string;
    reading: string[];
    writing: string[];
  } | null>(null);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const data = new FormData(event.target as HTMLFormElement);
    const [user, key] = [String(data.get("user")), parse(String(data.get("key")))];
    setAnswer(null);
    action.run(async () => setAnswer({ user, ...(await permitted(store.value.name, user, key)) }));
  };
  const sentence = (
    roles: string[],
    yes: "mayRead" | "mayWrite",
    no: "mayNotRead" | "mayNotWrite",
  ) =>
    t(roles.length > 0 ? yes : no, {
      user: showName(answer?.user ?? ""),
      roles: roles.map(showName).join(", "),
    });
  return (
    <Card title={t("mayQuestion")} icon={ShieldQuestionMark}>
      <form class="row bottom" onSubmit={submit} onInput={() => setAnswer(null)}>
        <Field label={t("userName")} name="user" defaultValue={user} readOnly={!isRoot} required />
        <Field label={t("key")} name="key" required />
        <button type="submit">{t("check")}</button>
      </form>
      <Problem error={action.error} />
      {action.isRunning && <Busy text={t("working")} />}
      <p role="status">
        {answer &&
          `${sentence(answer.reading, "mayRead", "mayNotRead")} ${sentence(answer.writing, "mayWrite", "mayNotWrite")}`}
      </p>
    </Card>
  );
}
