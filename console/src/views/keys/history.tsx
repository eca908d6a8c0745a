/** The changes of a key, each with its differences from the value before. */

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
import { generation, mayWrite, reloadViews } from "../../server/session";
import { commit } from "../../server/undo";
import { endedLeases } from "../../server/v3";
import { AuthorName } from "../../ui/author";
import { Button } from "../../ui/button";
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
                <Differences name={name} stored={stored} change={change} />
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

function Differences({
  name,
  stored,
  change,
}: {
  name: Bytes;
  stored: Item | null;
  change: PastChange;
}) {
  const loaded = useLoad(() => compare(name, change), [name, change.revision]);
  const [oldItem, newItem] = loaded.value?.items ?? [];
  const secret = useSecret([name], [oldItem?.value, newItem?.value]);
  const action = useAction();
  const restore = (past: Item) =>
    action.run(async () => {
      // A key that exists keeps its expiry. One that comes back gets the one that it had.
      const { value } = past;
      const { lease } = stored ?? past;
      const revision = stored?.revision ?? 0;
      const ttl = stored?.ttl ? ((await store.value.get(name))?.ttl ?? 0) : (stored ?? past).ttl;
      if (!stored && (await endedLeases([past], new AbortController().signal)).size > 0)
        throw new Refusal("restoreExpired");
      const put = { kind: "put", key: name, value, revision, lease, ttl } as const;
      if (await commit(store.value, [[put]], t("valueRestored", { key: showShort(name) })))
        return go(linkWith({ revision: "", before: "" }));
      reloadViews();
      throw new Refusal("changedAgain");
    });
  return (
    <Await loaded={loaded} busy="loadingValue">
      {({ past, texts: [left = "", right = ""], format }) => (
        <>
          {past && past.value !== stored?.value && mayWrite(store.value.name, only(name)) && (
            <div class="row">
              <Button
                label={t("restore")}
                icon={RotateCcw}
                kind="primary"
                onClick={() => restore(past)}
              />
              {action.isRunning && <Busy text={t("saving")} />}
            </div>
          )}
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

/** Reads the values before and after a change, in a format that suits both. */
async function compare(key: Bytes, change: PastChange) {
  const [previous] = change.isCompacted
    ? []
    : (await history(store.value.name, key, change.revision)).changes;
  const revisions = [previous, change].map((it) => (it && !it.isDelete ? it.revision : 0));
  const items = await Promise.all(revisions.map((it) => (it ? store.value.get(key, it) : null)));
  // A deletion offers the value that it has removed.
  const past = items[change.isDelete ? 0 : 1];
  const lists = items.flatMap((item) => (item ? [formatsOf(key, item.value)] : []));
  const common = (lists.at(-1) ?? []).filter((format) =>
    lists.every((list) => list.includes(format)),
  );
  if (common[0] === "kubernetes" && store.value.name === "v3") {
    const texts = await Promise.all(
      revisions.map(async (it) => (it ? (await decode(key, it)).yaml : "")),
    );
    if (!texts.includes(undefined)) return { past, items, texts, format: "yaml" as TextFormat };
  }
  const format = common.find(isTextFormat) ?? "hex";
  return {
    past,
    items,
    texts: items.map((item) => toEditor(item?.value ?? NO_BYTES, format)),
    format,
  };
}
