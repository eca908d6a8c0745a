/** Shows and edits the value of a key. */

import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { Editor } from "../../editor/editor";
import { t } from "../../messages";
import { type Bytes, fromArray, NO_BYTES, toArray } from "../../model/bytes";
import {
  type Format,
  formatsOf,
  imageUrl,
  isTextFormat,
  type TextFormat,
  toEditor,
} from "../../model/formats";
import { Refusal } from "../../model/refusal";
import { only } from "../../model/spans";
import { decode, type Item } from "../../server/browse";
import { mayWrite, rightsIn, session } from "../../server/session";
import { download, Select } from "../../ui/controls";
import { useAction, useLoad } from "../../ui/hooks";
import { store } from "../../ui/route";
import { Await, Busy, Problem } from "../../ui/status";
import { bytesOf, type Draft, draftOf, newDraft, save, setDraft } from "./drafts";

export function ValueEditor({ name, loaded }: { name: Bytes; loaded: Item | null }) {
  // After a save, the editor must not fall back to the old value until the key is loaded again.
  const [newer, setNewer] = useState<{ item: Item | null; than: Item | null }>();
  const stored = newer && newer.than === loaded ? newer.item : loaded;
  useLayoutEffect(() => setNewer(undefined), [loaded]);
  const draft = draftOf(store.value, name);
  const value = draft?.original ?? stored?.value ?? NO_BYTES;
  const possible = useMemo(() => formatsOf(name, value), [value]);
  const formats = possible.filter(
    (it) => isTextFormat(it) || (!draft && (it === "image" || store.value.name === "v3")),
  );
  const [chosen, choose] = useState<Format | null>(null);
  const format = draft?.format ?? formats.find((it) => it === chosen) ?? formats[0] ?? "hex";
  const textFormat = isTextFormat(format) ? format : null;
  const unchanged = useMemo(
    () => textFormat && newDraft(stored, value, textFormat),
    [stored, value, textFormat],
  );
  const current = draft ?? unchanged;
  const theirs = useMemo(
    () => draft?.conflict && draft.base && toEditor(draft.base.value, draft.format),
    [draft?.base, draft?.format, draft?.conflict],
  );
  const [isSaved, setSaved] = useState(false);
  const action = useAction();
  const file = useRef<HTMLInputElement>(null);
  // While the login has ended, the editor stays as it is.
  const isWritable =
    mayWrite(store.value.name, only(name)) || !rightsIn(store.value.name).isAdmitted;

  const change = (next: Draft | null) => {
    setSaved(false);
    setDraft(store.value, name, next);
  };
  const onSave = () => {
    if (!current || !isWritable || (stored && !draft)) return;
    choose(current.format);
    const onStored = (item: Item | null) => setNewer({ item, than: loaded });
    action.run(async () => setSaved(await save(store.value, name, current, onStored)));
  };
  const onFormat = (next: Format) =>
    action.run(async () => {
      choose(next);
      if (!draft || !isTextFormat(next)) return;
      const bytes = bytesOf(draft);
      const fitting = formatsOf(name, bytes).includes(next) ? next : "hex";
      change({ ...draft, ...newDraft(draft.base, bytes, fitting) });
    });
  const onFile = () =>
    action.run(async () => {
      const picked = file.current?.files?.[0];
      if (!picked) return;
      if (picked.size > (session.value?.maxRequestBytes ?? 0)) throw new Refusal("tooLarge");
      const bytes = fromArray(new Uint8Array(await picked.arrayBuffer()));
      change(
        newDraft(
          draft ? draft.base : stored,
          bytes,
          formatsOf(name, bytes).find(isTextFormat) as TextFormat,
        ),
      );
      if (file.current) file.current.value = "";
    });
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key !== "s" || !(event.ctrlKey || event.metaKey)) return;
    event.preventDefault();
    onSave();
  };

  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: a shortcut for the button Save
    <div class="value" onKeyDown={onKeyDown}>
      <div class="row">
        <Select
          label={t("format")}
          options={formats.map((it) => [it, t(it)])}
          value={format}
          onChange={onFormat}
        />
        {isWritable && (
          <>
            <button
              type="button"
              class="primary"
              aria-disabled={Boolean(stored && !draft)}
              onClick={onSave}
            >
              {t("save")}
            </button>
            <button type="button" onClick={() => file.current?.click()}>
              {t("loadFile")}
            </button>
            <input ref={file} type="file" hidden onChange={onFile} />
          </>
        )}
        {stored && (
          <button type="button" onClick={() => download(name, toArray(stored.value))}>
            {t("download")}
          </button>
        )}
        {draft && (
          <button type="button" onClick={() => change(null)}>
            {t("discard")}
          </button>
        )}
        {action.isRunning ? (
          <Busy text={t("saving")} />
        ) : (
          <small role="status">
            {draft ? t("unsaved") : !stored ? t("absent") : isSaved && t("saved")}
          </small>
        )}
      </div>
      <Problem error={action.error} />
      {draft?.conflict && (
        <p class="notice warn" role="alert">
          {t(draft.conflict)}
        </p>
      )}
      {format === "image" && <img class="stored" src={imageUrl(value)} alt={t("storedImage")} />}
      {format === "kubernetes" && stored && <KubernetesObject item={stored} />}
      {current && (
        <Editor
          label={t(typeof theirs === "string" ? "yours" : "value")}
          text={current.text}
          format={current.format}
          left={typeof theirs === "string" ? { label: t("theirs"), text: theirs } : undefined}
          onChange={isWritable ? (text) => change({ ...current, text }) : undefined}
        />
      )}
    </div>
  );
}

function KubernetesObject({ item }: { item: Item }) {
  // The item's own revision may be before the last compaction, so the current value is decoded.
  const loaded = useLoad(() => decode(item.key, 0), [item.key, item.revision]);
  return (
    <Await loaded={loaded} busy="loadingValue">
      {({ yaml, encrypted_with, damage = "" }) =>
        yaml ? (
          <Editor label={t("value")} text={yaml} format="yaml" />
        ) : (
          <p class="notice">
            {encrypted_with
              ? t("encrypted", { provider: encrypted_with })
              : t("damaged", { reason: damage })}
          </p>
        )
      }
    </Await>
  );
}
