/** The view Locks: who holds each lock or leads each election, and who waits. */

import { Lock } from "lucide";
import { t } from "../messages";
import { show, showShort } from "../model/bytes";
import { etcdctl } from "../server/etcdctl";
import { locks } from "../server/leases";
import { ParameterField, Table } from "../ui/controls";
import { useLoad } from "../ui/hooks";
import { Command, Empty } from "../ui/layout";
import { parameter } from "../ui/route";
import { Masked } from "../ui/secret";
import { Await } from "../ui/status";
import { LeaseLink } from "./leases";
import { UnreadV2 } from "./unread-v2";

export function Locks() {
  const prefix = parameter("prefix");
  const loaded = useLoad(() => locks(prefix), [prefix], 2000);
  const columns = [t("name"), t("place"), t("lease"), t("sinceRevision"), t("value")];
  return (
    <div class="page">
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
                {locks.flatMap(({ name, contenders }) =>
                  contenders.map(({ lease, revision, value }, place) => (
                    <tr key={`${name}/${lease}`}>
                      {place === 0 && (
                        <th scope="row" class="name" rowSpan={contenders.length}>
                          {showShort(name)}
                        </th>
                      )}
                      <td>
                        <span class={place ? "tag" : "tag good"}>
                          {t(place ? "waits" : "holds", { place })}
                        </span>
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
                    </tr>
                  )),
                )}
              </Table>
            )}
          </>
        )}
      </Await>
    </div>
  );
}
