/** The newest changes of one store, as they happen. */

import { History } from "lucide";
import { useState } from "preact/hooks";
import { t } from "../../messages";
import { type Bytes, NO_BYTES, showShort } from "../../model/bytes";
import { summary } from "../../server/browse";
import { type Author, changes } from "../../server/changes";
import type { StoreName } from "../../server/session";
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

/** The cluster's revision is that of v3, so the index of v2 is read first. */
export function LatestV2Changes({ keys }: { keys: number }) {
  const index = useRead(async () => (await summary("v2", "/" as Bytes)).revision, []).value;
  return index === undefined ? null : <LatestChanges store="v2" revision={index} keys={keys} />;
}

/** `revision` and `keys` count only as they are when the view opens. */
export function LatestChanges(props: { store: StoreName; revision: number; keys: number }) {
  const [{ store, revision, keys }] = useState(props);
  const [live, setLive] = useState<Line[]>([]);
  const earlier = useRead(async () => (keys <= SEARCHED_KEYS_MAX ? upTo(store, revision) : []), []);
  useLive(
    store,
    rootOf(store),
    ({ events }) => {
      const added = events.slice(-ROWS).map((it) => ({ ...it, isDelete: it.value === null }));
      if (added.length > 0) setLive((old) => [...added.reverse(), ...old].slice(0, ROWS));
    },
    { after: revision },
  );
  const lines = [...live, ...(earlier.value ?? [])].slice(0, ROWS);
  const inStore = { store: store === "v2" ? store : "" };
  return (
    <Card
      title={t("latestChanges")}
      icon={History}
      actions={<a href={linkTo("changes", inStore)}>{t("allChanges")}</a>}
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
                  href={linkTo("keys", {
                    ...inStore,
                    key: line.key,
                    tab: line.isDelete ? "history" : "",
                  })}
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

const rootOf = (store: StoreName): Bytes => (store === "v2" ? ("/" as Bytes) : NO_BYTES);

async function upTo(store: StoreName, revision: number): Promise<Line[]> {
  const range = { before: { revision: String(revision + 1) }, limit: ROWS };
  const found = await changes(store, { key: rootOf(store), isFolder: true }, range);
  return found.changes.map((it) => ({ ...it, isDelete: it.action === "delete" }));
}
