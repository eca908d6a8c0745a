/** The view Leases: a page of them, or one with all of its keys. */

import { Timer, Trash2 } from "lucide";
import { durationText, t } from "../messages";
import { type Bytes, NO_BYTES, showShort } from "../model/bytes";
import { only } from "../model/spans";
import { etcdctl } from "../server/etcdctl";
import { lease, leaseHex, leases, parseLeaseId } from "../server/leases";
import { hasLock, revokeWithUndo } from "../server/revoke";
import { mayWrite, rightsIn } from "../server/session";
import { Button } from "../ui/button";
import { Countdown, Facts, Field, Table } from "../ui/controls";
import { FormButton } from "../ui/dialog";
import { useAction, useLoad } from "../ui/hooks";
import { Command, Empty, Meter } from "../ui/layout";
import { go, linkTo, parameter } from "../ui/route";
import { Await, Problem } from "../ui/status";
import { VirtualList } from "../ui/virtual-list";
import { UnreadV2 } from "./unread-v2";

const REFRESH_MS = 2000;

export function Leases() {
  const id = parameter("id");
  return /^-?\d+$/.test(id) ? <OneLease id={id} /> : <LeasePage after={parameter("after")} />;
}

export function LeaseLink({ id }: { id: string }) {
  return (
    <a class="name" href={linkTo("leases", { id })}>
      {leaseHex(id)}
    </a>
  );
}

export const keyLink = (key: Bytes) => (
  <a key={key} class="name" href={linkTo("keys", { key })}>
    {showShort(key)}
  </a>
);

function FindLease() {
  const action = useAction();
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const typed = String(new FormData(event.target as HTMLFormElement).get("id"));
    action.run(async () => go(linkTo("leases", { id: parseLeaseId(typed) })));
  };
  return (
    <>
      <form class="row bottom" onSubmit={submit}>
        <Field label={t("leaseIdField")} name="id" required />
        <Button type="submit" label={t("findLease")} />
      </form>
      <Problem error={action.error} />
    </>
  );
}

function LeasePage({ after }: { after: string }) {
  const loaded = useLoad(() => leases(after), [after], REFRESH_MS);
  return (
    <div class="page leases">
      <FindLease />
      <Await loaded={loaded} busy="loadingLeases" needsLeader>
        {({ leases, next }) => (
          <>
            {leases.length === 0 && (after || next) ? (
              <p role="status">{t("noLeasesOnPage")}</p>
            ) : leases.length === 0 ? (
              <>
                <UnreadV2 prefix={NO_BYTES} reason="v2UnreadLeases" />
                <Empty icon={Timer} title={t("noLeases")}>
                  <p>{t("leasesAre")}</p>
                  <Command text={`${etcdctl()} lease grant 60`} />
                </Empty>
              </>
            ) : (
              <Table
                label={t("leases")}
                columns={[t("lease"), t("expiresIn"), t("granted"), t("keys")]}
              >
                {leases.map(({ id, endsAt, grantedSeconds, keys, keyCount }) => (
                  <tr key={id}>
                    <td>
                      <LeaseLink id={id} />
                    </td>
                    <td>
                      <div class="time-left">
                        <Countdown endsAt={endsAt} />
                        <Meter
                          label={t("expiresIn")}
                          share={(endsAt - performance.now()) / 1000 / grantedSeconds}
                          text={durationText(
                            Math.max(0, Math.round((endsAt - performance.now()) / 1000)),
                          )}
                        />
                      </div>
                    </td>
                    <td>{durationText(grantedSeconds)}</td>
                    <td>
                      <div class="row">
                        {keys.map(keyLink)}
                        {keyCount > keys.length && t("andMore", { count: keyCount - keys.length })}
                      </div>
                    </td>
                  </tr>
                ))}
              </Table>
            )}
            <div class="row">
              {after && <a href={linkTo("leases")}>{t("firstPage")}</a>}
              {next && <a href={linkTo("leases", { after: next })}>{t("nextPage")}</a>}
            </div>
          </>
        )}
      </Await>
    </div>
  );
}

function OneLease({ id }: { id: string }) {
  const loaded = useLoad(() => lease(id), [id], REFRESH_MS);
  return (
    <div class="page fills">
      <h2 class="key">
        {t("lease")} {leaseHex(id)}
      </h2>
      <Await loaded={loaded} busy="loadingLeases" needsLeader>
        {(found) =>
          found ? (
            <>
              <div class="row apart">
                <Facts
                  facts={[
                    [t("expiresIn"), <Countdown key="left" endsAt={found.endsAt} />],
                    [t("granted"), durationText(found.grantedSeconds)],
                    [t("keys"), t("keyCount", { count: found.keyCount })],
                  ]}
                />
                {rightsIn("v3").writes && found.keys.every((key) => mayWrite("v3", only(key))) && (
                  <FormButton
                    title={t("revoke")}
                    subject={leaseHex(id)}
                    icon={Trash2}
                    isDangerous
                    onSubmit={() => revokeWithUndo(found)}
                  >
                    <p>{t("revokeWarning", { count: found.keyCount })}</p>
                    {hasLock(found) && <p>{t("cannotBeUndone")}</p>}
                  </FormButton>
                )}
              </div>
              <VirtualList label={t("keys")} items={found.keys}>
                {keyLink}
              </VirtualList>
            </>
          ) : (
            <p role="status">{t("leaseEnded")}</p>
          )
        }
      </Await>
    </div>
  );
}
