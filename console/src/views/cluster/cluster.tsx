/** The view Cluster: alarms, members and maintenance. */

import { useState } from "preact/hooks";
import { sizeText, t } from "../../messages";
import {
  type Cluster,
  cluster,
  compact,
  consoleOf,
  defragment,
  type Member,
  snapshot,
} from "../../server/cluster";
import { mayManage, rightsIn } from "../../server/session";
import { download, Facts, Field, Table } from "../../ui/controls";
import { FormButton } from "../../ui/dialog";
import { useAction, useLoad } from "../../ui/hooks";
import { Await, Busy, Problem } from "../../ui/status";
import { Alarms, nameOf } from "./alarms";

export function ClusterView() {
  const loaded = useLoad(cluster, [], 2000);
  const columns = [t("name"), t("state"), t("version"), t("lag"), t("inUse"), t("fileSize")];
  return (
    <div class="page">
      <Await loaded={loaded} busy="loadingMembers">
        {(found) => (
          <>
            <Alarms cluster={found} />
            <Facts
              facts={[
                [t("clusterVersion"), found.cluster_version],
                [t("revision"), found.revision],
                [
                  t("compactedRevision"),
                  String(Math.max(1, Number(found.compacted_revision ?? 0))),
                ],
              ]}
            />
            <h2>{t("members")}</h2>
            <Table label={t("members")} columns={columns}>
              {found.members
                .toSorted((a, b) => nameOf(a).localeCompare(nameOf(b)))
                .map((member) => (
                  <MemberRow key={member.id} member={member} cluster={found} />
                ))}
            </Table>
            {rightsIn("v3").isRoot && <Maintenance revision={found.revision} />}
          </>
        )}
      </Await>
    </div>
  );
}

function MemberRow({ member, cluster }: { member: Member; cluster: Cluster }) {
  const role =
    member.id === cluster.leader ? "leader" : member.is_learner ? "isLearner" : "follower";
  const state = member.version ? role : "unreachable";
  const [used, quota] = [sizeText(Number(member.used_bytes ?? 0)), Number(member.quota_bytes ?? 0)];
  const figure = (text: string) => (member.has_figures ? text : "–");
  const link = member.id !== cluster.local && member.has_figures && consoleOf(member);
  return (
    <tr>
      <th scope="row">
        {link ? <a href={link}>{nameOf(member)}</a> : nameOf(member)}{" "}
        {member.id === cluster.local && <small>{t("thisMember")}</small>}
        <small class="name block">{BigInt(member.id).toString(16)}</small>
      </th>
      <td>
        <span
          class={`tag ${state === "leader" ? "created" : state === "unreachable" ? "deleted" : ""}`}
        >
          {t(state)}
        </span>
      </td>
      <td>{member.version ? `${member.version} (${member.has_figures ? "etch" : "Go"})` : "–"}</td>
      <td>{figure(member.lag ?? "0")}</td>
      <td>{figure(quota > 0 ? t("ofQuota", { used, quota: sizeText(quota) }) : used)}</td>
      <td>{figure(sizeText(Number(member.database_bytes ?? 0)))}</td>
    </tr>
  );
}

function Maintenance({ revision }: { revision: string }) {
  const action = useAction();
  const [bytes, setBytes] = useState(0);
  const save = () =>
    action.run(async (signal) =>
      download(`snapshot-${revision}.db`, await snapshot(setBytes, signal)),
    );
  return (
    <>
      <h2>{t("maintenance")}</h2>
      <div class="row">
        <button type="button" onClick={save}>
          {t("snapshot")}
        </button>
        {mayManage("v3") && (
          <>
            <FormButton
              title={t("compact")}
              busy="compacting"
              isDangerous
              onSubmit={(field, signal) => compact(field("revision"), signal)}
            >
              <RevisionField revision={revision} />
            </FormButton>
            <FormButton
              title={t("defragment")}
              busy="defragmenting"
              onSubmit={(_, signal) => defragment(signal)}
            >
              <p>{t("defragmentNote")}</p>
            </FormButton>
          </>
        )}
        {action.isRunning && <Busy text={t("snapshotProgress", { size: sizeText(bytes) })} />}
      </div>
      <Problem error={action.error} />
    </>
  );
}

/** Keeps the revision at which the dialog was opened, while the store moves on. */
function RevisionField({ revision }: { revision: string }) {
  const [first] = useState(revision);
  return (
    <Field
      label={t("revision")}
      hint={t("compactWarning")}
      name="revision"
      type="number"
      min={1}
      max={revision}
      defaultValue={first}
      required
    />
  );
}
