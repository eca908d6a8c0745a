/** The view Changes: who has changed what below a prefix, deleted keys included. */

import { ArrowUp, History, RotateCcw } from "lucide";
import { useLayoutEffect, useState } from "preact/hooks";
import { t } from "../messages";
import type { Bytes } from "../model/bytes";
import { below } from "../model/spans";
import { changes, type KeyChange, type Place } from "../server/changes";
import { mayWrite, reloadViews } from "../server/session";
import { Button } from "../ui/button";
import { ParameterField } from "../ui/controls";
import { useLive, useLoad } from "../ui/hooks";
import { Empty } from "../ui/layout";
import { linkWith, parameter, store } from "../ui/route";
import { Await } from "../ui/status";
import { BulkDialog, openBulk } from "./bulk/requests";
import { ChangeList, type ListedChange } from "./change-list";
import { UnreadV2 } from "./unread-v2";

const PAGE_CHANGES = 250;

export function Changes() {
  const { name, root } = store.value;
  const prefix = parameter("prefix") || root;
  const [revision, sub] = /^\d+\.\d+$/.exec(parameter("before"))?.[0].split(".") ?? [];
  const loaded = useLoad(
    (signal) => page(prefix, revision ? { revision, sub } : undefined, signal),
    [prefix, revision, sub],
  );
  // The list stays as it is while the user reads it, and the member is spared a scan of the prefix.
  const [newest, setNewest] = useState(0);
  useLayoutEffect(() => setNewest(0), [prefix]);
  useLive(name, prefix, ({ events }) => setNewest(events.at(-1)?.revision ?? newest));
  const hasNewer = !revision && loaded.value && newest > (loaded.value.changes[0]?.revision ?? 0);
  const mayRevert = name === "v3" && mayWrite(name, below(prefix));
  const whole = { key: prefix, isFolder: true };
  const revertToBefore = ({ key, revision }: ListedChange) =>
    openBulk({ kind: "revertChange", row: { prefix, key, revision } });
  return (
    <div class="page fills">
      <div class="row bottom">
        <ParameterField label={t("prefix")} name="prefix" />
        {mayRevert && Boolean(loaded.value?.changes.length) && (
          <Button
            label={t("revertToMoment")}
            icon={RotateCcw}
            onClick={() => openBulk({ kind: "revert", target: whole })}
          />
        )}
        {hasNewer && (
          <Button label={t("showNewer")} icon={ArrowUp} kind="primary" onClick={reloadViews} />
        )}
      </div>
      <Await loaded={loaded} busy="loadingHistory">
        {({ changes, next, compactedRevision }) => (
          <>
            {changes.length === 0 && <UnreadV2 prefix={prefix} reason="v2UnreadChanges" />}
            {changes.length > 0 ? (
              <ChangeList items={changes} onRevert={mayRevert ? revertToBefore : undefined} />
            ) : (
              <Empty icon={History} title={t("noChanges")}>
                <p>{t("noChangesHint")}</p>
              </Empty>
            )}
            <div class="row">
              {revision && <a href={linkWith({ before: "" })}>{t("newest")}</a>}
              {next && (
                <a href={linkWith({ before: `${next.revision ?? 0}.${next.sub ?? 0}` })}>
                  {t("older")}
                </a>
              )}
              {compactedRevision > 0 && (
                <small>{t("compactedUpTo", { revision: String(compactedRevision) })}</small>
              )}
            </div>
          </>
        )}
      </Await>
      <BulkDialog onDone={reloadViews} />
    </div>
  );
}

/** Reads until there are changes, or no older ones. */
async function page(prefix: Bytes, before: Place | undefined, signal: AbortSignal) {
  let found: { changes: KeyChange[]; next?: Place; compactedRevision: number } | undefined;
  do {
    signal.throwIfAborted();
    const range = { before: found?.next ?? before, limit: PAGE_CHANGES };
    found = await changes(store.value.name, { key: prefix, isFolder: true }, range);
  } while (found.changes.length === 0 && found.next);
  return found;
}
