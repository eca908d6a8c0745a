/** Exports keys to a file, or to the console of another cluster. */

import { Download, ExternalLink } from "lucide";
import { useState } from "preact/hooks";
import { t } from "../../messages";
import type { Bytes } from "../../model/bytes";
import {
  EXPORT_FORMATS,
  type ExportFormat,
  type ImportFormat,
  type Pair,
  writeFile,
} from "../../model/files";
import { exportName, renamed } from "../../model/places";
import { commonParent, foldersAbove, type Target } from "../../model/spans";
import { collect } from "../../server/plans";
import { isDirectory, type Stored } from "../../server/store";
import { Button } from "../../ui/button";
import { download, Field, Select } from "../../ui/controls";
import { Dialog } from "../../ui/dialog";
import { useAction, useLoad } from "../../ui/hooks";
import { parameter, store } from "../../ui/route";
import { Await, Problem } from "../../ui/status";
import { handOver } from "./handover";
import { type Subject, subjectText } from "./subject";

export const FORMAT_NAMES: Record<ImportFormat, string> = {
  json: "JSON",
  yaml: "YAML",
  properties: "Properties",
  env: ".env",
};

/** Reads the keys at once, so that the user sees their number. */
export function ExportDialog({ onClose, ...subject }: Subject & { onClose: () => void }) {
  const loaded = useLoad(async (signal): Promise<Pair[]> => {
    const items = await collect(store.value, subject.targets, signal);
    const above = store.value.name === "v2" ? foldersAbove(commonParent(subject.targets), "/") : [];
    const directories = (await store.value.lookUp(above, signal)).flatMap((it) => it ?? []);
    return withoutImpliedDirectories(lasting(items, directories));
  }, []);
  const [format, setFormat] = useState<ExportFormat>("json");
  const [address, setAddress] = useState("");
  const action = useAction();
  const submit = (work: () => unknown) => (event: SubmitEvent) => {
    event.preventDefault();
    action.run(async () => {
      await work();
      onClose();
    });
  };
  const name = exportName(exportedFolder(subject.targets));
  return (
    <Dialog title={t("export")} subject={subjectText(subject)} onClose={onClose}>
      <div class="stack">
        <Await loaded={loaded} busy="readingKeys">
          {(pairs) => (
            <>
              <p role="status">
                {t("exportNote", {
                  count: pairs.filter(({ key }) => !isDirectory(store.value, key)).length,
                })}
              </p>
              <form
                class="row apart export-way"
                onSubmit={submit(async () =>
                  download(`${name}.${format}`, await writeFile(pairs, format)),
                )}
              >
                <Select
                  label={t("format")}
                  options={EXPORT_FORMATS.map((it) => [it, FORMAT_NAMES[it]])}
                  value={format}
                  onChange={setFormat}
                />
                <Button type="submit" label={t("download")} icon={Download} kind="primary" />
              </form>
              <form
                class="stack export-way"
                onSubmit={submit(() => handOver(address, store.value.name, pairs))}
              >
                <h3>{t("toCluster")}</h3>
                <Field
                  label={t("otherConsole")}
                  hint={t("otherConsoleHint")}
                  value={address}
                  onInput={(event) => setAddress(event.currentTarget.value)}
                />
                <div class="row end">
                  <Button type="submit" label={t("openConsole")} icon={ExternalLink} />
                </div>
              </form>
            </>
          )}
        </Await>
        <Problem error={action.error} />
        <div class="row end">
          <Button label={t("close")} onClick={onClose} />
        </div>
      </div>
    </Dialog>
  );
}

/** Leaves out the keys that expire. Imported, a lock or a registration would stay for ever. */
function lasting(items: Stored[], directoriesAbove: Stored[]): Pair[] {
  const expiring = new Set(
    [...items, ...directoriesAbove].filter(({ lease, ttl }) => lease || ttl).map(({ key }) => key),
  );
  // A v2 directory takes its keys along when it expires.
  const expires = (key: Bytes) =>
    expiring.has(key) ||
    (store.value.name === "v2" && foldersAbove(key).some((it) => expiring.has(it)));
  return items.flatMap(({ key, value }) => (expires(key) ? [] : { key, value }));
}

/** Keeps only the empty v2 directories. An import creates the others with their content. */
function withoutImpliedDirectories(pairs: Pair[]): Pair[] {
  if (store.value.name !== "v2") return pairs;
  const above = ({ key }: Pair) => foldersAbove(key, "/").filter((it) => it !== key);
  const implied = new Set([store.value.root, ...pairs.flatMap(above)]);
  return pairs.filter(({ key }) => !implied.has(key));
}

/** Returns the folder after which the file is named. */
function exportedFolder(targets: Target[]): Bytes {
  const single = renamed(targets);
  if (single?.isFolder) return single.key;
  // Search results and ticked rows keep their paths under the open folder.
  const common = commonParent(targets);
  const open = !parameter("key") && (parameter("folder") || parameter("prefix"));
  return foldersAbove(common).find((it) => it === open) ?? common;
}
