//! Checks for the role `root` where one API reaches the data of the other. Enabling auth in one of
//! them must not leave a way in through the other.

use std::sync::Arc;

use auth::Identity;
use types::error::GrpcCode;
use types::grpc_text;

use crate::call::{Call, Caller};
use crate::dispatch::Api;
use crate::error::{Error, Result};
use crate::services::login;
use crate::v2_users;

impl Api {
    /// Checks that the client of a v2 request has the role `root` of v3 auth. It may send a name
    /// and a password, a token, or a certificate.
    ///
    /// # Errors
    /// Those of a login and of a call that needs this role.
    pub async fn require_root(self: &Arc<Self>, caller: Caller) -> Result<()> {
        let mut call = Call::new(Arc::clone(self), caller);
        let Some((name, password)) = call.caller.name_and_password() else {
            return Ok(call.authorize(|may| may.root()).await?);
        };
        let revision = login::verify_password(&call, &name, &password).await?.revision;
        let identity = Identity { name: &name, revision };
        Ok(self.handle.with_authorizer(identity, |may| may.root())?)
    }
}

/// Requires the role `root` in v3 auth and in v2 auth, wherever auth is enabled.
pub(crate) async fn require_both(call: &mut Call) -> Result<()> {
    call.authorize(|may| may.root()).await?;
    if call.handle().is_v2_auth_on()
        && !v2_users::identify(call).await?.is_some_and(|user| user.is_root())
    {
        return Err(Error::new(GrpcCode::PermissionDenied, grpc_text::SNAPSHOT_NEEDS_V2_ROOT));
    }
    Ok(())
}
