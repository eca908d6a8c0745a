/** The tables of users and of roles, with the actions that change them. */

import { type IconNode, KeyRound, Plus, Shield, Trash2, Users } from "lucide";
import { useState } from "preact/hooks";
import { type MessageName, t } from "../../messages";
import {
  ACCESSES,
  type Access,
  type AccountList,
  type Grant,
  GUEST,
  type Role,
  showName,
  type User,
} from "../../model/access";
import * as changes from "../../server/account-changes";
import { setPassword } from "../../server/passwords";
import { mayManage } from "../../server/session";
import { Field, Select, Table } from "../../ui/controls";
import { FormButton, FormDialog, type FormProps } from "../../ui/dialog";
import { Card } from "../../ui/layout";
import { Menu } from "../../ui/menu";
import { store } from "../../ui/route";
import { notify } from "../../ui/toasts";
import { commit, effectsOfChange, grantText, type Planned, previewing } from "./effects";
import {
  type Fields,
  GrantFields,
  grantOf,
  PasswordFields,
  passwordOf,
  UserFields,
} from "./fields";

const manages = () => mayManage(store.value.name);

const setRole = (user: string, role: string, isHeld: boolean): Planned => [
  changes.setRole(user, role, isHeld),
  t(isHeld ? "roleGranted" : "roleRevoked", { name: showName(user), role: showName(role) }),
];

const setGrants = ({ name }: Role, grants: Grant[], isHeld: boolean): Planned => [
  changes.setGrants(name, grants, isHeld),
  t(isHeld ? "permissionAdded" : "permissionRemoved", {
    name: showName(name),
    permission: grants.map(grantText).join(", "),
  }),
];

export function UserTable({ list }: { list: AccountList }) {
  const { users, roles } = list;
  const add = async (field: Fields) => {
    const name = field("name");
    const password = field("certificateOnly") ? null : passwordOf(field);
    await commit([changes.addUser(name, password), t("accountAdded", { name: showName(name) })]);
  };
  const forms = ({ name, roles: held }: User): RowForm[] => {
    const grantable = [...new Set([...roles.map((role) => role.name), "root"])].filter(
      (role) => !held.includes(role),
    );
    const grant: RowForm = {
      title: t("grantRole"),
      icon: Shield,
      ...previewing(list, (field) => setRole(name, field("role"), true)),
      children: (
        <Select label={t("role")} name="role" options={grantable.map((it) => [it, showName(it)])} />
      ),
    };
    return [
      ...(grantable.length > 0 ? [grant] : []),
      {
        title: t("changePassword"),
        icon: KeyRound,
        onSubmit: async (field) => {
          await setPassword(store.value.name, { name, password: passwordOf(field) });
          notify(t("passwordChanged", { name: showName(name) }));
        },
        children: <PasswordFields />,
      },
      deletion(list, "deleteUser", changes.deleteUser, name),
    ];
  };
  const adding = manages() && (
    <FormButton title={t("addUser")} icon={Plus} kind="primary" onSubmit={add}>
      <UserFields />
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
              <th scope="row">{showName(user.name)}</th>
              <td>
                <div class="row">
                  {user.roles.map((role) => (
                    <Removable
                      key={role}
                      text={showName(role)}
                      label={t("revokeRole", { role: showName(role) })}
                      owner={user.name}
                      form={previewing(list, () => setRole(user.name, role, false))}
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

export function RoleTable({ list }: { list: AccountList }) {
  const { roles } = list;
  const add = (field: Fields) =>
    commit([changes.addRole(field("name")), t("accountAdded", { name: showName(field("name")) })]);
  const forms = (role: Role): RowForm[] => [
    {
      title: t("addPermission"),
      icon: Plus,
      ...previewing(list, (field) => {
        const grant = grantOf(field);
        return grant && setGrants(role, [grant], true);
      }),
      children: <GrantFields />,
    },
    deletion(list, "deleteRole", changes.deleteRole, role.name),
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
              <th scope="row">{showName(role.name)}</th>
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
                      form={role.name === "root" ? undefined : removal(list, role, it)}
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

type Removal = Pick<FormProps, "preview" | "onSubmit" | "children">;

/**
 * Taking write access from v2's guests can let them in. Unless the user asks for that, the role then
 * loses its other permissions first.
 */
function removal(list: AccountList, role: Role, grant: Grant): Removal {
  const alone = changes.setGrants(role.name, [grant], false);
  const mayOpen =
    role.name === GUEST && effectsOfChange(list, alone).some(({ gains }) => gains.length > 0);
  const plan = (field: Fields) => {
    const others = mayOpen && !field("admit") ? role.grants.filter((it) => it !== grant) : [];
    const access = (field("access") || grant.access) as Access;
    return setGrants(role, [...others, { ...grant, access }], false);
  };
  const children = (
    <>
      {grant.access === "READWRITE" && (
        <Select
          label={t("access")}
          name="access"
          options={ACCESSES.toReversed().map((it) => [it, t(it)])}
        />
      )}
      {mayOpen && (
        <>
          <p>{t("guestsKeptOut")}</p>
          <label class="check">
            <input type="checkbox" name="admit" />
            {t("admitGuests")}
          </label>
        </>
      )}
    </>
  );
  return { ...previewing(list, plan), children };
}

type RowForm = FormProps & { icon: IconNode };

const deletion = (
  list: AccountList,
  kind: MessageName,
  changeOf: (name: string) => changes.AccountChange,
  name: string,
): RowForm => ({
  title: t("delete"),
  icon: Trash2,
  isDangerous: true,
  ...previewing(list, () => [changeOf(name), t("accountDeleted", { name: showName(name) })]),
  children: <p>{t(kind, { name: showName(name) })}</p>,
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
          subject={
            open.isDangerous ? showName(subject) : t("forAccount", { name: showName(subject) })
          }
          onClose={() => setTitle("")}
        />
      )}
    </td>
  );
}

function Removable(props: { text: string; label: string; owner: string; form?: Removal }) {
  const { text, label, owner, form } = props;
  const [isAsking, setAsking] = useState(false);
  return (
    <div class="tag">
      {text}
      {form && manages() && (
        <button type="button" aria-label={label} title={label} onClick={() => setAsking(true)}>
          ×
        </button>
      )}
      {form && isAsking && (
        <FormDialog
          title={label}
          subject={t("forAccount", { name: showName(owner) })}
          confirm={t("remove")}
          isDangerous
          onClose={() => setAsking(false)}
          {...form}
        />
      )}
    </div>
  );
}
