/** The newest changes of v3 keys, as they happen. */

import { History } from "lucide";
import { useState } from "preact/hooks";
import { t } from "../../messages";
import { type Bytes, NO_BYTES, showShort } from "../../model/bytes";
import { type Author, changes } from "../../server/changes";
import { AuthorName } from "../../ui/author";
import { Table } from "../../ui/controls";
import { useLive, useRead } from "../../ui/hooks";
import { Card, Tag } from "../../ui/layout";
import { linkTo } from "../../ui/route";
import { Time } from "../../ui/time";

interface Line extends Author {
  key: Bytes;
  revision: number;
  isDelete: boolean;
}

const ROWS = 7;
/** Finding earlier changes visits every key, so a larger store shows only new ones. */
const SEARCHED_KEYS_MAX = 50_000;

/** `revision` and `keys` count only as they are when the view opens. */
export function LatestChanges(props: { revision: number; keys: number }) {
  const [{ revision, keys }] = useState(props);
  const [live, setLive] = useState<Line[]>([]);
  const earlier = useRead(async () => (keys <= SEARCHED_KEYS_MAX ? upTo(revision) : []), []);
  useLive(
    "v3",
    NO_BYTES,
    ({ events }) => {
      const added = events.slice(-ROWS).map((it) => ({ ...it, isDelete: it.value === null }));
      if (added.length > 0) setLive((old) => [...added.reverse(), ...old].slice(0, ROWS));
    },
    { after: revision },
  );
  const lines = [...live, ...(earlier.value ?? [])].slice(0, ROWS);
  return (
    <Card
      title={t("latestChanges")}
      icon={History}
      actions={<a href={linkTo("changes")}>{t("allChanges")}</a>}
    >
      {lines.length === 0 ? (
        <p class="muted">{t("noLatestChanges")}</p>
      ) : (
        <Table label={t("latestChanges")} columns={[t("key"), t("changedAt"), t("changedBy")]}>
          {lines.map((line) => (
            <tr key={`${line.revision} ${line.key}`}>
              <td class="fills">
                {line.isDelete && <Tag tone="bad">{t("wasDeleted")}</Tag>}{" "}
                <a
                  class="name"
                  href={linkTo("keys", { key: line.key, tab: line.isDelete ? "history" : "" })}
                >
                  {showShort(line.key)}
                </a>
              </td>
              <td>
                <Time ms={line.unixMs} />
              </td>
              <td>
                <AuthorName of={line} />
              </td>
            </tr>
          ))}
        </Table>
      )}
    </Card>
  );
}

async function upTo(revision: number): Promise<Line[]> {
  const range = { before: { revision: String(revision + 1) }, limit: ROWS };
  const found = await changes("v3", { key: NO_BYTES, isFolder: true }, range);
  return found.changes.map((it) => ({ ...it, isDelete: it.action === "delete" }));
}
