/** The tables of users and of roles, with the actions that change them. */

import { type IconNode, KeyRound, Plus, Shield, Trash2, Users } from "lucide";
import { useState } from "preact/hooks";
import { t } from "../../messages";
import { parse, showShort } from "../../model/bytes";
import { Refusal } from "../../model/refusal";
import { below, only } from "../../model/spans";
import {
  ACCESSES,
  ACCOUNTS,
  type Access,
  type Accounts,
  type Grant,
  isOneKey,
  type Role,
  type User,
} from "../../server/accounts";
import { mayManage, reloadViews } from "../../server/session";
import { Field, Select, Table } from "../../ui/controls";
import { FormButton, FormDialog, type FormProps } from "../../ui/dialog";
import { Card } from "../../ui/layout";
import { Menu } from "../../ui/menu";
import { store } from "../../ui/route";
import { notify } from "../../ui/toasts";

type Fields = (name: string) => string;
type Action = (accounts: Accounts) => Promise<unknown>;

const manages = () => mayManage(store.value.name);

/** Makes a change, and offers its reverse in the same store, whichever one is shown by then. */
async function change(text: string, make: Action, reverse?: Action) {
  const accounts = ACCOUNTS[store.value.name];
  await make(accounts);
  const undo = async () => {
    await reverse?.(accounts);
    notify(t("accountUndone"));
    reloadViews();
  };
  notify(text, reverse && undo);
}

const setRole = (name: string, role: string, isHeld: boolean) =>
  change(
    t(isHeld ? "roleGranted" : "roleRevoked", { name, role }),
    (accounts) => accounts.setRole(name, role, isHeld),
    (accounts) => accounts.setRole(name, role, !isHeld),
  );

function setGrant({ name, grants }: Role, grant: Grant, isHeld: boolean) {
  const { from, until } = grant.span;
  const old = grants.filter(({ span }) => span.from === from && span.until === until);
  const reverse: Action = async (accounts) => {
    if (isHeld) await accounts.setGrant(name, grant, false);
    for (const it of isHeld ? old : [grant]) await accounts.setGrant(name, it, true);
  };
  return change(
    t(isHeld ? "permissionAdded" : "permissionRemoved", { name, permission: grantText(grant) }),
    (accounts) => accounts.setGrant(name, grant, isHeld),
    reverse,
  );
}

/** Makes a deleted role again, and gives it back to those of `users` who held it. */
async function restoreRole(
  accounts: Accounts,
  { name, grants }: Role,
  users: User[],
): Promise<void> {
  const holders = users.filter((user) => user.roles.includes(name)).map((user) => user.name);
  await accounts.addRole(name);
  for (const grant of grants) await accounts.setGrant(name, grant, true);
  for (const user of (await accounts.list()).users) {
    if (holders.includes(user.name) && !user.roles.includes(name))
      await accounts.setRole(user.name, name, true);
  }
}

export function grantText({ span, access }: Grant): string {
  const from = showShort(span.from);
  const range =
    span.until === below(span.from).until ? `${from}*` : `[${from}, ${showShort(span.until)})`;
  return `${isOneKey(span) ? from : range} · ${t(access)}`;
}

/** The fields that `passwordOf` reads. A typing error in root's password would lock everybody out. */
const Password = () => (
  <>
    {(["password", "passwordAgain"] as const).map((name) => (
      <Field
        key={name}
        label={t(name)}
        name={name}
        type="password"
        autocomplete="new-password"
        required
      />
    ))}
  </>
);

function passwordOf(field: Fields): string {
  if (field("password") !== field("passwordAgain")) throw new Refusal("passwordsDiffer");
  return field("password");
}

export function UserTable({ users, roles }: { users: User[]; roles: Role[] }) {
  const add = async (field: Fields) => {
    const name = unused(field("name"), users);
    await change(
      t("accountAdded", { name }),
      (accounts) => accounts.addUser(name, passwordOf(field)),
      (accounts) => accounts.deleteUser(name),
    );
  };
  const forms = ({ name, roles: held }: User): RowForm[] => {
    const grantable = [...new Set([...roles.map((role) => role.name), "root"])].filter(
      (role) => !held.includes(role),
    );
    const grant: RowForm = {
      title: t("grantRole"),
      icon: Shield,
      onSubmit: (field) => setRole(name, field("role"), true),
      children: <Select label={t("role")} name="role" options={grantable.map((it) => [it, it])} />,
    };
    return [
      ...(grantable.length > 0 ? [grant] : []),
      {
        title: t("changePassword"),
        icon: KeyRound,
        onSubmit: (field) =>
          change(t("passwordChanged", { name }), (accounts) =>
            accounts.setPassword(name, passwordOf(field)),
          ),
        children: <Password />,
      },
      deletion(t("deleteUser", { name }), name, (accounts) => accounts.deleteUser(name)),
    ];
  };
  const adding = manages() && (
    <FormButton title={t("addUser")} icon={Plus} kind="primary" onSubmit={add}>
      <Field label={t("userName")} name="name" required />
      <Password />
    </FormButton>
  );
  return (
    <Card title={t("users")} icon={Users} actions={adding}>
      {users.length === 0 ? (
        <p class="muted">{t("noUsers")}</p>
      ) : (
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
                      owner={user.name}
                      remove={() => setRole(user.name, role, false)}
                    />
                  ))}
                </div>
              </td>
              <RowActions subject={user.name} forms={forms(user)} />
            </tr>
          ))}
        </Table>
      )}
    </Card>
  );
}

export function RoleTable({ users, roles }: { users: User[]; roles: Role[] }) {
  const add = async (field: Fields) => {
    const name = unused(field("name"), roles);
    await change(
      t("accountAdded", { name }),
      (accounts) => accounts.addRole(name),
      (accounts) => accounts.deleteRole(name),
    );
  };
  const forms = (role: Role): RowForm[] => [
    {
      title: t("addPermission"),
      icon: Plus,
      onSubmit: (field) => {
        const span = (field("prefix") ? below : only)(parse(field("key")));
        return setGrant(role, { span, access: field("access") as Access }, true);
      },
      children: (
        <>
          <Field label={t("key")} name="key" hint={t("keyHint")} required />
          <label class="check">
            <input type="checkbox" name="prefix" defaultChecked />
            {t("isPrefix")}
          </label>
          <Select label={t("access")} name="access" options={ACCESSES.map((it) => [it, t(it)])} />
        </>
      ),
    },
    deletion(
      t("deleteRole", { name: role.name }),
      role.name,
      (accounts) => accounts.deleteRole(role.name),
      (accounts) => restoreRole(accounts, role, users),
    ),
  ];
  const adding = manages() && (
    <FormButton title={t("addRole")} icon={Plus} onSubmit={add}>
      <Field label={t("name")} name="name" required />
    </FormButton>
  );
  return (
    <Card title={t("roles")} icon={Shield} actions={adding}>
      {roles.length === 0 ? (
        <p class="muted">{t("noRoles")}</p>
      ) : (
        <Table label={t("roles")} columns={[t("name"), t("permissions"), t("actions")]}>
          {roles.map((role) => (
            <tr key={role.name}>
              <th scope="row">{role.name}</th>
              <td>
                <div class="row">
                  {role.grants.length === 0 && role.name !== "root" && (
                    <small>{t("noPermissions")}</small>
                  )}
                  {role.grants.map((it) => (
                    <Removable
                      key={grantText(it)}
                      text={grantText(it)}
                      label={t("removePermission", { permission: grantText(it) })}
                      owner={role.name}
                      remove={role.name === "root" ? undefined : () => setGrant(role, it, false)}
                    />
                  ))}
                </div>
              </td>
              <RowActions subject={role.name} forms={role.name === "root" ? [] : forms(role)} />
            </tr>
          ))}
        </Table>
      )}
    </Card>
  );
}

type RowForm = FormProps & { icon: IconNode };

const deletion = (warning: string, name: string, remove: Action, restore?: Action): RowForm => ({
  title: t("delete"),
  icon: Trash2,
  isDangerous: true,
  onSubmit: () => change(t("accountDeleted", { name }), remove, restore),
  children: <p>{warning}</p>,
});

/** A cell with a menu, of which each item opens a form. */
function RowActions({ subject, forms }: { subject: string; forms: RowForm[] }) {
  const [title, setTitle] = useState("");
  const open = forms.find((form) => form.title === title);
  const items = forms.map(({ title, icon, isDangerous }) => ({
    label: title,
    icon,
    isDangerous,
    onSelect: () => setTitle(title),
  }));
  return (
    <td class="row-actions">
      {manages() && <Menu label={t("moreActions")} kind="quiet" items={items} />}
      {open && (
        <FormDialog
          {...open}
          subject={open.isDangerous ? subject : t("forAccount", { name: subject })}
          onClose={() => setTitle("")}
        />
      )}
    </td>
  );
}

function Removable(props: {
  text: string;
  label: string;
  owner: string;
  remove?: () => Promise<unknown>;
}) {
  const { text, label, owner, remove } = props;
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
          subject={t("forAccount", { name: owner })}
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
