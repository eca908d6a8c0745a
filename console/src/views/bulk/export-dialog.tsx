/** Exports keys to a file, or to the console of another cluster. */

import { useState } from "preact/hooks";
import { t } from "../../messages";
import { FILE_FORMATS, type FileFormat, type Pair, writeFile } from "../../model/files";
import type { Target } from "../../model/spans";
import { collect } from "../../server/plans";
import { download, Field, Select } from "../../ui/controls";
import { Dialog } from "../../ui/dialog";
import { useAction, useLoad } from "../../ui/hooks";
import { store } from "../../ui/route";
import { Await, Problem } from "../../ui/status";
import { handOver } from "./handover";

export function ExportDialog({ targets, onClose }: { targets: Target[]; onClose: () => void }) {
  const loaded = useLoad(async (signal): Promise<Pair[]> => {
    const items = await collect(store.value, targets, signal);
    return items.flatMap(({ key, value, isFolder }) => (isFolder ? [] : [{ key, value }]));
  }, []);
  const [format, setFormat] = useState<FileFormat>("json");
  const [address, setAddress] = useState("");
  const action = useAction();
  const submit = (work: () => unknown) => (event: SubmitEvent) => {
    event.preventDefault();
    action.run(async () => {
      await work();
      onClose();
    });
  };
  return (
    <Dialog title={t("export")} onClose={onClose}>
      <div class="stack">
        <Await loaded={loaded} busy="readingKeys">
          {(pairs) => (
            <>
              <p role="status">{t("exportNote", { count: pairs.length })}</p>
              <form
                class="row"
                onSubmit={submit(async () =>
                  download(`keys.${format}`, await writeFile(pairs, format)),
                )}
              >
                <Select
                  label={t("format")}
                  options={FILE_FORMATS.map((it) => [it, t(it)])}
                  value={format}
                  onChange={setFormat}
                />
                <button type="submit" class="primary">
                  {t("download")}
                </button>
              </form>
              <h3>{t("toCluster")}</h3>
              <form
                class="stack"
                onSubmit={submit(() => handOver(address, store.value.name, pairs))}
              >
                <Field
                  label={t("otherConsole")}
                  hint={t("otherConsoleHint")}
                  value={address}
                  onInput={(event) => setAddress(event.currentTarget.value)}
                />
                <div class="row">
                  <button type="submit">{t("openConsole")}</button>
                </div>
              </form>
            </>
          )}
        </Await>
        <Problem error={action.error} />
        <div class="row end">
          <button type="button" onClick={onClose}>
            {t("close")}
          </button>
        </div>
      </div>
    </Dialog>
  );
}
