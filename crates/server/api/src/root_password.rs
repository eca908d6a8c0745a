//! `--root-password-file`: enables auth, or checks root's password, before any client is served.

use std::sync::Arc;

use proto::etcdserverpb as pb;
use types::EtcdError;

use crate::call::Call;
use crate::error::Result;
use crate::services::users;
use crate::{Api, Caller};

impl Api {
    /// Gives `root` this password and enables auth. Members may do this at the same time, or again
    /// after a crash. The steps run unauthenticated, so they have no effect once auth is on.
    ///
    /// # Errors
    /// A step has failed, perhaps because another member was faster.
    pub async fn enable_auth(self: &Arc<Self>, password: &str) -> Result<()> {
        let call = || Call::new(Arc::clone(self), Caller::default());
        let root = || "root".to_owned();
        let password = password.to_owned();

        // The user may exist already, perhaps with another password.
        let user = pb::AuthUserAddRequest {
            name: root(),
            password: password.clone(),
            ..Default::default()
        };
        let added = users::add_user(&mut call(), user).await;
        if added.is_err() {
            let change =
                pb::AuthUserChangePasswordRequest { name: root(), password, ..Default::default() };
            users::change_password(&mut call(), change).await?;
        }

        let added = users::add_role(&mut call(), pb::AuthRoleAddRequest { name: root() }).await;
        if let Err(error) = added
            && error != EtcdError::RoleAlreadyExist.into()
        {
            return Err(error);
        }

        let grant = pb::AuthUserGrantRoleRequest { user: root(), role: root() };
        users::grant_role(&mut call(), grant).await?;

        users::enable(&mut call(), pb::AuthEnableRequest {}).await?;
        Ok(())
    }

    /// Compares the file's password with the hash that this member has for `root`. If they match,
    /// that password is the operator's, and so is good for v2 too.
    ///
    /// # Errors
    /// Auth is off, `root` was created without a password, or too many checks are waiting.
    pub async fn is_root_password(&self, password: &str) -> std::result::Result<bool, EtcdError> {
        let hash =
            self.handle().with_machine(|machine| machine.auth().password_hash(auth::ROOT)).await?;
        let text = String::from_utf8_lossy(&hash).into_owned();
        let is_right = self.passwords.check(None, auth::ROOT, Some(text), password.into()).await?;

        if is_right {
            self.root_from_file.set(hash);
        }
        Ok(is_right)
    }

    /// Changes the password of `root`, with the same log entry as if `root` had asked for it. Auth
    /// stays on throughout.
    ///
    /// # Errors
    /// The proposal has failed or timed out.
    pub async fn reset_root_password(self: &Arc<Self>, password: &str) -> Result<()> {
        let change = pb::AuthUserChangePasswordRequest {
            name: auth::ROOT.to_owned(),
            password: password.to_owned(),
            ..Default::default()
        };
        users::change_password(&mut users::call_as_root(self, None).await?, change).await?;

        // The new hash is now the one to trust in v2.
        self.is_root_password(password).await?;
        Ok(())
    }
}
