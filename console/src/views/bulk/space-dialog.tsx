/** Shows what takes the space under a prefix, as `etcdctl du --history` does. */

import { useState } from "preact/hooks";
import { sizeText, t } from "../../messages";
import { type Bytes, showShort } from "../../model/bytes";
import { bytesOf, space } from "../../server/space";
import { Button } from "../../ui/button";
import { Check, Table } from "../../ui/controls";
import { Dialog } from "../../ui/dialog";
import { useRead } from "../../ui/hooks";
import { Await } from "../../ui/status";
import { subjectText } from "./subject";

const ROWS_MAX = 50;

export function SpaceDialog({ prefix, onClose }: { prefix: Bytes; onClose: () => void }) {
  const [byWriter, setByWriter] = useState(false);
  const loaded = useRead((signal) => space(prefix, byWriter, signal), [prefix, byWriter]);
  const subject = subjectText({ targets: [{ key: prefix, isFolder: true }] });
  const columns = [t("name"), t("size"), t("liveSpace"), t("oldSpace")];
  return (
    <Dialog title={t("usedSpace")} subject={subject} isWide onClose={onClose}>
      <div class="stack">
        <p>{t("usedSpaceNote")}</p>
        <Check label={t("byWriter")} checked={byWriter} onChange={setByWriter} />
        <Await loaded={loaded} busy="counting">
          {(all) => (
            <>
              <Table label={t("usedSpace")} columns={columns}>
                {all.slice(0, ROWS_MAX).map((it) => (
                  <tr key={it.name}>
                    <th scope="row" class="name">
                      {showShort(it.name)}
                    </th>
                    <td>{sizeText(bytesOf(it))}</td>
                    <td>{sizeText(it.liveBytes)}</td>
                    <td>{sizeText(it.oldBytes)}</td>
                  </tr>
                ))}
              </Table>
              {all.length > ROWS_MAX && (
                <small>{t("andMore", { count: all.length - ROWS_MAX })}</small>
              )}
            </>
          )}
        </Await>
        <div class="row end">
          <Button label={t("close")} onClick={onClose} />
        </div>
      </div>
    </Dialog>
  );
}
