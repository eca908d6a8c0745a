/** The changes of a key, each with its differences from the value before. */

import { Editor } from "../../editor/editor";
import { t } from "../../messages";
import { type Bytes, NO_BYTES } from "../../model/bytes";
import { formatsOf, isTextFormat, type TextFormat, toEditor } from "../../model/formats";
import { Refusal } from "../../model/refusal";
import { only } from "../../model/spans";
import { decode, history, type Item, type PastChange } from "../../server/browse";
import { mayWrite, reloadViews } from "../../server/session";
import { useAction, useLoad } from "../../ui/hooks";
import { go, linkWith, parameter, store } from "../../ui/route";
import { Await, Busy, Problem } from "../../ui/status";
import { replace } from "./drafts";

export function History({ name, stored }: { name: Bytes; stored: Item | null }) {
  const before = Number(parameter("before")) || 0;
  const loaded = useLoad(() => history(store.value.name, name, before), [name, before]);
  const label = ({ revision, isDelete, isCompacted }: PastChange) =>
    t(isDelete ? "deletedAt" : isCompacted ? "compactedAt" : "changeAt", {
      revision: String(revision),
    });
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
                  {label(it)}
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
  const action = useAction();
  const restore = (value: Bytes) =>
    action.run(async () => {
      if (await replace(store.value, name, stored, value))
        return go(linkWith({ revision: "", before: "" }));
      reloadViews();
      throw new Refusal("changedAgain");
    });
  return (
    <Await loaded={loaded} busy="loadingValue">
      {({ value, texts: [left = "", right = ""], format }) => (
        <>
          {value !== undefined &&
            value !== stored?.value &&
            mayWrite(store.value.name, only(name)) && (
              <div class="row">
                <button type="button" onClick={() => restore(value)}>
                  {t("restore")}
                </button>
                {action.isRunning && <Busy text={t("saving")} />}
              </div>
            )}
          <Problem error={action.error} />
          <Editor
            label={t("after")}
            text={right}
            format={format}
            left={{ label: t("before"), text: left }}
          />
        </>
      )}
    </Await>
  );
}

/** Reads the values before and after a change, in a format that suits both. */
async function compare(key: Bytes, change: PastChange) {
  const [previous] = change.isCompacted
    ? []
    : (await history(store.value.name, key, change.revision)).changes;
  const revisions = [previous, change].map((it) => (it && !it.isDelete ? it.revision : 0));
  const items = await Promise.all(revisions.map((it) => (it ? store.value.get(key, it) : null)));
  const value = items[1]?.value;
  const lists = items.flatMap((item) => (item ? [formatsOf(key, item.value)] : []));
  const common = (lists.at(-1) ?? []).filter((format) =>
    lists.every((list) => list.includes(format)),
  );
  if (common[0] === "kubernetes" && store.value.name === "v3") {
    const texts = await Promise.all(
      revisions.map(async (it) => (it ? (await decode(key, it)).yaml : "")),
    );
    if (!texts.includes(undefined)) return { value, texts, format: "yaml" as TextFormat };
  }
  const format = common.find(isTextFormat) ?? "hex";
  return { value, texts: items.map((item) => toEditor(item?.value ?? NO_BYTES, format)), format };
}
