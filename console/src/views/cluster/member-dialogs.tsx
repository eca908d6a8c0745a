/** The dialogs that add, start, promote and remove a member, or make it the leader. */

import { signal } from "@preact/signals";
import { useEffect, useState } from "preact/hooks";
import { t } from "../../messages";
import { Refusal } from "../../model/refusal";
import {
  addMember,
  type Cluster,
  disarm,
  type Member,
  makeLeader,
  promoteMember,
  removeMember,
} from "../../server/cluster";
import { Button } from "../../ui/button";
import { Check, Field } from "../../ui/controls";
import { Dialog, FormDialog } from "../../ui/dialog";
import { Command, Notice } from "../../ui/layout";
import { Problem } from "../../ui/status";
import { notify } from "../../ui/toasts";
import { clientUrlBeside, startCommand } from "./commands";
import { hasFinding, nameOf, quorumOf } from "./members";

type Kind = "start" | "promote" | "lead" | "remove";
type Props = { cluster: Cluster; member: Member };

const opened = signal<{ kind: "add" } | { kind: Kind; member: Member } | null>(null);

export function openAddDialog(): void {
  opened.value = { kind: "add" };
}

export function openMemberDialog(kind: Kind, member: Member): void {
  opened.value = { kind, member };
}

function close(): void {
  opened.value = null;
}

/** Shows the dialog that is open, if any. */
export function MemberDialog({ cluster }: { cluster: Cluster }) {
  useEffect(() => close, []);
  if (!opened.value) return null;
  if (opened.value.kind === "add") return <Add cluster={cluster} />;
  const Shown = { start: Start, promote: Promote, lead: Lead, remove: Remove }[opened.value.kind];
  return <Shown cluster={cluster} member={opened.value.member} />;
}

/** The cluster learns a member's name only when that starts. Until then, the browser keeps it. */
const placeOfName = ({ id }: Member): string => `etch-member-${id}`;

const plannedName = (member: Member): string =>
  member.name || localStorage.getItem(placeOfName(member)) || nameOf(member);

const isTaken = (name: string, members: Member[]): boolean =>
  members.some((member) => plannedName(member) === name);

function Add({ cluster }: { cluster: Cluster }) {
  const [isLearner, setLearner] = useState(true);
  const add = async (field: (name: string) => string) => {
    const [name, url] = [field("name"), field("url").trim()];
    if (isTaken(name, cluster.members)) throw new Refusal("nameTaken", { name });
    const member = await addMember(url, isLearner);
    localStorage.setItem(placeOfName(member), name);
    notify(t("memberAdded", { name }));
    openMemberDialog("start", member);
  };
  return (
    <FormDialog
      title={t("addMember")}
      onSubmit={add}
      onClose={() => opened.value?.kind === "add" && close()}
    >
      <Field
        label={t("name")}
        name="name"
        pattern="[^=,\s]+"
        title={t("memberNameRule")}
        required
      />
      <Field
        label={t("peerUrl")}
        hint={t("peerUrlHint")}
        name="url"
        placeholder="http://10.0.0.14:2380"
        required
      />
      <Check label={t("asLearner")} checked={isLearner} onChange={setLearner} />
      {isLearner ? (
        <small>{t("learnerNote")}</small>
      ) : (
        <QuorumAfter
          cluster={cluster}
          members={[...cluster.members, { id: "" }]}
          lead={t("voterNote")}
        />
      )}
    </FormDialog>
  );
}

function Start({ cluster, member }: Props) {
  const [name, setName] = useState(plannedName(member));
  const [clientUrl, setClientUrl] = useState(clientUrlBeside(member.peer_urls?.[0] ?? ""));
  const others = cluster.members.filter(({ id }) => id !== member.id);
  const members = [...others, member];
  return (
    <Dialog title={t("startMember")} subject={name} isWide onClose={close}>
      <div class="stack">
        <p>{t("startNote")}</p>
        <div class="row">
          <Field
            label={t("name")}
            value={name}
            onInput={(event) => setName(event.currentTarget.value)}
          />
          <Field
            label={t("clientUrl")}
            hint={t("clientUrlHint")}
            value={clientUrl}
            onInput={(event) => setClientUrl(event.currentTarget.value)}
          />
        </div>
        {isTaken(name, others) ? (
          <Problem error={new Refusal("nameTaken", { name })} />
        ) : (
          <Command text={startCommand({ ...cluster, members }, member, name, clientUrl)} />
        )}
        {member.is_learner && <p>{t("promoteLater")}</p>}
        <div class="row end">
          <Button label={t("close")} onClick={close} />
        </div>
      </div>
    </Dialog>
  );
}

function Promote({ cluster, member }: Props) {
  const name = nameOf(member);
  const members = cluster.members.map((it) =>
    it.id === member.id ? { ...it, is_learner: false } : it,
  );
  return (
    <FormDialog
      title={t("promote")}
      subject={name}
      onSubmit={() => promoteMember(member.id).then(() => notify(t("memberPromoted", { name })))}
      onClose={close}
    >
      <QuorumAfter cluster={cluster} members={members} lead={t("promoteNote")} />
    </FormDialog>
  );
}

function Lead({ member }: Props) {
  const name = nameOf(member);
  return (
    <FormDialog
      title={t("handOver")}
      subject={name}
      confirm={t("makeLeader")}
      onSubmit={() => makeLeader(member.id).then(() => notify(t("leaderMoved", { name })))}
      onClose={close}
    >
      <p>{t("makeLeaderNote")}</p>
    </FormDialog>
  );
}

function Remove({ cluster, member }: Props) {
  const name = nameOf(member);
  const others = cluster.members.filter(({ id }) => id !== member.id);
  // The alarm of a member that is gone would count for all the others.
  const ownAlarms = member.id === cluster.local ? [] : (member.alarms ?? []);
  const remove = async () => {
    await removeMember(member.id);
    for (const alarm of ownAlarms) await disarm(alarm, member.id);
    notify(t("memberRemoved", { name }));
  };
  return (
    <FormDialog
      title={t("removeMember")}
      subject={name}
      isDangerous
      onSubmit={remove}
      onClose={close}
    >
      <p>{t("removeMemberWarning")}</p>
      {ownAlarms.length > 0 && <p>{t("removeDisarms")}</p>}
      {member.id === cluster.local && <Notice tone="warn">{t("removeLocalWarning")}</Notice>}
      {member.is_learner ? (
        <p>{t("learnerHasNoVote")}</p>
      ) : (
        <QuorumAfter cluster={cluster} members={others} />
      )}
    </FormDialog>
  );
}

/** Says what a change does to the quorum. `members` are those after it. */
function QuorumAfter(props: { cluster: Cluster; members: Member[]; lead?: string }) {
  const { cluster, members, lead } = props;
  if (hasFinding(cluster, "partition", "unchecked", "slow-disk", "damaged", "unready"))
    return (
      <Notice tone="warn">
        <p>
          {lead} <b>{t("thenUnknown")}</b>
        </p>
      </Notice>
    );
  const quorum = quorumOf(members);
  const { spare } = quorum;
  const outcome = spare < 0 ? "thenNoQuorum" : spare === 0 ? "thenNoneMayFail" : "thenMayFail";
  return (
    <Notice tone={spare < 0 ? "bad" : spare === 0 ? "warn" : "info"}>
      <p>
        {lead} {t("quorumAfter", { ...quorum })} <b>{t(outcome, { count: spare })}</b>
      </p>
    </Notice>
  );
}
