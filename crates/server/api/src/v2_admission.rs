//! What v3 auth requires of a client of the v2 store, before v2's own permissions apply.
//!
//! Invariants: enabling auth in one API gives nobody new rights in the other. v3's `root` may do
//!             everything in v2 while v2 auth is off, or if `shared_roots` accepts it.
//!             v2's `root` has no rights in v3.

use std::sync::Arc;

use auth::Identity;
use types::error::GrpcCode;
use types::{EtcdError, grpc_text};
use v2auth::KeyAccess;

use crate::call::{Call, Caller, V2Access};
use crate::dispatch::Api;
use crate::error::{Error, Result};
use crate::shared_roots::is_root_in_v2;
use crate::v2_users;

/// What a v2 request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum V2Action {
    /// It reads anything, or writes keys.
    Use,
    /// It changes v2's users or roles, or switches v2 auth.
    ChangeAuth,
    /// It changes the members, which also hold the v3 store.
    ChangeMembers,
}

/// The v3 check of one v2 request.
#[derive(Clone)]
pub struct V2Admission {
    call: Call,
    action: V2Action,
    /// The result of the last check.
    is_root: bool,
}

impl V2Admission {
    /// Prepares the check. The caller may have a password, a token or a certificate.
    #[must_use]
    pub fn new(api: &Arc<Api>, caller: Caller, action: V2Action) -> Self {
        Self { call: Call::new(Arc::clone(api), caller), action, is_root: false }
    }

    /// The client.
    #[must_use]
    pub fn caller(&self) -> &Caller {
        &self.call.caller
    }

    /// The v3 user that a check has identified.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.call.checks.user().map(|user| &*user.name)
    }

    /// Whether v3 auth is on. Otherwise [`Self::check`] does nothing.
    #[must_use]
    pub fn applies(&self) -> bool {
        self.call.handle().auth_revision().is_some()
    }

    /// Returns whether the client acts as v3's root, and so needs no v2 permissions. Like an open
    /// stream, a repeated check outlives the client's token.
    ///
    /// # Errors
    /// Those of a login and of a call that needs this role.
    pub async fn check(&mut self) -> Result<bool> {
        let is_still_root = self.is_root
            && self.call.still_may(|may| may.root()).is_ok()
            && is_root_in_v2(&self.call).await;
        self.is_root = self.applies() && (is_still_root || self.identify().await?);
        Ok(self.is_root)
    }

    /// Identifies the client. Returns whether it acts as v3's root, or fails if it is refused.
    async fn identify(&mut self) -> Result<bool> {
        let call = &mut self.call;
        if call.caller.v2 == V2Access::Off {
            return Ok(false);
        }

        let is_open = call.caller.v2 == V2Access::Open;
        let has_v2_auth = call.handle().is_v2_auth_on();
        match self.action {
            V2Action::ChangeMembers => {
                call.accept_password().await?;
                require_highest_root(call).await?;
                return Ok(true);
            }
            // v2 has users of its own, who are identified below.
            V2Action::Use | V2Action::ChangeAuth if has_v2_auth => {}
            V2Action::Use if is_open => return Ok(false),
            // Without v2 auth, only v3's root is admitted. An open listener makes an exception
            // for using the store, but not for changing v2's auth.
            V2Action::Use | V2Action::ChangeAuth => {
                require_root(call).await?;
                return Ok(true);
            }
        }

        // A v2 root has all rights anyway. Any other client may still be v3's root. If the check
        // for v3's root fails, a v2 user goes on with its v2 permissions.
        let user = v2_users::identify(call).await?;
        let is_v2_root = user.as_ref().is_some_and(v2auth::User::is_root);
        if !is_v2_root && claims_root(call) {
            match require_root(call).await {
                Ok(()) if is_root_in_v2(call).await => return Ok(true),
                Err(error) if user.is_none() => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }

        if user.is_none() && !is_open && refuses_strangers(call).await {
            return Err(EtcdError::AuthFailed.into());
        }
        Ok(false)
    }
}

/// Whether a client that is not a v2 user is refused here, before v2's own permissions apply.
///
/// Enabling v2 auth creates a role that lets guests read and write all keys, which nobody has
/// chosen. Once root has revoked write access to all keys, guests are admitted. While guests may
/// read all keys, a client that sends other credentials is still refused here: the error says that
/// v3 auth is on, which tells a template to use only v3.
async fn refuses_strangers(call: &Call) -> bool {
    let roles = v2_users::roles(call.handle(), vec![v2auth::GUEST]).await;
    let is_guest = call.caller.authorization.is_none();
    let allows_all = |writes| {
        roles.iter().any(|role| role.allows(KeyAccess { key: "/", writes, recursive: true }))
    };

    let guests_write_all = allows_all(true);
    let guests_read_all = allows_all(false);
    guests_write_all || (!is_guest && guests_read_all)
}

/// Whether the client's credentials could be those of a v3 root, without verifying a password. The
/// full v3 check is slow, and must fail for most v2 users. So the caller runs the full check only
/// if this function returns true.
fn claims_root(call: &Call) -> bool {
    match call.caller.name_and_password() {
        Some((name, _)) => call
            .handle()
            .with_authorizer(Identity { name: &name, revision: 0 }, |may| may.root())
            .is_ok(),
        // This member may not have applied the login of an unknown token yet.
        None => {
            matches!(call.still_may(|may| may.root()), Ok(()) | Err(EtcdError::InvalidAuthToken))
        }
    }
}

async fn require_root(call: &mut Call) -> Result<()> {
    call.accept_password().await?;
    Ok(call.authorize(|may| may.root()).await?)
}

/// Requires that the client is root in each API whose auth is on. A snapshot has the keys of both
/// APIs, and a new member is sent one.
pub(crate) async fn require_highest_root(call: &mut Call) -> Result<()> {
    call.authorize(|may| may.root()).await?;
    if is_root_in_v2(call).await {
        return Ok(());
    }

    // The client may have sent the credentials of a v2 root.
    let is_v2_root = v2_users::identify(call).await?.is_some_and(|user| user.is_root());
    if is_v2_root {
        return Ok(());
    }

    // A first login at another member may have just recorded that the user's v2 and v3 passwords
    // are the same. So catch up, and look for that record again.
    let has_v3_user = call.checks.user().is_some();
    if has_v3_user && call.handle().linearize().await.is_ok() && is_root_in_v2(call).await {
        return Ok(());
    }
    Err(Error::new(GrpcCode::PermissionDenied, grpc_text::NEEDS_V2_ROOT))
}
