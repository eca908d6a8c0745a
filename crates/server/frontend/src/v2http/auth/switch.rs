//! Handles requests for `/v2/auth/enable`.

use ::http::StatusCode;
use api::v2_users;
use httpserver::reply::Reply;
use v2auth::{AuthError, GUEST, ROOT, Role};

use super::error::AuthRequestError;
use super::{Auth, done, json_line, roles, writes};
use crate::http::member::Member;

/// Tells the client whether auth is enabled. No permission is needed.
pub(super) fn get(member: &impl Member) -> Reply {
    let mut body = String::new();
    let mut object = gojson::Object::open(&mut body);
    object.boolean("enabled", member.is_v2_auth_on());
    object.finish();
    json_line(StatusCode::OK, body)
}

/// Enables auth. Clients without credentials may still do everything until the role for guests is
/// changed.
pub(super) async fn enable(member: &impl Member, auth: &Auth) -> Result<Reply, AuthRequestError> {
    // The checks read the local store, which may lack a change made through another member.
    member.linearize().await?;
    if member.is_v2_auth_on() {
        return Err(AuthError::AlreadyEnabled.into());
    }
    if v2_users::user(member, ROOT).await?.is_none() {
        return Err(AuthError::NoRootUser.into());
    }

    if v2_users::role(member, GUEST).await?.is_none() {
        match roles::write(member, auth, &Role::guest()).await {
            // Another client may have created the role for guests in the meantime.
            Ok(_) | Err(AuthRequestError::Refused(AuthError::RoleExists(_))) => {}
            Err(failure) => return Err(failure),
        }
    }

    writes::switch(member, auth, true).await?;
    tracing::info!("enabled v2 auth");
    Ok(done())
}

/// Disables auth. Users and roles are kept.
pub(super) async fn disable(member: &impl Member, auth: &Auth) -> Result<Reply, AuthRequestError> {
    member.linearize().await?;
    if !member.is_v2_auth_on() {
        return Err(AuthError::AlreadyDisabled.into());
    }

    writes::switch(member, auth, false).await?;
    tracing::info!("disabled v2 auth");
    Ok(done())
}
