/** The limits of prefixes with their use, and the way to what takes the space. */

import { ChartPie, Gauge } from "lucide";
import { useState } from "preact/hooks";
import { sizeText, t } from "../../messages";
import { NO_BYTES, showShort } from "../../model/bytes";
import { etcdctl } from "../../server/etcdctl";
import { type Limit, limits } from "../../server/space";
import { Button } from "../../ui/button";
import { Table } from "../../ui/controls";
import { useLoad } from "../../ui/hooks";
import { Card, Command } from "../../ui/layout";
import { Await } from "../../ui/status";
import { SpaceDialog } from "../bulk/space-dialog";

const REFRESH_MS = 3000;

export function Limits() {
  const loaded = useLoad(limits, [], REFRESH_MS);
  const [showsSpace, setShowsSpace] = useState(false);
  const columns = [t("prefix"), t("limitedRate"), t("size"), t("heldBackHere")];
  const action = (
    <Button label={t("usedSpace")} icon={ChartPie} onClick={() => setShowsSpace(true)} />
  );
  return (
    <Card title={t("prefixLimits")} icon={Gauge} actions={action}>
      <Await loaded={loaded} busy="loadingLimits">
        {(all) =>
          all.length === 0 ? (
            <>
              <p class="muted">{t("noLimits")}</p>
              <Command text={`${etcdctl()} limit set /team/ --rate 200kB/s --size 100MB`} />
            </>
          ) : (
            <Table label={t("prefixLimits")} columns={columns}>
              {all.map((limit) => (
                <Row key={limit.prefix} {...limit} />
              ))}
            </Table>
          )
        }
      </Await>
      {showsSpace && <SpaceDialog prefix={NO_BYTES} onClose={() => setShowsSpace(false)} />}
    </Card>
  );
}

function Row({ prefix, rate, size, bytesPerSecond, liveBytes, heldWriters }: Limit) {
  const use = (used: number, limit: number, unit = "") =>
    limit ? t("usedOfLimit", { used: sizeText(used) + unit, limit: sizeText(limit) + unit }) : "–";
  return (
    <tr>
      <th scope="row" class="name">
        {showShort(prefix)}
      </th>
      <td>{use(bytesPerSecond, rate, "/s")}</td>
      <td>{use(liveBytes, size)}</td>
      <td>{heldWriters.join(", ")}</td>
    </tr>
  );
}
