//! Users, roles and tokens.

use anyhow::{Result, ensure};
use etcd_client::{LockOptions, Permission};

use crate::harness::{connect_one, log_in, refused, tell};

const INVALID_ARGUMENT: i32 = 3;
const PERMISSION_DENIED: i32 = 7;

/// A user reaches only the keys of its role, and the library replaces a token that has ended.
pub async fn users_log_in_again() -> Result<()> {
    tell("users log in again");
    let mut anonymous = connect_one(0).await?;
    for name in ["root", "app"] {
        anonymous.user_add(name, "secret", None).await?;
        anonymous.role_add(name).await?;
        anonymous.user_grant_role(name, name).await?;
    }
    anonymous.role_grant_permission("app", Permission::read_write("app/").with_prefix()).await?;
    anonymous.auth_enable().await?;
    let text = "etcdserver: user name is empty";
    refused(anonymous.get("app/a", None).await, INVALID_ARGUMENT, text)?;
    let text = "etcdserver: authentication failed, invalid user ID or password";
    refused(log_in("app", "wrong").await, INVALID_ARGUMENT, text)?;

    let (mut root, mut app) = (log_in("root", "secret").await?, log_in("app", "secret").await?);
    ensure!(root.user_list().await?.users() == ["app", "root"]);
    ensure!(root.role_get("app").await?.permissions()[0].range_end() == b"app0");
    let denied = "etcdserver: permission denied";
    refused(app.put("other", "x", None).await, PERMISSION_DENIED, denied)?;
    // Setting a password ends the user's tokens, even if it is the same password.
    root.user_change_password("app", "secret").await?;
    app.put("app/a", "1", None).await?;

    let lease = app.lease_grant(600, None).await?.id();
    let options = || Some(LockOptions::new().with_lease(lease));
    let held = app.lock("app/lock", options()).await?;
    app.unlock(held.key()).await?;
    ensure!(
        app.lock("other", options()).await.is_err_and(|error| error.to_string().contains(denied))
    );

    root.role_delete("app").await?;
    refused(app.get("app/a", None).await, PERMISSION_DENIED, denied)?;
    root.auth_disable().await?;
    ensure!(anonymous.get("app/a", None).await?.count() == 1);
    Ok(())
}
