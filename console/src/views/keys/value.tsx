/** Shows and edits the value of a key. */

import { signal } from "@preact/signals";
import { Download, EyeOff, FileUp, Save } from "lucide";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { Editor } from "../../editor/editor";
import { t } from "../../messages";
import { type Bytes, fromArray, NO_BYTES, show, showShort, toArray } from "../../model/bytes";
import {
  type Format,
  formatsOf,
  imageUrl,
  isTextFormat,
  type TextFormat,
  toEditor,
} from "../../model/formats";
import { unusualEnds } from "../../model/line-ends";
import { Refusal } from "../../model/refusal";
import { only } from "../../model/spans";
import { decode, type Item } from "../../server/browse";
import { generation, mayWrite, rightsIn, session } from "../../server/session";
import { Button } from "../../ui/button";
import { download, Select } from "../../ui/controls";
import { FormButton } from "../../ui/dialog";
import { useAction, useRead } from "../../ui/hooks";
import { Notice, Tag } from "../../ui/layout";
import { store } from "../../ui/route";
import { SecretPane, useSecret } from "../../ui/secret";
import { Await, Busy, Problem } from "../../ui/status";
import {
  bytesOf,
  type Draft,
  draftOf,
  isTooLargeToKeep,
  merged,
  newDraft,
  save,
  setDraft,
} from "./drafts";
import { ExpiryFields, expiryOf } from "./expiry";

/** The key whose editor takes the focus as soon as it is there. */
export const keyToFocus = signal<Bytes | null>(null);

/** Kubernetes notes there who has set which field, which is often most of an object. */
const MANAGED_FIELDS = "managedFields";

export function ValueEditor({ name, loaded }: { name: Bytes; loaded: Item | null }) {
  // After a save, the editor must not fall back to the old value until the key is loaded again.
  const [newer, setNewer] = useState<{ item: Item | null; than: Item | null }>();
  // A read that has begun before the save may still bring the old value.
  const isBehind =
    newer && (newer.than === loaded || (loaded && loaded.revision < (newer.item?.revision ?? 0)));
  const stored = isBehind ? newer.item : loaded;
  useLayoutEffect(() => {
    if (!isBehind) setNewer(undefined);
  }, [loaded]);
  const typed = draftOf(store.value, name);
  // A write that has kept the value, such as that of a new TTL, is no conflict.
  const isSameValue = typed?.base?.value === stored?.value;
  const draft = typed && isSameValue ? { ...typed, base: stored } : typed;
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
    [draft?.base?.value, draft?.format, draft?.conflict],
  );
  const [isSaved, setSaved] = useState(false);
  const secret = useSecret([name], [stored?.value, draft?.text]);
  const action = useAction();
  const file = useRef<HTMLInputElement>(null);
  // While the login has ended, the editor stays as it is.
  const isWritable =
    mayWrite(store.value.name, only(name)) || !rightsIn(store.value.name).isAdmitted;

  const change = (next: Draft | null) => {
    setSaved(false);
    // The editor must not vanish while the user types a secret.
    if (!secret.isMasked) secret.reveal();
    setDraft(store.value, name, next);
  };
  const onEdit = (text: string) => {
    if (!current) return;
    const isUndone =
      stored &&
      isSameValue &&
      current.original === stored.value &&
      text === unchanged?.text &&
      !current.conflict;
    choose(current.format);
    change(isUndone ? null : { ...current, text });
  };
  const takesFocus = () => {
    if (keyToFocus.peek() !== name) return false;
    keyToFocus.value = null;
    return true;
  };
  const ends = useMemo(() => unusualEnds(unchanged?.text ?? ""), [unchanged]);
  const saveAs = async (version: Draft) => {
    choose(version.format);
    const onStored = (item: Item | null) => setNewer({ item, than: loaded });
    setSaved(await save(store.value, name, version, onStored));
  };
  // Only the conflict's own button settles it, so that a repeated Save cannot.
  const maySave = isWritable && Boolean(draft ? !draft.conflict : !stored);
  const onSave = () => {
    if (current && maySave) action.run(() => saveAs(current));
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
      const fitting = formatsOf(name, bytes).find(isTextFormat) as TextFormat;
      change({ ...draft, ...newDraft(draft ? draft.base : stored, bytes, fitting) });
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
          hidesLabel
          options={formats.map((it) => [it, t(it)])}
          value={format}
          onChange={onFormat}
        />
        {ends && <Tag>{ends}</Tag>}
        {!isWritable && <Tag>{t("readOnlyKey")}</Tag>}
        {stored && (
          <Button
            label={t("download")}
            icon={Download}
            kind="quiet"
            hidesLabel
            onClick={() => download(show(name), toArray(stored.value))}
          />
        )}
        {isWritable && (
          <>
            <Button
              label={t("loadFile")}
              icon={FileUp}
              kind="quiet"
              hidesLabel
              onClick={() => file.current?.click()}
            />
            <input ref={file} type="file" hidden onChange={onFile} />
          </>
        )}
        {secret.isSecret && !secret.isMasked && (
          <Button
            label={t("hideSecret")}
            icon={EyeOff}
            kind="quiet"
            hidesLabel
            onClick={secret.hide}
          />
        )}
        <div class="row end saving">
          {action.isRunning ? (
            <Busy text={t("saving")} />
          ) : (
            <small role="status">
              {draft ? t("unsaved") : !stored ? t("absent") : isSaved && t("saved")}
            </small>
          )}
          {draft && <Button label={t("discard")} kind="quiet" onClick={() => change(null)} />}
          {isWritable && (
            <Button
              label={t("save")}
              icon={Save}
              kind="primary"
              aria-disabled={!maySave}
              onClick={onSave}
            />
          )}
        </div>
      </div>
      <Problem error={action.error} />
      {draft?.conflict && (
        // The key takes the focus from the button when the next conflict follows.
        <Notice key={draft.base?.revision} tone="warn" role="alert">
          <span>{t(draft.conflict)}</span>
          {draft.conflict === "conflictDeleted" ? (
            <FormButton
              title={t("recreateKey")}
              subject={showShort(name)}
              onSubmit={async (field) => saveAs({ ...draft, expiry: expiryOf(field) })}
            >
              <ExpiryFields first="ttl" />
            </FormButton>
          ) : (
            <Button label={t("saveReviewed")} onClick={() => action.run(() => saveAs(draft))} />
          )}
        </Notice>
      )}
      <SecretPane secret={secret}>
        {format === "image" && <img class="stored" src={imageUrl(value)} alt={t("storedImage")} />}
        {format === "kubernetes" && stored && <KubernetesObject item={stored} />}
        {current && (
          <Editor
            label={t(typeof theirs === "string" ? "yours" : "value")}
            text={current.text}
            format={current.format}
            left={typeof theirs === "string" ? { label: t("theirs"), text: theirs } : undefined}
            onChange={isWritable ? onEdit : undefined}
            foldedField={possible.includes("kubernetes") ? MANAGED_FIELDS : undefined}
            takesFocus={takesFocus}
          />
        )}
      </SecretPane>
      {/* These stand below the editor, so that it does not move while the user types. */}
      {draft && !isSameValue && !action.isRunning && (
        <Notice tone="warn" role="alert">
          {t(stored ? "changedWhileEditing" : "deletedWhileEditing")}
          {stored && (
            <Button
              label={t("mergeTheirs")}
              onClick={() => action.run(async () => change(merged(draft, stored)))}
            />
          )}
        </Notice>
      )}
      {draft && isTooLargeToKeep(store.value, name) && (
        <Notice role="status">{t("editTooLargeToKeep")}</Notice>
      )}
    </div>
  );
}

function KubernetesObject({ item }: { item: Item }) {
  // The item's own revision may be before the last compaction, so the current value is decoded.
  const loaded = useRead(() => decode(item.key, 0), [item.key], {
    version: item.revision + generation.value,
  });
  return (
    <Await loaded={loaded} busy="loadingValue">
      {({ yaml, encrypted_with, damage = "" }) =>
        yaml ? (
          <Editor label={t("value")} text={yaml} format="yaml" foldedField={MANAGED_FIELDS} />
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
