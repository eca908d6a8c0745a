/** The right side of the view Keys. */

import { useMemo } from "preact/hooks";
import { sizeText, t } from "../../messages";
import { type Bytes, showShort } from "../../model/bytes";
import { below, covers, foldersAbove, only, parentOf, type Span } from "../../model/spans";
import { summary } from "../../server/browse";
import { leaseHex } from "../../server/leases";
import { KUBERNETES, rightsIn, writesKubernetes } from "../../server/session";
import { Check, Countdown, Facts } from "../../ui/controls";
import { useLoad } from "../../ui/hooks";
import { linkTo, linkWith, parameter, store } from "../../ui/route";
import { Await } from "../../ui/status";
import { openBulk } from "../bulk/requests";
import { Actions } from "./actions";
import { History } from "./history";
import { ValueEditor } from "./value";

export function FolderDetail({ prefix }: { prefix: Bytes }) {
  const totals = useLoad(() => summary(store.value.name, prefix), [prefix]);
  const { writes, writable } = rightsIn(store.value.name);
  const target = { key: prefix, isFolder: true };
  return (
    <>
      <Path folder={parentOf(target)} />
      <h2 class="key">{showShort(prefix) || t("allKeys")}</h2>
      <Await loaded={totals} busy="counting">
        {({ keys, bytes }) => (
          <Facts
            facts={[
              [t("keys"), t("keyCount", { count: keys })],
              [t("size"), sizeText(bytes)],
            ]}
          />
        )}
      </Await>
      <div class="row">
        <Actions targets={[target]} />
        {writes && writable.length > 0 && (
          <button
            type="button"
            onClick={() => {
              openBulk({ kind: "import", prefix });
            }}
          >
            {t("import")}
          </button>
        )}
      </div>
      <div class="row">
        <a href={linkTo("watch", { prefix })}>{t("watch")}</a>
        {parameter("folder") && <a href={linkWith({ prefix, folder: "" })}>{t("listOnlyThis")}</a>}
      </div>
      <KubernetesSwitch span={below(prefix)} />
    </>
  );
}

export function KeyDetail({ name }: { name: Bytes }) {
  const loaded = useLoad(() => store.value.get(name), [name]);
  const item = loaded.value;
  const endsAt = useMemo(() => performance.now() + 1000 * (item?.ttl ?? 0), [item]);
  const showsHistory = parameter("tab") === "history";
  return (
    <>
      <a class="back" href={linkWith({ key: "" })}>
        {t("backToList")}
      </a>
      <Path folder={parentOf({ key: name, isFolder: false })} />
      <h2 class="key">{showShort(name)}</h2>
      {item && (
        <div class="row apart">
          <Facts
            facts={[
              [t("revision"), String(item.revision)],
              [t("size"), sizeText(item.value.length)],
              [
                t("lease"),
                item.lease && (
                  <a href={linkTo("leases", { id: item.lease })}>{leaseHex(item.lease)}</a>
                ),
              ],
              [t("expiresIn"), item.ttl > 0 && <Countdown endsAt={endsAt} />],
            ]}
          />
          <div class="row">
            <Actions targets={[item]} />
          </div>
        </div>
      )}
      <KubernetesSwitch span={only(name)} />
      <nav class="tabs" aria-label={t("details")}>
        <a href={linkWith({ tab: "", revision: "", before: "" })} aria-current={!showsHistory}>
          {t("value")}
        </a>
        <a href={linkWith({ tab: "history" })} aria-current={showsHistory}>
          {t("history")}
        </a>
      </nav>
      <Await loaded={loaded} busy="loadingValue">
        {(stored) =>
          showsHistory ? (
            <History name={name} stored={stored} />
          ) : (
            <ValueEditor name={name} loaded={stored} />
          )
        }
      </Await>
    </>
  );
}

/** Links to a folder and those above it. */
function Path({ folder }: { folder: Bytes }) {
  const folders = foldersAbove(folder).slice(-12);
  const link = (prefix: string) => linkWith({ prefix: "", key: "", folder: prefix, tab: "" });
  return (
    <nav class="path" aria-label={t("path")}>
      <a href={link("")}>{t("allKeys")}</a>
      {folders.map((key) => (
        <a key={key} href={link(key)}>
          {showShort(key.slice(parentOf({ key, isFolder: true }).length) as Bytes)}
        </a>
      ))}
    </nav>
  );
}

function KubernetesSwitch({ span }: { span: Span }) {
  const { writes, writable } = rightsIn("v3");
  if (
    store.value.name !== "v3" ||
    !writes ||
    !covers([KUBERNETES], span) ||
    !covers(writable, span)
  )
    return null;
  return (
    <div class="notice warn">
      <Check
        label={t("allowKubernetes")}
        checked={writesKubernetes.value}
        onChange={(on) => {
          writesKubernetes.value = on;
        }}
      />
    </div>
  );
}
