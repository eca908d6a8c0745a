/** The buttons that solve an alarm. */

import { t } from "../../messages";
import { type Alarm, type Cluster, disarm, freeSpace } from "../../server/cluster";
import { Button } from "../../ui/button";
import { FormButton } from "../../ui/dialog";
import { notify } from "../../ui/toasts";
import { openMemberDialog } from "./member-dialogs";
import { nameOf } from "./members";

export function AlarmButtons({ alarm, cluster }: { alarm: Alarm; cluster: Cluster }) {
  return alarm === "NOSPACE" ? <FreeSpace /> : <Repair cluster={cluster} />;
}

function FreeSpace() {
  return (
    <FormButton
      title={t("freeSpace")}
      busy="compacting"
      isDangerous
      onSubmit={(_, signal) => freeSpace(signal).then(() => notify(t("spaceFreed")))}
    >
      <p>{t("freeSpaceWarning")}</p>
    </FormButton>
  );
}

/** A member is offered for removal only if the majority is not suspected. */
function Repair({ cluster }: { cluster: Cluster }) {
  const suspects = cluster.members.filter((member) => member.alarms?.includes("CORRUPT"));
  const isMinority = 2 * suspects.length < cluster.members.length;
  return (
    <>
      {suspects.map(
        (member) =>
          isMinority &&
          member.id !== cluster.local && (
            <Button
              key={member.id}
              label={t("removeNamed", { name: nameOf(member) })}
              onClick={() => openMemberDialog("remove", member)}
            />
          ),
      )}
      <FormButton
        title={t("disarm")}
        isDangerous
        onSubmit={() => disarm("CORRUPT").then(() => notify(t("alarmDisarmed")))}
      >
        <p>{t("disarmWarning")}</p>
      </FormButton>
    </>
  );
}
