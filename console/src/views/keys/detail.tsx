/** The right side for a key: its facts, its actions, and its value or history. */

import { Clipboard, Eye, Terminal, Timer } from "lucide";
import { useState } from "preact/hooks";
import { durationText, sizeText, t } from "../../messages";
import { type Bytes, show, showShort, toBase64, toText } from "../../model/bytes";
import { only, parentOf } from "../../model/spans";
import type { Item } from "../../server/browse";
import { changes } from "../../server/changes";
import { leaseEnd, leaseHex } from "../../server/leases";
import { mayWrite } from "../../server/session";
import { AuthorName, authorText } from "../../ui/author";
import { Button, CopyButton, copy } from "../../ui/button";
import { Countdown, Facts } from "../../ui/controls";
import { useRead } from "../../ui/hooks";
import { Menu, type MenuItem } from "../../ui/menu";
import { go, linkTo, linkWith, parameter, store } from "../../ui/route";
import { Await } from "../../ui/status";
import { Time } from "../../ui/time";
import { bulkItems } from "../bulk/requests";
import { fitsCommand, getCommand, putCommand } from "./commands";
import { draftOf } from "./drafts";
import { ExpiryDialog } from "./expiry";
import { useFollowed } from "./following";
import { Head, KubernetesSwitch } from "./head";
import { History } from "./history";
import { EditMark } from "./row-parts";
import { ValueEditor } from "./value";

/** Renewing a lease changes no key, so no event tells of it. */
const LEASE_REFRESH_MS = 3000;

export function KeyDetail({ name }: { name: Bytes }) {
  const target = { key: name, isFolder: false };
  const loaded = useFollowed(target, () => store.value.get(name));
  const item = loaded.value;
  const [setsExpiry, setSetsExpiry] = useState(false);
  const showsHistory = parameter("tab") === "history";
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
        {item && mayWrite(store.value.name, only(name)) && (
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
      {item && setsExpiry && <ExpiryDialog item={item} onClose={() => setSetsExpiry(false)} />}
    </>
  );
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
  const { key, lease, revision, ttl } = item;
  const author = useRead(
    async () =>
      (await changes(store.value.name, { key, isFolder: false }, { limit: 1 })).changes[0],
    [key],
    { version: revision },
  ).value;
  const endsAt = useRead(
    async () => (lease ? leaseEnd(lease) : ttl && performance.now() + 1000 * ttl),
    [lease, ttl > 0],
    { version: revision, everyMs: lease ? LEASE_REFRESH_MS : 0 },
  ).value;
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
