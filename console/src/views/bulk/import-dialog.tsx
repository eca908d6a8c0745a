/** Imports keys from a file, from pasted text, or from the console of another cluster. */

import { useId, useState } from "preact/hooks";
import { t } from "../../messages";
import { type Bytes, parse, showKey } from "../../model/bytes";
import { decodeFile, ENCODINGS, type Encoding } from "../../model/encodings";
import {
  formatOfFile,
  formatOfText,
  IMPORT_FORMATS,
  type ImportFormat,
  type Pair,
  readFile,
} from "../../model/files";
import { BYTES_MAX, limiter, tooMuch } from "../../model/limits";
import { importedNames, withSeparator } from "../../model/places";
import { asFolder } from "../../model/spans";
import { planWrites } from "../../server/plans";
import { Check, Field, Select } from "../../ui/controls";
import { Notice } from "../../ui/layout";
import { store } from "../../ui/route";
import { FORMAT_NAMES } from "./export-dialog";
import type { Received } from "./handover";
import { type Ends, PlanDialog } from "./plan-dialog";

/** `prefix` is the folder that it proposes. With `received`, it asks for no file. */
export function ImportDialog({
  prefix,
  received,
  ...ends
}: Ends & { prefix: Bytes; received?: Received }) {
  const [file, setFile] = useState<File>();
  const [text, setText] = useState("");
  const [encoding, setEncoding] = useState<Encoding | "">("");
  const [chosenFormat, setFormat] = useState<ImportFormat>();
  const [seenFormat, setSeenFormat] = useState<ImportFormat>("json");
  const [folder, setFolder] = useState(showKey(prefix));
  const [cut, setCut] = useState("");
  const [replaces, setReplaces] = useState(false);
  const id = useId();
  const into = (store.value.name === "v2" ? asFolder : withSeparator)(parse(folder));

  const read = async (): Promise<Pair[]> => {
    if (file && file.size > BYTES_MAX) throw tooMuch();
    const bytes = file && new Uint8Array(await file.arrayBuffer());
    const content = bytes ? decodeFile(bytes, encoding || undefined) : text;
    const format = chosenFormat ?? formatOfText(content);
    setSeenFormat(format);
    return readFile(content, format);
  };
  const plan = async (signal: AbortSignal) => {
    const pairs = received?.pairs ?? (await read());
    pairs.forEach(limiter());
    signal.throwIfAborted();
    const names = pairs.map((pair) => pair.key);
    const keys = importedNames(names, into, parse(cut));
    const writes = pairs.map(({ value }, at) => ({ key: keys[at] as Bytes, value }));
    return planWrites(store.value, writes, { replaces, moves: false }, signal);
  };
  const onFile = (picked?: File) => {
    setFile(picked);
    setFormat(formatOfFile(picked?.name ?? ""));
    setEncoding("");
  };
  const encodings = Object.entries(ENCODINGS) as [Encoding, string][];

  return (
    <PlanDialog
      title={t("import")}
      subject={
        folder
          ? t("subjectInto", { folder: showKey(into) })
          : t("subjectIntoStore", { store: store.value.name })
      }
      doneText="doneImport"
      plan={plan}
      typed={[text, folder, cut]}
      choices={[file, encoding, chosenFormat, replaces]}
      isReady={Boolean(received ?? file ?? text)}
      {...ends}
    >
      {received ? (
        <Notice tone="warn">{t("received", { origin: received.origin })}</Notice>
      ) : (
        <>
          <div class="plan-fields">
            <Field
              label={t("file")}
              type="file"
              onChange={(event) => onFile(event.currentTarget.files?.[0])}
            />
            <Select
              label={t("format")}
              options={IMPORT_FORMATS.map((it) => [it, FORMAT_NAMES[it]])}
              value={chosenFormat ?? (file ? seenFormat : formatOfText(text))}
              onChange={setFormat}
            />
            {file && (
              <Select<Encoding | "">
                label={t("encoding")}
                options={[["", t("encodingUnicode")], ...encodings]}
                value={encoding}
                onChange={setEncoding}
              />
            )}
          </div>
          {!file && (
            <div class="field">
              <label for={id}>{t("content")}</label>
              <textarea
                id={id}
                rows={5}
                spellcheck={false}
                aria-describedby={`${id}-hint`}
                value={text}
                onInput={(event) => setText(event.currentTarget.value)}
              />
              <small id={`${id}-hint`}>{t("contentHint")}</small>
            </div>
          )}
        </>
      )}
      <div class="plan-fields">
        <Field
          label={t("intoFolder")}
          value={folder}
          onInput={(event) => setFolder(event.currentTarget.value)}
        />
        <Field
          label={t("cutPrefix")}
          value={cut}
          onInput={(event) => setCut(event.currentTarget.value)}
        />
      </div>
      <Check label={t("replaceExisting")} checked={replaces} onChange={setReplaces} />
    </PlanDialog>
  );
}
