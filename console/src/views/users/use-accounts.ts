/** The users and roles of the store that is shown, kept current. */

import { useMemo } from "preact/hooks";
import type { AccountList } from "../../model/access";
import { accountReader } from "../../server/accounts";
import { type Loaded, useLoad } from "../../ui/hooks";
import { store } from "../../ui/route";

/** Changes of users and roles cause no events. */
const REFRESH_MS = 3000;

export function useAccounts(): Loaded<AccountList> {
  const { name } = store.value;
  const read = useMemo(() => accountReader(name), [name]);
  return useLoad(read, [read], REFRESH_MS);
}
