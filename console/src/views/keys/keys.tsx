/** The view Keys: the list on the left, a key or folder on the right. */

import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { type MessageName, t } from "../../messages";
import { type Bytes, fromText, parse, show, toText } from "../../model/bytes";
import { Refusal } from "../../model/refusal";
import { foldersAbove, outermost, parentOf, spanOf, type Target } from "../../model/spans";
import { generation, mayWrite, reloadViews, rightsIn } from "../../server/session";
import { Check, Field, ParameterField } from "../../ui/controls";
import { FormButton } from "../../ui/dialog";
import { go, linkWith, parameter, store } from "../../ui/route";
import { Problem } from "../../ui/status";
import { BulkDialog, openBulk } from "../bulk/requests";
import { Actions } from "./actions";
import { FolderDetail, KeyDetail } from "./detail";
import { KeyTree, type Selection } from "./key-tree";
import { Listing } from "./listing";

export function Keys() {
  const prefix = parameter("prefix") || store.value.root;
  const pattern = toText(parameter("search")) ?? "";
  const options = ["flat", "regex", "case", "keysOnly"].map((name) => Boolean(parameter(name)));
  const listing = useMemo(() => {
    const [isFlat, is_regex, matchesCase, isKeysOnly] = options;
    const query = { pattern, is_regex, ignores_case: !matchesCase, searches_values: !isKeysOnly };
    return new Listing(store.value.name, prefix, pattern || isFlat ? query : null);
  }, [prefix, pattern, ...options]);
  const [selection, setSelection] = useState<Selection>(new Map());
  const key = parameter("key") || parameter("folder");
  const shown = key ? { key, isFolder: !parameter("key") } : null;

  useLayoutEffect(() => setSelection(new Map()), [listing]);
  useEffect(() => generation.subscribe((now) => listing.refresh(now)), [listing]);
  useEffect(() => {
    for (const folder of shown ? foldersAbove(parentOf(shown)) : []) {
      if (folder.length > prefix.length) listing.setOpen(folder, true);
    }
  }, [listing, key]);

  const selected = outermost([...selection.values()]);
  const onShow = ({ key, isFolder }: Target) =>
    go(
      linkWith({
        key: isFolder ? "" : key,
        folder: isFolder ? key : "",
        tab: "",
        revision: "",
        before: "",
      }),
    );
  const onDelete = (target: Target) => {
    const targets = selected.length > 0 ? selected : [target];
    if (targets.every((it) => mayWrite(store.value.name, spanOf(it))))
      openBulk({ kind: "delete", targets });
  };
  void listing.version.value;
  const { entries, next, error, searched } = listing.top;
  const isEmpty = entries.length === 0 && next === null;
  return (
    <div class={parameter("key") ? "keys shows-key" : "keys"}>
      <section class="list" aria-label={t("keys")}>
        <Toolbar
          pattern={pattern}
          folder={shown?.isFolder ? shown.key : shown ? parentOf(shown) : prefix}
        />
        {selected.length > 0 && (
          <div class="notice">
            <b role="status">{t("selected", { count: selection.size })}</b>
            <Actions targets={selected} />
            <button type="button" onClick={() => setSelection(new Map())}>
              {t("clearSelection")}
            </button>
          </div>
        )}
        <Problem error={error} />
        <small role="status">
          {pattern
            ? searched > 0 && t("searchResult", { found: entries.length, count: searched })
            : isEmpty && t("noKeys")}
        </small>
        {!isEmpty && (
          <KeyTree
            key={listing}
            listing={listing}
            shown={shown}
            selection={selection}
            onSelect={setSelection}
            onShow={onShow}
            onDelete={onDelete}
          />
        )}
      </section>
      <section class="detail" aria-label={t("details")}>
        {shown && !shown.isFolder ? (
          <KeyDetail key={key} name={key} />
        ) : (
          <FolderDetail prefix={key || prefix} />
        )}
      </section>
      <BulkDialog onDone={() => setSelection(new Map())} />
    </div>
  );
}

function Toolbar({ pattern, folder }: { pattern: string; folder: Bytes }) {
  const search = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (search.current) search.current.value = pattern;
  }, [pattern]);
  const submit = (changed = {}) =>
    go(linkWith({ search: fromText(search.current?.value ?? ""), ...changed }));
  const option = (label: MessageName, name: string, isInverse = false) => (
    <Check
      label={t(label)}
      checked={Boolean(parameter(name)) !== isInverse}
      onChange={(checked) => submit({ [name]: checked !== isInverse ? "1" : "" })}
    />
  );
  const create = async (field: (name: string) => string) => {
    const key = parse(field("key"));
    if (!key) throw new Refusal("emptyKey");
    go(linkWith({ key, folder: "", tab: "" }));
  };
  const { writes, writable } = rightsIn(store.value.name);
  return (
    <>
      <div class="row bottom">
        <ParameterField label={t("prefix")} name="prefix" />
        <button type="button" onClick={reloadViews}>
          {t("refresh")}
        </button>
        {writes && writable.length > 0 && (
          <FormButton title={t("newKey")} confirm={t("create")} onSubmit={create}>
            <Field
              label={t("key")}
              name="key"
              defaultValue={show(folder)}
              hint={t("keyHint")}
              required
            />
          </FormButton>
        )}
      </div>
      <search>
        <form
          class="row"
          onSubmit={(event) => {
            event.preventDefault();
            submit();
          }}
        >
          <input
            ref={search}
            type="search"
            aria-label={t("searchHint")}
            placeholder={t("searchHint")}
            spellcheck={false}
            onInput={(event) => event.currentTarget.value === "" && submit()}
          />
          <button type="submit">{t("search")}</button>
        </form>
      </search>
      <div class="row">
        {option("inValues", "keysOnly", true)}
        {option("regex", "regex")}
        {option("matchCase", "case")}
        {option("flatList", "flat")}
      </div>
    </>
  );
}
