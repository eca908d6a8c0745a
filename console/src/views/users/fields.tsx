/** The form fields for passwords and permissions, and the functions that read them. */

import { useState } from "preact/hooks";
import { t } from "../../messages";
import { ACCESSES, type Access, type Grant } from "../../model/access";
import { join, parse, slice } from "../../model/bytes";
import { Refusal } from "../../model/refusal";
import { below, only } from "../../model/spans";
import { Check, Field, Select } from "../../ui/controls";
import { Notice } from "../../ui/layout";
import { store } from "../../ui/route";

export type Fields = (name: string) => string;

/** Asks twice, because a typo in root's password would lock everyone out. */
export function PasswordFields({ label = t("password") }: { label?: string }) {
  const input = { type: "password", autocomplete: "new-password", required: true } as const;
  return (
    <>
      <Field label={label} name="password" {...input} />
      <Field label={t("passwordAgain")} name="passwordAgain" {...input} />
    </>
  );
}

/** Reads `PasswordFields`. */
export function passwordOf(field: Fields): string {
  if (field("password") !== field("passwordAgain")) throw new Refusal("passwordsDiffer");
  return field("password");
}

/** A name and a password. In v3, `certificateOnly` replaces the password. */
export function UserFields() {
  const [isCertificateOnly, setCertificateOnly] = useState(false);
  return (
    <>
      <Field label={t("userName")} name="name" required />
      {store.value.name === "v3" && (
        <Check
          label={t("certificateOnly")}
          name="certificateOnly"
          checked={isCertificateOnly}
          onChange={setCertificateOnly}
        />
      )}
      {isCertificateOnly ? <Notice>{t("certificateOnlyHint")}</Notice> : <PasswordFields />}
    </>
  );
}

/** One key, a prefix or all keys, and the kind of access. */
export function GrantFields() {
  const [isAll, setAll] = useState(false);
  const [isPrefix, setPrefix] = useState(true);
  return (
    <>
      <fieldset class="stack" disabled={isAll}>
        <Field label={t("key")} name="key" hint={t("keyHint")} required />
        <Check label={t("isPrefix")} name="prefix" checked={isPrefix} onChange={setPrefix} />
      </fieldset>
      <Check label={t("grantAllKeys")} name="all" checked={isAll} onChange={setAll} />
      <Select label={t("access")} name="access" options={ACCESSES.map((it) => [it, t(it)])} />
    </>
  );
}

/** Reads `GrantFields`. Returns `null` while the key is missing. */
export function grantOf(field: Fields): Grant | null {
  const access = field("access") as Access;
  if (field("all")) return { span: below(store.value.root), access };
  if (!field("key")) return null;
  const { root } = store.value;
  const typed = parse(field("key"));
  const key = typed.startsWith(root) ? typed : join(root, typed);

  // v2 reads a star at the end as a prefix, however the key was meant.
  if (store.value.name === "v2" && !field("prefix") && key.endsWith("*"))
    return { span: below(slice(key, 0, -1)), access };
  return { span: (field("prefix") ? below : only)(key), access };
}
