/** Changes passwords, and keeps the user signed in. */

import { Refusal } from "../model/refusal";
import { ACCOUNTS } from "./accounts";
import { call, credentials, isRefusedLogin, isUnsupported, isV2Login, type Login } from "./http";
import { rightsIn, type StoreName, signIn } from "./session";
import { ensure } from "./settle";

/** Whether the user signed in to a store with a password, rather than a certificate. */
export const usesPassword = (store: StoreName): boolean =>
  Boolean(rightsIn(store).user && (store === "v2" ? credentials.v2 : credentials.token));

/** Sets any user's password. Requires the root role. */
export async function setPassword(store: StoreName, login: Login): Promise<void> {
  const { user, isAuthOn } = rightsIn(store);
  const isOwn = usesPassword(store) && login.name === user;
  await ensure(
    () => ACCOUNTS[store].setPassword(login.name, login.password),
    async () => isAuthOn && (store === "v2" ? isV2Login(login) : isAccepted(login)),
  );
  if (isOwn) return signIn(login);
  // etcd reports success for a certificate-only user, but ignores the password.
  if (store === "v3" && isAuthOn && !(await isAccepted(login)))
    throw new Refusal("hasNoPassword", { name: login.name });
}

/** Changes the signed-in user's password, after verifying the current one. */
export async function changeOwnPassword(
  store: StoreName,
  current: string,
  password: string,
): Promise<void> {
  const { user: name, isRoot } = rightsIn(store);
  const isVerified =
    store === "v2"
      ? credentials.v2?.password === current
      : await isAccepted({ name, password: current });
  if (!isVerified) throw new Refusal("wrongCurrentPassword");
  if (isRoot) return setPassword(store, { name, password });
  // etcd's own API lets only root change passwords.
  await ensure(
    () => call("etch/change-password", { password: current, new_password: password }),
    () => isAccepted({ name, password }),
  ).catch((error) => {
    throw isUnsupported(error) ? new Refusal("passwordNeedsRoot") : error;
  });
  await signIn({ name, password });
}

const isAccepted = (login: Login): Promise<boolean> =>
  call("auth/authenticate", login).then(
    () => true,
    (error) => (isRefusedLogin(error) ? false : Promise.reject(error)),
  );
