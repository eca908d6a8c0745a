//! Checks for the role `root` where one API reaches the data of the other. Enabling auth in one of
//! them must not leave a way in through the other.

use std::sync::Arc;

use auth::Identity;
use types::error::GrpcCode;
use types::{EtcdError, grpc_text};
use v2auth::paths::{USERS, entry};

use crate::call::{Call, Caller};
use crate::credentials;
use crate::dispatch::Api;
use crate::error::{Error, Result};
use crate::services::login;

impl Api {
    /// Checks that the client of a v2 request has the role `root` of v3 auth. It may send a name
    /// and a password, a token, or a certificate.
    ///
    /// # Errors
    /// Those of a login and of a call that needs this role.
    pub async fn require_root(self: &Arc<Self>, caller: Caller) -> Result<()> {
        let mut call = Call::new(Arc::clone(self), caller);
        let Some((name, password)) = name_and_password(&call.caller) else {
            return Ok(call.authorize(|may| may.root()).await?);
        };
        let revision = login::verify_password(&call, &name, &password).await?.revision;
        let identity = Identity { name: &name, revision };
        Ok(self.handle.with_machine(|machine| machine.authorizer(identity).root())?)
    }
}

/// Requires the role `root` of v3 auth and of v2 auth, as far as they are on.
pub(crate) async fn require_both(call: &mut Call) -> Result<()> {
    call.authorize(|may| may.root()).await?;
    if call.handle().is_v2_auth_on() && !v2_user(call).await?.is_some_and(|user| user.is_root()) {
        return Err(Error::new(GrpcCode::PermissionDenied, grpc_text::SNAPSHOT_NEEDS_V2_ROOT));
    }
    Ok(())
}

async fn v2_user(call: &Call) -> std::result::Result<Option<v2auth::User>, EtcdError> {
    let stored = |name: &str| {
        let file = call.handle().v2_get(&entry(USERS, name)?, false, false).ok()?;
        v2auth::User::parse(&file.node.value?).ok()
    };
    let Some((name, password)) = name_and_password(&call.caller) else {
        let names = call.caller.certificate_names.as_deref().unwrap_or_default();
        return Ok(names.iter().find_map(|name| stored(name)));
    };
    let user = stored(&name);
    let hash = user.as_ref().map(|user| user.hash.clone());
    let client = call.caller.address.map(|address| address.ip());
    let is_right = call.api.passwords.check(client, &name, hash, password).await?;
    Ok(user.filter(|_| is_right))
}

fn name_and_password(caller: &Caller) -> Option<(String, Vec<u8>)> {
    let (name, password) = credentials::parse(caller.authorization.as_ref()?)?;
    Some((String::from_utf8_lossy(&name).into_owned(), password))
}
