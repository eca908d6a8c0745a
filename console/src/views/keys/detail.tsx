/** The right side for a key: its facts, its actions, and its value, history or access. */

import { Clipboard, Eye, Terminal, Timer } from "lucide";
import { useState } from "preact/hooks";
import { durationText, sizeText, t } from "../../messages";
import { type Bytes, show, showShort, toBase64, toText } from "../../model/bytes";
import { only, parentOf } from "../../model/spans";
import type { Item } from "../../server/browse";
import { changes } from "../../server/changes";
import { isLockKey, leaseHex } from "../../server/leases";
import { mayWrite, rightsIn } from "../../server/session";
import { AuthorName, authorText } from "../../ui/author";
import { Button, CopyButton, copy } from "../../ui/button";
import { Countdown, Facts } from "../../ui/controls";
import { useRead } from "../../ui/hooks";
import { Notice } from "../../ui/layout";
import { Menu, type MenuItem } from "../../ui/menu";
import { go, linkTo, linkWith, parameter, store } from "../../ui/route";
import { Await } from "../../ui/status";
import { Time } from "../../ui/time";
import { bulkItems } from "../bulk/requests";
import { KeyAccess } from "../users/key-access";
import { fitsCommand, getCommand, putCommand } from "./commands";
import { draftOf } from "./drafts";
import { ExpiryDialog } from "./expiry";
import { useFollowed } from "./following";
import { Head, KubernetesSwitch } from "./head";
import { History } from "./history";
import { linkOf } from "./links";
import { EditMark } from "./row-parts";
import { useEnd } from "./time-left";
import { ValueEditor } from "./value";

/** Only root may read the users and roles. */
const TABS = ["value", "history", "access"] as const;

export function KeyDetail({ name }: { name: Bytes }) {
  const target = { key: name, isFolder: false };
  const loaded = useFollowed(target, () => occupantOf(name));
  const directory = loaded.value?.isFolder ? loaded.value : null;
  const item = directory ? null : loaded.value;
  const [setsExpiry, setSetsExpiry] = useState(false);
  const tabs = rightsIn(store.value.name).isRoot ? TABS : TABS.slice(0, -1);
  const tab = tabs.find((it) => it === parameter("tab")) ?? "value";
  const title = (
    <>
      <h2 class="key">{showShort(name)}</h2>
      <EditMark of={target} />
      <CopyButton label={t("copyKeyName")} text={toText(name) ?? show(name)} />
    </>
  );
  return (
    <>
      <Head folder={parentOf(target)} title={title}>
        {item && mayWrite(store.value.name, only(name)) && !isLockKey(name, item.lease) && (
          <Button
            label={t("setExpiry")}
            icon={Timer}
            kind="quiet"
            onClick={() => setSetsExpiry(true)}
          />
        )}
        {item && <Menu label={t("moreActions")} items={itemsFor(item)} />}
      </Head>
      {item ? <KeyFacts item={item} /> : <PlannedExpiry name={name} />}
      <KubernetesSwitch span={only(name)} />
      <nav class="tabs" aria-label={t("details")}>
        {tabs.map((it) => (
          <a
            key={it}
            href={linkWith({
              tab: it === "value" ? "" : it,
              revision: "",
              before: "",
              against: "",
            })}
            aria-current={it === tab}
          >
            {t(it)}
          </a>
        ))}
      </nav>
      {directory && (
        <Notice>
          <span>{t("isDirectory")}</span>
          <a href={linkOf(directory)}>{t("openDirectory")}</a>
        </Notice>
      )}
      <Await loaded={loaded} busy="loadingValue">
        {() =>
          tab === "access" ? (
            <KeyAccess name={name} />
          ) : directory ? null : tab === "history" ? (
            <History name={name} stored={item ?? null} />
          ) : (
            <ValueEditor name={name} loaded={item ?? null} />
          )
        }
      </Await>
      {item && setsExpiry && <ExpiryDialog item={item} onClose={() => setSetsExpiry(false)} />}
    </>
  );
}

/** Returns the key, or the v2 directory that has its name. */
async function occupantOf(key: Bytes): Promise<Item | null> {
  const item = await store.value.get(key);
  if (item || store.value.name === "v3") return item;
  return key.endsWith("/") ? null : store.value.get(`${key}/` as Bytes);
}

function itemsFor(item: Item): MenuItem[] {
  const { key, value } = item;
  const { name } = store.value;
  const text = toText(value);
  const commands = [
    { label: t("copyGetCommand"), icon: Terminal, onSelect: () => copy(getCommand(name, item)) },
    {
      label: t("copyPutCommand"),
      icon: Terminal,
      onSelect: () => copy(putCommand(name, key, value)),
    },
  ];
  return [
    {
      label: t(text === null ? "copyValueAsBase64" : "copyValue"),
      icon: Clipboard,
      onSelect: () => copy(text ?? toBase64(value)),
    },
    ...(fitsCommand(key) ? commands : []),
    { label: t("watch"), icon: Eye, onSelect: () => go(linkTo("watch", { prefix: key })) },
    ...bulkItems([item]),
  ];
}

function KeyFacts({ item }: { item: Item }) {
  const { key, lease, revision } = item;
  const author = useRead(
    async () =>
      (await changes(store.value.name, { key, isFolder: false }, { limit: 1 })).changes[0],
    [key],
    { version: revision },
  ).value;
  const endsAt = useEnd(item);
  return (
    <Facts
      facts={[
        [t("size"), sizeText(item.value.length)],
        [t("revision"), String(revision)],
        [t("changedColumn"), author?.unixMs ? <Time ms={author.unixMs} /> : null],
        [t("authorColumn"), author && authorText(author) && <AuthorName of={author} />],
        [t("lease"), lease && <a href={linkTo("leases", { id: lease })}>{leaseHex(lease)}</a>],
        [t("expiresIn"), endsAt ? <Countdown endsAt={endsAt} /> : null],
      ]}
    />
  );
}

/** The expiry that a new key gets when it is saved. */
function PlannedExpiry({ name }: { name: Bytes }) {
  const { lease, ttl } = draftOf(store.value, name)?.expiry ?? {};
  if (!lease && !ttl) return null;
  return (
    <Facts
      facts={[lease ? [t("lease"), leaseHex(lease)] : [t("ttlColumn"), durationText(ttl ?? 0)]]}
    />
  );
}
