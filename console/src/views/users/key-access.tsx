/** Who may read a key, who may write it, and through which roles, as `etcdctl auth who` tells. */

import { t } from "../../messages";
import { type AccountList, GUEST, reachOf, reachOfGuests, showName } from "../../model/access";
import { type Bytes, slice } from "../../model/bytes";
import { covers, only, parentOf } from "../../model/spans";
import { rightsIn } from "../../server/session";
import { Table } from "../../ui/controls";
import { Notice } from "../../ui/layout";
import { store } from "../../ui/route";
import { Await } from "../../ui/status";
import { authOffText, guestRule } from "./effects";
import { useAccounts } from "./use-accounts";

export function KeyAccess({ name }: { name: Bytes }) {
  const loaded = useAccounts();
  const columns = [t("userName"), t("readsThrough"), t("writesThrough")];
  return (
    <>
      {!rightsIn(store.value.name).isAuthOn && (
        <Notice tone="warn">
          {authOffText()} {t("onceAuthIsOn")}
        </Notice>
      )}
      <Await loaded={loaded} busy="loadingUsers" needsLeader>
        {(list) => (
          <Table label={t("access")} columns={columns}>
            {rowsOf(list, name).map(({ who, reading, writing }) => (
              <tr key={who}>
                <th scope="row">{who}</th>
                <td>{reading || "–"}</td>
                <td>{writing || "–"}</td>
              </tr>
            ))}
          </Table>
        )}
      </Await>
    </>
  );
}

function rowsOf(list: AccountList, key: Bytes) {
  const rowOf = (who: string, roles: string[]) => {
    const [reading, writing] = (["READ", "WRITE"] as const).map((part) => {
      // In v2, reading a directory returns the values of its keys.
      const folder = parentOf({ key, isFolder: false });
      const isListed = part === "READ" && store.value.name === "v2";
      const ways = isListed ? [key, folder === "/" ? folder : slice(folder, 0, -1)] : [key];
      const allows = (role: string) =>
        reachOf(list, [role]).some(
          (it) => it.access.includes(part) && ways.some((way) => covers([it.span], only(way))),
        );
      return roles.filter(allows).map(showName).join(", ");
    });
    return { who, reading, writing };
  };

  const admitsGuests = reachOfGuests(list, guestRule()).length > 0;
  const users = list.users.map(({ name, roles }) => rowOf(showName(name), roles));
  const all = [rowOf(t("anybody"), admitsGuests ? [GUEST] : []), ...users];
  return all.filter(({ reading, writing }) => reading || writing);
}
