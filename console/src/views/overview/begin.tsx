/** Tells the owner of an empty server how to write the first key. */

import { Plus, Sprout } from "lucide";
import { t } from "../../messages";
import { fromText, toBase64 } from "../../model/bytes";
import { quoted } from "../../model/shell";
import { clientUrl, etcdctl } from "../../server/etcdctl";
import { rightsIn } from "../../server/session";
import { Icon } from "../../ui/icon";
import { Card, Command } from "../../ui/layout";
import { linkTo } from "../../ui/route";

const [KEY, VALUE] = ["/app/greeting", "hello"];

export function Begin() {
  const { writes, isAuthOn } = rightsIn("v3");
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
      <Command text={`${etcdctl()} put ${KEY} ${VALUE}`} />
      {!isAuthOn && (
        <Command text={`curl ${quoted(`${clientUrl()}/v3/kv/put`)} -d ${quoted(pair)}`} />
      )}
    </Card>
  );
}
