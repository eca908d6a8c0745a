/** The view Locks: who holds each lock or leads each election, and who waits. */

import { Lock } from "lucide";
import { useState } from "preact/hooks";
import { t } from "../messages";
import { type Bytes, show, showShort } from "../model/bytes";
import { Refusal } from "../model/refusal";
import { only } from "../model/spans";
import { etcdctl } from "../server/etcdctl";
import { type Lock as LockQueue, lease, leaseHex, locks } from "../server/leases";
import { revokeAsShown } from "../server/revoke";
import { mayWrite } from "../server/session";
import { Button } from "../ui/button";
import { ParameterField, Table } from "../ui/controls";
import { FormDialog } from "../ui/dialog";
import { useLoad } from "../ui/hooks";
import { Command, Empty } from "../ui/layout";
import { parameter } from "../ui/route";
import { Masked } from "../ui/secret";
import { Await } from "../ui/status";
import { notify } from "../ui/toasts";
import { VirtualList } from "../ui/virtual-list";
import { keyLink, LeaseLink } from "./leases";
import { UnreadV2 } from "./unread-v2";

/** A lock, and the lease of its holder. */
interface Held {
  name: Bytes;
  id: string;
}

export function Locks() {
  const prefix = parameter("prefix");
  const loaded = useLoad(() => locks(prefix), [prefix], 2000);
  // The dialog stays with the holder for which it was opened, whoever holds the lock by then.
  const [releasing, setReleasing] = useState<Held>();
  const columns = [t("name"), t("place"), t("lease"), t("sinceRevision"), t("value"), t("actions")];
  return (
    <div class="page locks">
      <div class="row">
        <ParameterField label={t("prefix")} name="prefix" />
      </div>
      <UnreadV2 prefix={prefix} reason="v2UnreadLocks" />
      <Await loaded={loaded} busy="loadingLocks">
        {({ locks, isCut }) => (
          <>
            {isCut && <p class="notice warn">{t("locksCut")}</p>}
            {locks.length === 0 ? (
              <Empty icon={Lock} title={t("noLocks")}>
                <p>{t("locksAre")}</p>
                <Command text={`${etcdctl()} lock /locks/demo sleep 60`} />
              </Empty>
            ) : (
              <Table label={t("locks")} columns={columns}>
                {locks.map((lock) => (
                  <Queue key={lock.name} lock={lock} onRelease={setReleasing} />
                ))}
              </Table>
            )}
          </>
        )}
      </Await>
      {releasing && <Release {...releasing} onClose={() => setReleasing(undefined)} />}
    </div>
  );
}

function Queue({ lock, onRelease }: { lock: LockQueue; onRelease: (held: Held) => void }) {
  const { name, contenders, blocker } = lock;
  return contenders.map(({ lease, revision, value }, at) => {
    const place = blocker === undefined ? at : at + 1;
    return (
      <tr key={lease}>
        {at === 0 && (
          <th scope="row" class="name" rowSpan={contenders.length}>
            {showShort(name)}
          </th>
        )}
        <td>
          <span class={place ? "tag" : "tag good"}>{t(place ? "waits" : "holds", { place })}</span>
          {at === 0 && blocker !== undefined && (
            <small class="block">
              {blocker ? t("waitsBehind", { key: showShort(blocker) }) : t("waitsBehindHidden")}
            </small>
          )}
        </td>
        <td>
          <LeaseLink id={lease} />
        </td>
        <td>{revision}</td>
        <td class="name">
          <Masked name={name} value={value}>
            {show(value)}
          </Masked>
        </td>
        <td class="row-actions">
          {place === 0 && mayWrite("v3", only(keyOf({ name, id: lease }))) && (
            <Button label={t("release")} onClick={() => onRelease({ name, id: lease })} />
          )}
        </td>
      </tr>
    );
  });
}

const keyOf = ({ name, id }: Held): Bytes => `${name}/${leaseHex(id)}` as Bytes;

function Release({ onClose, ...held }: Held & { onClose: () => void }) {
  const loaded = useLoad(() => lease(held.id), [held.id]);
  const [name, key] = [showShort(held.name), keyOf(held)];
  const release = async () => {
    if (loaded.value === undefined) throw new Refusal("leaseChanged");
    if (!loaded.value?.keys.includes(key)) throw new Refusal("noLongerHolds");
    await revokeAsShown(loaded.value);
    notify(t("lockReleased", { name }));
  };
  return (
    <FormDialog
      title={t("release")}
      subject={name}
      isDangerous
      onSubmit={release}
      onClose={onClose}
    >
      <p>
        {t("releaseWarning", { id: leaseHex(held.id) })} {t("cannotBeUndone")}
      </p>
      <Await loaded={loaded} busy="loadingLeases">
        {(found) => {
          const others = found?.keys.filter((it) => it !== key) ?? [];
          return (
            others.length > 0 && (
              <>
                <p>{t("releaseDeletes", { count: others.length })}</p>
                <VirtualList label={t("keys")} items={others}>
                  {keyLink}
                </VirtualList>
              </>
            )
          );
        }}
      </Await>
    </FormDialog>
  );
}
