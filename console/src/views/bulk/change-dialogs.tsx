/** Deleting, copying and moving within one store. */

import { useState } from "preact/hooks";
import { t } from "../../messages";
import { join, parse, show, slice } from "../../model/bytes";
import { Refusal } from "../../model/refusal";
import { asFolder, commonParent, type Target } from "../../model/spans";
import { collect, planDelete, planWrites } from "../../server/plans";
import { Check, Field } from "../../ui/controls";
import { store } from "../../ui/route";
import { type Ends, PlanDialog } from "./plan-dialog";

export function DeleteDialog({ targets, ...ends }: Ends & { targets: Target[] }) {
  const plan = (signal: AbortSignal) => planDelete(store.value, targets, signal);
  return <PlanDialog title={t("delete")} plan={plan} inputs={[]} deletes {...ends} />;
}

/** One target gets a new name; several get a new folder in place of the one that they share. */
export function TransferDialog({
  targets,
  moves,
  ...ends
}: Ends & { targets: Target[]; moves: boolean }) {
  const single = targets.length === 1 ? targets[0] : undefined;
  const source = single?.key ?? commonParent(targets);
  const [destination, setDestination] = useState(show(source));
  const [replaces, setReplaces] = useState(false);
  const plan = async (signal: AbortSignal) => {
    const isFolder = !single || (single.isFolder && source === asFolder(source));
    const start = isFolder ? asFolder(parse(destination)) : parse(destination);
    const holder = moves && targets.find((it) => it.isFolder && start.startsWith(it.key));
    if (holder) throw new Refusal("intoItself", { key: show(holder.key) });
    const writes = (await collect(store.value, targets, signal)).map((item) => ({
      key: join(start, slice(item.key, source.length)),
      value: item.value,
      source: item,
    }));
    return planWrites(store.value, writes, { replaces, moves }, signal);
  };
  return (
    <PlanDialog
      title={t(moves ? "move" : "duplicate")}
      plan={plan}
      inputs={[destination, replaces]}
      {...ends}
    >
      <Field
        label={t("destination")}
        hint={t("keyHint")}
        value={destination}
        onInput={(event) => setDestination(event.currentTarget.value)}
      />
      <Check label={t("replaceExisting")} checked={replaces} onChange={setReplaces} />
    </PlanDialog>
  );
}
