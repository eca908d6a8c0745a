/** The changes of a key, each with its differences from the value before, or from any other. */

import "./history.css";
import { RotateCcw } from "lucide";
import { Editor } from "../../editor/editor";
import { t } from "../../messages";
import { type Bytes, NO_BYTES, showShort } from "../../model/bytes";
import { formatsOf, isTextFormat, type TextFormat, toEditor } from "../../model/formats";
import { Refusal } from "../../model/refusal";
import { only } from "../../model/spans";
import { decode, history, type Item, type PastChange } from "../../server/browse";
import { type Author, changes } from "../../server/changes";
import { isLockKey } from "../../server/leases";
import { generation, mayWrite, reloadViews } from "../../server/session";
import { commit } from "../../server/undo";
import { missingDirectories } from "../../server/v2";
import { endedLeases } from "../../server/v3";
import { AuthorName } from "../../ui/author";
import { Button } from "../../ui/button";
import { Select } from "../../ui/controls";
import { useAction, useLoad, useRead } from "../../ui/hooks";
import { go, linkWith, parameter, store } from "../../ui/route";
import { SecretPane, useSecret } from "../../ui/secret";
import { Await, Busy, Problem } from "../../ui/status";
import { Time } from "../../ui/time";
import { ActionTag, type ListedChange } from "../change-list";

export function History({ name, stored }: { name: Bytes; stored: Item | null }) {
  const before = Number(parameter("before")) || 0;
  const loaded = useRead(() => withAuthors(name, before), [name, before], {
    version: generation.value + (stored?.revision ?? 0),
  });
  const label = ({ revision, isDelete, isCompacted, isUncertain }: PastChange, hasTag: boolean) => {
    const values = { revision: String(revision) };
    if (isUncertain) return t("directoryDeletedAt", values);
    if (isDelete && !hasTag) return t("deletedAt", values);
    return t(isCompacted ? "compactedAt" : "changeAt", values);
  };
  return (
    <Await loaded={loaded} busy="loadingHistory">
      {({ changes, next }) => {
        const at = Math.max(
          0,
          changes.findIndex((it) => String(it.revision) === parameter("revision")),
        );
        const change = changes[at];
        return (
          <div class="history">
            <nav aria-label={t("history")}>
              {before > 0 && <a href={linkWith({ before: "", revision: "" })}>{t("newest")}</a>}
              {changes.map((it) => (
                <a
                  key={it.revision}
                  href={linkWith({ revision: String(it.revision) })}
                  aria-current={it === change}
                >
                  {it.author && (
                    <span class="row apart">
                      <Time ms={it.author.unixMs} />
                      <ActionTag action={it.author.action} />
                    </span>
                  )}
                  <small>
                    {label(it, Boolean(it.author))}
                    {it.author && (
                      <>
                        {" "}
                        · <AuthorName of={it.author} />
                      </>
                    )}
                  </small>
                </a>
              ))}
              {next > 0 && (
                <a href={linkWith({ before: String(next), revision: "" })}>{t("older")}</a>
              )}
            </nav>
            <div class="value">
              {change ? (
                <>
                  <ComparedWith changes={changes.filter((it) => it !== change)} />
                  <Differences name={name} stored={stored} change={change} />
                </>
              ) : (
                !next && <p>{t("noHistory")}</p>
              )}
            </div>
          </div>
        );
      }}
    </Await>
  );
}

/** The choice stays while the user turns the pages, so that any two revisions can be compared. */
function ComparedWith({ changes }: { changes: PastChange[] }) {
  const chosen: string = parameter("against");
  const revisions = new Set([chosen, ...changes.map((it) => String(it.revision))].filter(Boolean));
  return (
    <Select
      label={t("compareWith")}
      options={[
        ["", t("previousChange")],
        ...[...revisions].map((revision) => [revision, t("changeAt", { revision })] as const),
      ]}
      value={chosen}
      onChange={(against) => go(linkWith({ against }))}
    />
  );
}

function Differences({
  name,
  stored,
  change,
}: {
  name: Bytes;
  stored: Item | null;
  change: PastChange;
}) {
  const against = Number(parameter("against")) || 0;
  const loaded = useLoad(() => compare(name, change, against), [name, change.revision, against]);
  const [oldItem, newItem] = loaded.value?.items ?? [];
  const secret = useSecret([name], [oldItem?.value, newItem?.value]);
  const action = useAction();
  const restore = (past: Item) =>
    action.run(async (signal) => {
      // A key that exists keeps its expiry. One that comes back gets the one that it had.
      const { value } = past;
      const { lease } = stored ?? past;
      const ttl = stored ? "kept" : past.ttl;
      if (!stored) await checkMayReturn(past, signal);
      const put = { kind: "put", key: name, value, base: stored, lease, ttl } as const;
      if (await commit(store.value, [[put]], t("valueRestored", { key: showShort(name) })))
        return go(linkWith({ revision: "", before: "", against: "" }));
      reloadViews();
      throw new Refusal("changedAgain");
    });
  return (
    <Await loaded={loaded} busy="loadingValue">
      {({ revisions, items, texts: [left = "", right = ""], format }) => (
        <>
          <div class="sides">
            {items.map((past, side) => (
              <div key={side}>
                {past && past.value !== stored?.value && mayWrite(store.value.name, only(name)) && (
                  <Button
                    label={t("restore", { revision: String(revisions[side]) })}
                    icon={RotateCcw}
                    onClick={() => restore(past)}
                  />
                )}
              </div>
            ))}
          </div>
          {action.isRunning && <Busy text={t("saving")} />}
          <Problem error={action.error} />
          <SecretPane secret={secret}>
            <Editor
              label={t("after")}
              text={right}
              format={format}
              left={{ label: t("before"), text: left }}
            />
          </SecretPane>
        </>
      )}
    </Await>
  );
}

/** Refuses to bring back a key that would outlive its lease or directory, or that was a lock's. */
async function checkMayReturn(past: Item, signal: AbortSignal): Promise<void> {
  if ((await endedLeases([past], signal)).size > 0) throw new Refusal("restoreExpired");
  if (isLockKey(past.key, past.lease)) throw new Refusal("restoreLock");
  const [missing] = store.value.name === "v2" ? await missingDirectories([past.key], signal) : [];
  if (missing) throw new Refusal("restoreHomeless", { key: showShort(missing) });
}

/** Reads a page of a key's changes. */
async function withAuthors(key: Bytes, before: number) {
  const { name } = store.value;
  const range = { before: before ? { revision: String(before) } : undefined, limit: 100 };
  const [page, known] = await Promise.all([
    history(name, key, before),
    changes(name, { key, isFolder: false }, range),
  ]);
  const authorOf = (change: PastChange): (Author & Pick<ListedChange, "action">) | undefined =>
    known.changes.find((it) =>
      change.isCompacted ? it.revision <= change.revision : it.revision === change.revision,
    );
  return { ...page, changes: page.changes.map((it) => ({ ...it, author: authorOf(it) })) };
}

/** Reads the values of a change and of the revision `against`, by default the change before it. */
async function compare(key: Bytes, change: PastChange, against: number) {
  const [previous] =
    against || change.isCompacted
      ? []
      : (await history(store.value.name, key, change.revision)).changes;
  const revisions = [against || (previous?.revision ?? 0), change.revision].sort((a, b) => a - b);
  const isAbsent = (revision: number) =>
    !revision || [previous, change].some((it) => it?.revision === revision && it.isDelete);
  const items = await Promise.all(
    revisions.map((it) => (isAbsent(it) ? null : store.value.get(key, it))),
  );
  const lists = items.flatMap((item) => (item ? [formatsOf(key, item.value)] : []));
  const common = (lists.at(-1) ?? []).filter((format) =>
    lists.every((list) => list.includes(format)),
  );
  if (common[0] === "kubernetes" && store.value.name === "v3") {
    const texts = await Promise.all(
      revisions.map(async (it, side) => (items[side] ? (await decode(key, it)).yaml : "")),
    );
    if (!texts.includes(undefined))
      return { revisions, items, texts, format: "yaml" as TextFormat };
  }
  const format = common.find(isTextFormat) ?? "hex";
  return {
    revisions,
    items,
    texts: items.map((item) => toEditor(item?.value ?? NO_BYTES, format)),
    format,
  };
}
