//! Decides whether a v2 request is permitted.

use ::http::header;
use ::http::request::Parts;
use api::passwords::Busy;
use api::{V2Admission, credentials, v2_users};
use httpserver::reply::Reply;
use types::{EtcdError, V2Code, V2Error};
use v2auth::{AuthError, GUEST, KeyAccess, User};

use super::error::AuthRequestError;
use super::{Auth, ClientAddress};
use crate::ClientNames;
use crate::http::member::Member;
use crate::http::path;

/// Who sends a request.
enum Caller {
    /// v3's `root`, or any client that v3 auth admits while v2 auth is off.
    Unrestricted,
    /// A user identified by password or certificate.
    User(User),
    /// A client without credentials.
    Guest,
    /// A client with invalid credentials, which has fewer permissions than a guest.
    Nobody,
}

/// Whether [`check_key`] can fail.
pub(in crate::v2http) fn is_any_auth_on(member: &impl Member, parts: &Parts) -> bool {
    member.is_v2_auth_on() || parts.extensions.get().is_some_and(V2Admission::applies)
}

/// Checks whether the client may access a key, and returns an error if not.
pub(in crate::v2http) async fn check_key(
    member: &impl Member,
    auth: &Auth,
    parts: &Parts,
    access: KeyAccess<'_>,
) -> Result<(), V2Error> {
    let refuse = |code, cause: String| Err(V2Error::new(code, cause, 0));
    let allowed = match identify(member, auth, parts).await {
        Ok(Caller::User(user)) => allows(member, user.roles().collect(), access).await,
        // A guest may list a whole directory tree if the role of guests allows reading the top
        // directory.
        Ok(Caller::Guest) => {
            allows(member, vec![GUEST], KeyAccess { recursive: false, ..access }).await
        }
        Ok(Caller::Unrestricted) => true,
        Ok(Caller::Nobody) => false,
        Err(Busy) => {
            let text = EtcdError::RequestTooManyRequests.text();
            return refuse(V2Code::RaftInternal, text.to_owned());
        }
    };

    if allowed {
        return Ok(());
    }
    refuse(V2Code::Unauthorized, AuthError::Unauthorized.to_string())
}

/// Requires that the client has the role `root` while auth is enabled. Returns an error reply for
/// other clients.
pub(crate) async fn check_root(
    member: &impl Member,
    auth: &Auth,
    parts: &Parts,
) -> Result<(), Reply> {
    require_root(member, auth, parts).await.map_err(AuthRequestError::into_reply)
}

/// Requires the role `root` like [`check_root`], but returns the error as an [`AuthRequestError`].
pub(super) async fn require_root(
    member: &impl Member,
    auth: &Auth,
    parts: &Parts,
) -> Result<(), AuthRequestError> {
    match identify(member, auth, parts).await? {
        Caller::Unrestricted => Ok(()),
        Caller::User(user) if user.is_root() => Ok(()),
        Caller::User(_) | Caller::Guest | Caller::Nobody => Err(AuthError::Unauthorized.into()),
    }
}

/// Whether any of these roles permits the access.
async fn allows(member: &impl Member, roles: Vec<&str>, access: KeyAccess<'_>) -> bool {
    for name in roles {
        // A role that does not exist or cannot be read permits nothing.
        let Ok(Some(role)) = v2_users::role(member, name).await else { continue };
        if role.allows(access) {
            return true;
        }
    }
    false
}

/// Finds out who sends a request. Fails if too many password checks are waiting.
async fn identify(member: &impl Member, auth: &Auth, parts: &Parts) -> Result<Caller, Busy> {
    // v3 auth comes first. `entrance` has made this check too, but before the body arrived or the
    // watch began to wait.
    let is_v3_root = match parts.extensions.get::<V2Admission>() {
        Some(admission) => Box::pin(admission.clone().check()).await,
        None => Ok(false),
    };
    let Ok(is_v3_root) = is_v3_root else { return Ok(Caller::Nobody) };
    if is_v3_root || !member.is_v2_auth_on() {
        return Ok(Caller::Unrestricted);
    }

    // A certificate counts only if the client sends no other credentials.
    let authorization = parts.headers.get(header::AUTHORIZATION).map(|value| value.as_bytes());
    let Some(authorization) = authorization.filter(|value| !value.is_empty()) else {
        let Some(ClientNames(names)) = parts.extensions.get() else { return Ok(Caller::Guest) };
        let user = v2_users::by_certificate(member, names).await;
        return Ok(user.map_or(Caller::Guest, Caller::User));
    };

    let Some((name, password)) = credentials::parse(authorization) else {
        tracing::warn!("a v2 client sent malformed credentials");
        return Ok(Caller::Nobody);
    };
    let name = path::text(name);

    let client = parts.extensions.get::<ClientAddress>().map(|ClientAddress(address)| *address);
    let user = v2_users::by_password(member, &auth.passwords, client, &name, password).await?;
    if user.is_none() {
        tracing::warn!(user = name, "a v2 client sent a wrong password or an unknown user name");
    }
    Ok(user.map_or(Caller::Nobody, Caller::User))
}
