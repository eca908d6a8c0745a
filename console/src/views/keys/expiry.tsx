/** Choosing when a key expires. */

import { useState } from "preact/hooks";
import { durationText, t } from "../../messages";
import { showShort } from "../../model/bytes";
import { parseSeconds } from "../../model/moments";
import { Refusal } from "../../model/refusal";
import type { Item } from "../../server/browse";
import { leaseHex, leases, parseLeaseId } from "../../server/leases";
import { Field, Select } from "../../ui/controls";
import { FormDialog } from "../../ui/dialog";
import { useRead } from "../../ui/hooks";
import { store } from "../../ui/route";
import { type Expiry, write } from "./writes";

type Kind = "never" | "ttl" | "lease";

/** The longest lease that a member grants. */
const TTL_MAX = 9_000_000_000;

/** The fields of a form, which `expiryOf` reads. */
export function ExpiryFields({ first }: { first: Kind }) {
  const [kind, setKind] = useState(first);
  const isV3 = store.value.name === "v3";
  const options: [Kind, string][] = [
    ["never", t("expiresNever")],
    ["ttl", t(isV3 ? "expiresWithNewLease" : "expiresAfterTtl")],
  ];
  if (isV3) options.push(["lease", t("expiresWithLease")]);
  return (
    <>
      <Select
        label={t("keyExpires")}
        name="expiry"
        options={options}
        value={kind}
        onChange={setKind}
      />
      {kind === "ttl" && <Field label={t("timeToLive")} name="ttl" hint={t("ttlHint")} required />}
      {kind === "lease" && <LeaseField />}
    </>
  );
}

function LeaseField() {
  const some = useRead(() => leases(""), []).value?.leases ?? [];
  return (
    <>
      <Field
        label={t("leaseIdField")}
        name="lease"
        list="some-leases"
        hint={t("leaseIdHint")}
        required
      />
      <datalist id="some-leases">
        {some.map(({ id, endsAt, keyCount }) => (
          <option key={id} value={leaseHex(id)}>
            {`${durationText(Math.max(0, Math.round((endsAt - performance.now()) / 1000)))} · ${t("keyCount", { count: keyCount })}`}
          </option>
        ))}
      </datalist>
    </>
  );
}

/** Reads the `ExpiryFields` of a form. */
export function expiryOf(field: (name: string) => string): Expiry {
  if (field("expiry") === "never") return { lease: "", ttl: 0 };
  if (field("expiry") === "ttl") {
    const ttl = parseSeconds(field("ttl"));
    if (!ttl || ttl > TTL_MAX) throw new Refusal("badTtl");
    return { lease: "", ttl };
  }
  return { lease: parseLeaseId(field("lease")), ttl: 0 };
}

/** Changes the lease or TTL of a key, and keeps its stored value. */
export function ExpiryDialog({ item, onClose }: { item: Item; onClose: () => void }) {
  const onSubmit = async (field: (name: string) => string) => {
    const text = t("expiryChanged", { key: showShort(item.key) });
    if (!(await write(store.value, item.key, item, item.value, text, expiryOf(field))))
      throw new Refusal("changedAgain");
  };
  return (
    <FormDialog
      title={t("setExpiry")}
      subject={showShort(item.key)}
      confirm={t("applyExpiry")}
      onSubmit={onSubmit}
      onClose={onClose}
    >
      <ExpiryFields first="ttl" />
    </FormDialog>
  );
}
