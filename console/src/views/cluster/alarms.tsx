/** The alarms of the cluster, each with the button that solves it. */

import { t } from "../../messages";
import {
  type Alarm,
  type Cluster,
  disarm,
  freeSpace,
  type Member,
  removeMember,
} from "../../server/cluster";
import { mayManage } from "../../server/session";
import { FormButton } from "../../ui/dialog";

export const nameOf = (member: Member): string => member.name || BigInt(member.id).toString(16);

export function Alarms({ cluster }: { cluster: Cluster }) {
  const alarm = (kind: Alarm) => {
    const members = cluster.members.filter((member) => member.alarms?.includes(kind));
    return (
      members.length > 0 && (
        <div class="notice bad" role="alert">
          <span>{t(kind, { names: members.map(nameOf).sort().join(", ") })}</span>
          {mayManage("v3") &&
            (kind === "NOSPACE" ? <FreeSpace /> : <Repair suspects={members} cluster={cluster} />)}
        </div>
      )
    );
  };
  return (
    <>
      {alarm("CORRUPT")}
      {alarm("NOSPACE")}
    </>
  );
}

function FreeSpace() {
  return (
    <FormButton
      title={t("freeSpace")}
      busy="compacting"
      isDangerous
      onSubmit={(_, signal) => freeSpace(signal)}
    >
      <p>{t("freeSpaceWarning")}</p>
    </FormButton>
  );
}

/** A member is offered for removal only if the majority is not suspected. */
function Repair({ suspects, cluster }: { suspects: Member[]; cluster: Cluster }) {
  const isMinority = 2 * suspects.length < cluster.members.length;
  const remove = (id: string) => removeMember(id).then(() => disarm("CORRUPT", id));
  return (
    <>
      {suspects.map(
        (member) =>
          isMinority &&
          member.id !== cluster.local && (
            <FormButton
              key={member.id}
              title={t("removeMember", { name: nameOf(member) })}
              isDangerous
              onSubmit={() => remove(member.id)}
            >
              <p>{t("removeMemberWarning")}</p>
            </FormButton>
          ),
      )}
      <FormButton title={t("disarm")} isDangerous onSubmit={() => disarm("CORRUPT")}>
        <p>{t("disarmWarning")}</p>
      </FormButton>
    </>
  );
}
