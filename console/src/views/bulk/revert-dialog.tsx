/** Reverts a folder to a point in time, or reverts one change. */

import { useState } from "preact/hooks";
import { type MessageName, t } from "../../messages";
import { type Bytes, toText } from "../../model/bytes";
import { type Moment, parseMoment } from "../../model/moments";
import { Refusal } from "../../model/refusal";
import { quoted } from "../../model/shell";
import type { Target } from "../../model/spans";
import { etcdctl } from "../../server/etcdctl";
import { type Chosen, planRevert, planRevertChange } from "../../server/revert";
import { Button } from "../../ui/button";
import { Field } from "../../ui/controls";
import { Dialog } from "../../ui/dialog";
import { Command, Notice } from "../../ui/layout";
import { store } from "../../ui/route";
import { clockText } from "../../ui/time";
import { UnreadV2 } from "../unread-v2";
import { type Ends, PlanDialog } from "./plan-dialog";
import { subjectText } from "./subject";

const PROPOSALS = ["fiveMinutesAgo", "anHourAgo", "aDayAgo"] as const;
/** The refusals after which only etcdctl helps, with the flags that it needs then. */
const FOR_ETCDCTL: Partial<Record<MessageName, string>> = {
  revertCompacted: ' --from "$ETCD_ARCHIVE_URL"',
  momentCompacted: ' --from "$ETCD_ARCHIVE_URL"',
  tooMuch: "",
};

/** Asks for a time or revision. */
export function RevertDialog({ target, ...ends }: Ends & { target: Target }) {
  // The moment stays as it was at the first preview, although "5 minutes ago" moves on.
  const [typed, setTyped] = useState<{ text: string; moment?: Moment }>({ text: "" });
  const [picks, setPicks] = useState(0);
  const subject = subjectText({ targets: [target] });
  if (store.value.name === "v2") {
    return (
      <Dialog title={t("revertFolder")} subject={subject} onClose={ends.onClose}>
        <div class="stack">
          <Notice>{t("revertNeedsV3")}</Notice>
          <div class="row end">
            <Button label={t("close")} onClick={ends.onClose} />
          </div>
        </div>
      </Dialog>
    );
  }
  const plan = async (signal: AbortSignal) => {
    typed.moment ??= parseMoment(typed.text, Date.now());
    return planRevert(target, typed.moment, signal);
  };
  return (
    <PlanDialog
      title={t("revertFolder")}
      subject={subject}
      doneText="doneRevert"
      plan={plan}
      typed={[typed]}
      choices={[picks]}
      isReady={typed.text !== ""}
      remarks={(plan, error) =>
        plan ? <Choice {...plan.chosen} /> : advice(error, target, typed.moment)
      }
      {...ends}
    >
      <UnreadV2 prefix={target.key} reason="v2UnreadRevert" />
      <Field
        label={t("revertTo")}
        hint={t("revertToHint")}
        value={typed.text}
        required
        onInput={(event) => setTyped({ text: event.currentTarget.value })}
      />
      <div class="row">
        {PROPOSALS.map((name) => (
          <Button
            key={name}
            label={t(name)}
            onClick={() => {
              setTyped({ text: t(name) });
              setPicks(picks + 1);
            }}
          />
        ))}
      </div>
    </PlanDialog>
  );
}

/** A row in the list of changes under `prefix`. */
export interface ChangeRow {
  prefix: Bytes;
  key: Bytes;
  revision: number;
}

/** Reverts the row's key, and the other listed keys that the same request changed. */
export function RevertChangeDialog({ row, ...ends }: Ends & { row: ChangeRow }) {
  const { prefix, key, revision } = row;
  return (
    <PlanDialog
      title={t("revertFolder")}
      subject={t("subjectRevision", { revision: String(revision) })}
      doneText="doneRevert"
      plan={(signal) => planRevertChange(prefix, revision, signal)}
      isReady
      remarks={(plan, error) =>
        plan ? (
          <Notice>{t("revertChangeNote")}</Notice>
        ) : (
          advice(error, { key, isFolder: false }, { revision: revision - 1 })
        )
      }
      {...ends}
    />
  );
}

function advice(error: unknown, target: Target, moment?: Moment) {
  const flags = error instanceof Refusal ? FOR_ETCDCTL[error.text] : undefined;
  const command = moment && flags !== undefined && commandOf(target, moment, flags);
  return command && <Command text={command} />;
}

function Choice({ revision, unixMs, disordered }: Chosen) {
  const values = { revision: String(revision), time: unixMs ? clockText(unixMs) : "" };
  return (
    <Notice tone={disordered ? "warn" : "info"}>
      <p>{t(unixMs ? "backToTime" : "backToRevision", values)}</p>
      {disordered ? <p>{t("revisionsDisordered", { count: disordered })}</p> : null}
    </Notice>
  );
}

/** Returns nothing for a name that cannot be typed into a shell. */
function commandOf({ key, isFolder }: Target, moment: Moment, flags: string): string | null {
  const text = toText(key);
  if (text === null || /\p{Cc}/u.test(text)) return null;
  const to =
    "revision" in moment
      ? `--to-revision ${moment.revision}`
      : `--to-time ${new Date(moment.ms).toISOString()}`;
  const isRoot = text === "" || text === "/";
  const range = isFolder ? `--prefix ${isRoot ? "--allow-root " : ""}` : "";
  const endOfFlags = text.startsWith("-") ? "-- " : "";
  return `${etcdctl()} revert${flags} ${to} ${range}${endOfFlags}${quoted(text)}`;
}
