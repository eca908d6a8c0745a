/** The tables of users and of roles, with the buttons that change them. */

import { useState } from "preact/hooks";
import { t } from "../../messages";
import { parse, showShort } from "../../model/bytes";
import { Refusal } from "../../model/refusal";
import { below, only } from "../../model/spans";
import {
  ACCESSES,
  ACCOUNTS,
  type Access,
  type Grant,
  isOneKey,
  type Role,
  type User,
} from "../../server/accounts";
import { mayManage } from "../../server/session";
import { Field, Select, Table } from "../../ui/controls";
import { FormButton, FormDialog } from "../../ui/dialog";
import { store } from "../../ui/route";

const accounts = () => ACCOUNTS[store.value.name];
const manages = () => mayManage(store.value.name);

export function grantText({ span, access }: Grant): string {
  const from = showShort(span.from);
  const range =
    span.until === below(span.from).until ? `${from}*` : `[${from}, ${showShort(span.until)})`;
  return `${isOneKey(span) ? from : range} · ${t(access)}`;
}

export function UserTable({ users, roles }: { users: User[]; roles: Role[] }) {
  const password = (
    <Field
      label={t("password")}
      name="password"
      type="password"
      autocomplete="new-password"
      required
    />
  );
  const grantable = (user: User) =>
    [...new Set([...roles.map((role) => role.name), "root"])].filter(
      (role) => !user.roles.includes(role),
    );
  const add = async (field: (name: string) => string) =>
    accounts().addUser(unused(field("name"), users), field("password"));
  return (
    <>
      <div class="row apart">
        <h2>{t("users")}</h2>
        {manages() && (
          <FormButton title={t("addUser")} onSubmit={add}>
            <Field label={t("userName")} name="name" required />
            {password}
          </FormButton>
        )}
      </div>
      <Table label={t("users")} columns={[t("name"), t("roles"), t("actions")]}>
        {users.map((user) => (
          <tr key={user.name}>
            <th scope="row">{user.name}</th>
            <td>
              <div class="row">
                {user.roles.map((role) => (
                  <Removable
                    key={role}
                    text={role}
                    label={t("revokeRole", { role })}
                    remove={() => accounts().setRole(user.name, role, false)}
                  />
                ))}
              </div>
            </td>
            <td>
              {manages() && (
                <div class="row">
                  {grantable(user).length > 0 && (
                    <FormButton
                      title={t("grantRole")}
                      onSubmit={(field) => accounts().setRole(user.name, field("role"), true)}
                    >
                      <Select
                        label={t("role")}
                        name="role"
                        options={grantable(user).map((role) => [role, role])}
                      />
                    </FormButton>
                  )}
                  <FormButton
                    title={t("changePassword")}
                    onSubmit={(field) => accounts().setPassword(user.name, field("password"))}
                  >
                    {password}
                  </FormButton>
                  <FormButton
                    title={t("delete")}
                    isDangerous
                    onSubmit={() => accounts().deleteUser(user.name)}
                  >
                    <p>{t("deleteUser", { name: user.name })}</p>
                  </FormButton>
                </div>
              )}
            </td>
          </tr>
        ))}
      </Table>
    </>
  );
}

export function RoleTable({ roles }: { roles: Role[] }) {
  const grant = (role: Role) => (field: (name: string) => string) => {
    const span = (field("prefix") ? below : only)(parse(field("key")));
    return accounts().setGrant(role.name, { span, access: field("access") as Access }, true);
  };
  return (
    <>
      <div class="row apart">
        <h2>{t("roles")}</h2>
        {manages() && (
          <FormButton
            title={t("addRole")}
            onSubmit={async (field) => accounts().addRole(unused(field("name"), roles))}
          >
            <Field label={t("name")} name="name" required />
          </FormButton>
        )}
      </div>
      <Table label={t("roles")} columns={[t("name"), t("permissions"), t("actions")]}>
        {roles.map((role) => (
          <tr key={role.name}>
            <th scope="row">{role.name}</th>
            <td>
              <div class="row">
                {role.grants.map((it) => (
                  <Removable
                    key={grantText(it)}
                    text={grantText(it)}
                    label={t("removePermission", { permission: grantText(it) })}
                    remove={
                      role.name === "root"
                        ? undefined
                        : () => accounts().setGrant(role.name, it, false)
                    }
                  />
                ))}
              </div>
            </td>
            <td>
              {manages() && role.name !== "root" && (
                <div class="row">
                  <FormButton title={t("addPermission")} onSubmit={grant(role)}>
                    <Field label={t("key")} name="key" hint={t("keyHint")} required />
                    <label class="check">
                      <input type="checkbox" name="prefix" defaultChecked />
                      {t("isPrefix")}
                    </label>
                    <Select
                      label={t("access")}
                      name="access"
                      options={ACCESSES.map((it) => [it, t(it)])}
                    />
                  </FormButton>
                  <FormButton
                    title={t("delete")}
                    isDangerous
                    onSubmit={() => accounts().deleteRole(role.name)}
                  >
                    <p>{t("deleteRole", { name: role.name })}</p>
                  </FormButton>
                </div>
              )}
            </td>
          </tr>
        ))}
      </Table>
    </>
  );
}

function Removable({
  text,
  label,
  remove,
}: {
  text: string;
  label: string;
  remove?: () => Promise<unknown>;
}) {
  const [isAsking, setAsking] = useState(false);
  return (
    <div class="tag">
      {text}
      {remove && manages() && (
        <button type="button" aria-label={label} title={label} onClick={() => setAsking(true)}>
          ×
        </button>
      )}
      {remove && isAsking && (
        <FormDialog
          title={label}
          confirm={t("remove")}
          isDangerous
          onSubmit={remove}
          onClose={() => setAsking(false)}
        >
          <p>{t("removeWarning")}</p>
        </FormDialog>
      )}
    </div>
  );
}

/** In v2, adding a name that exists would silently change that account. */
function unused(name: string, taken: { name: string }[]): string {
  if (taken.some((it) => it.name === name)) throw new Refusal("nameTaken", { name });
  return name;
}
