/** Tells the owner of an empty server how to write the first key. */

import { Plus, Sprout } from "lucide";
import { t } from "../../messages";
import { fromText, toBase64 } from "../../model/bytes";
import { quoted } from "../../model/shell";
import type { Cluster } from "../../server/cluster";
import { rightsIn } from "../../server/session";
import { Icon } from "../../ui/icon";
import { Card, Command } from "../../ui/layout";
import { linkTo } from "../../ui/route";

const [KEY, VALUE] = ["/app/greeting", "hello"];

export function Begin({ cluster }: { cluster: Cluster }) {
  const { writes, isAuthOn, user } = rightsIn("v3");
  const local = cluster.members.find((member) => member.id === cluster.local);
  const url = local?.client_urls?.[0] ?? location.origin;
  const login = isAuthOn ? ` ${quoted(`--user=${user}`)}` : "";
  const pair = JSON.stringify({ key: toBase64(fromText(KEY)), value: toBase64(fromText(VALUE)) });
  return (
    <Card
      title={t("beginTitle")}
      icon={Sprout}
      class="begin"
      actions={
        writes && (
          <a class="button primary" href={linkTo("keys", { new: "1" })}>
            <Icon of={Plus} />
            {t("beginButton")}
          </a>
        )
      }
    >
      <p class="muted">{t("beginText")}</p>
      <Command text={`etcdctl ${quoted(`--endpoints=${url}`)}${login} put ${KEY} ${VALUE}`} />
      {!isAuthOn && <Command text={`curl ${quoted(`${url}/v3/kv/put`)} -d ${quoted(pair)}`} />}
    </Card>
  );
}
