/** Imports keys from a file, from pasted text, or from the console of another cluster. */

import { useId, useState } from "preact/hooks";
import { t } from "../../messages";
import { type Bytes, join, parse, show, slice } from "../../model/bytes";
import {
  decodeFile,
  FILE_FORMATS,
  type FileFormat,
  formatOfFile,
  readFile,
} from "../../model/files";
import { BYTES_MAX, KEYS_MAX, planWrites, tooMuch } from "../../server/plans";
import { Check, Field, Select } from "../../ui/controls";
import { store } from "../../ui/route";
import type { Received } from "./handover";
import { type Ends, PlanDialog } from "./plan-dialog";

export function ImportDialog({
  prefix,
  received,
  ...ends
}: Ends & { prefix: Bytes; received?: Received }) {
  const [file, setFile] = useState<File>();
  const [text, setText] = useState("");
  const [format, setFormat] = useState<FileFormat>("json");
  const [start, setStart] = useState(show(prefix));
  const [replaces, setReplaces] = useState(false);
  const id = useId();

  const plan = async (signal: AbortSignal) => {
    if (file && file.size > BYTES_MAX) throw tooMuch();
    const content = file ? decodeFile(new Uint8Array(await file.arrayBuffer()), format) : text;
    const pairs = received?.pairs ?? (await readFile(content, format));
    if (pairs.length > KEYS_MAX) throw tooMuch();
    const before = parse(start);
    const writes = pairs.map(({ key, value }) => ({
      key: join(before, before.endsWith("/") && key.startsWith("/") ? slice(key, 1) : key),
      value,
    }));
    return planWrites(store.value, writes, { replaces, moves: false }, signal);
  };
  const onFile = (picked?: File) => {
    setFile(picked);
    setFormat(formatOfFile(picked?.name ?? "") ?? format);
  };

  return (
    <PlanDialog
      title={t("import")}
      plan={plan}
      inputs={[file, text, format, start, replaces]}
      {...ends}
    >
      {received ? (
        <p class="notice warn">{t("received", { origin: received.origin })}</p>
      ) : (
        <>
          <div class="row bottom">
            <Field
              label={t("file")}
              type="file"
              onChange={(event) => onFile(event.currentTarget.files?.[0])}
            />
            <Select
              label={t("format")}
              options={FILE_FORMATS.map((it) => [it, t(it)])}
              value={format}
              onChange={setFormat}
            />
          </div>
          <div class="field" hidden={Boolean(file)}>
            <label for={id}>{t("content")}</label>
            <textarea
              id={id}
              rows={5}
              spellcheck={false}
              value={text}
              onInput={(event) => setText(event.currentTarget.value)}
            />
          </div>
        </>
      )}
      <Field
        label={t("addPrefix")}
        value={start}
        onInput={(event) => setStart(event.currentTarget.value)}
      />
      <Check label={t("replaceExisting")} checked={replaces} onChange={setReplaces} />
    </PlanDialog>
  );
}
