//! `/v2/auth`, and the permission checks of the other v2 endpoints.
//!
//! Owns:       this member's cache of verified credentials. Users and roles are in the v2 store
//!             under `/2`.
//! Uses:       `v2auth` for every rule, `api::passwords`.
//! Never:      keeps a password after its request; runs bcrypt on a thread that serves clients.
//! Invariants: a request with an unknown user name takes as long as one with a wrong password. If
//!             several clients change one user or role at the same time, all changes are kept; etcd
//!             loses some of them.
//! Source:     etcd 3.4's v2 API; docs/internals/differences.md.

mod access;
mod error;
mod roles;
mod switch;
mod users;
mod writes;

use std::net::IpAddr;
use std::sync::atomic::AtomicBool;

use ::http::request::Parts;
use ::http::{Method, StatusCode};
use api::passwords::Passwords;
use bytes::Bytes;
use http_body::Body;
use httpserver::reply::{self, Reply};
use types::limits::V2_JSON_MAX_BYTES;
use v2auth::AuthError;

use self::error::AuthRequestError;
use super::form;
use super::set_cluster_id;
use crate::http::member::Member;
use crate::http::path;

pub(crate) use self::access::check_root;
pub(super) use self::access::{check_key, is_any_auth_on};

/// The client's address. Requests whose credentials must be checked carry it in their extensions.
#[derive(Clone, Copy, Debug)]
pub struct ClientAddress(pub IpAddr);

/// The state that a member needs to check credentials and to change users.
#[derive(Default)]
pub struct Auth {
    passwords: Passwords,
    /// Whether the v2 store is known to have the directories for users and roles.
    has_directories: AtomicBool,
}

/// The resource that a path under `/v2/auth` names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AuthPath<'a> {
    Enable,
    Users,
    User(&'a str),
    Roles,
    Role(&'a str),
    /// A path under a single user or role. No such resource exists.
    TooDeep,
}

impl<'a> AuthPath<'a> {
    /// Parses the part of a clean path after `/v2/auth`, with or without a trailing slash.
    pub(super) fn of(path: &'a str) -> Option<Self> {
        if path == "/enable" {
            return Some(Self::Enable);
        }

        let mut elements = path.strip_prefix('/')?.split('/');
        let kind = elements.next()?;
        let name = elements.next().unwrap_or_default();
        let is_too_deep = elements.next().is_some_and(|element| !element.is_empty());
        match (kind, name) {
            ("users", "") => Some(Self::Users),
            ("roles", "") => Some(Self::Roles),
            ("users" | "roles", _) if is_too_deep => Some(Self::TooDeep),
            ("users", _) => Some(Self::User(name)),
            ("roles", _) => Some(Self::Role(name)),
            _ => None,
        }
    }

    fn methods(self) -> &'static str {
        match self {
            Self::Users | Self::Roles => "GET",
            Self::Enable | Self::User(_) | Self::Role(_) | Self::TooDeep => "GET,PUT,DELETE",
        }
    }
}

/// Handles a request that reads or changes users, roles, or whether auth is enabled.
pub(super) async fn respond<M, B>(
    member: &M,
    auth: &Auth,
    parts: &Parts,
    target: AuthPath<'_>,
    mut body: B,
) -> Reply
where
    M: Member,
    B: Body<Data = Bytes> + Unpin + Send,
{
    if target == AuthPath::TooDeep {
        return AuthRequestError::from(AuthError::InvalidPath).into_reply();
    }
    let method = &parts.method;
    if !target.methods().split(',').any(|allowed| allowed == method.as_str()) {
        return reply::method_not_allowed(Some(target.methods()));
    }

    // Anybody may ask whether auth is enabled.
    let is_open = target == AuthPath::Enable && *method == Method::GET;
    if !is_open && let Err(refusal) = check_root(member, auth, parts).await {
        return refusal;
    }

    // Wait for the end of the body even if the change does not use the body, so that an aborted
    // request changes nothing.
    let is_body_used =
        *method == Method::PUT && matches!(target, AuthPath::User(_) | AuthPath::Role(_));
    if *method != Method::GET && !is_body_used {
        let discarded = form::discard_body(&mut body).await;
        if let Err(error) = discarded {
            return error.into_reply();
        }

        // The client may have lost its permission while the body arrived.
        if let Err(refusal) = check_root(member, auth, parts).await {
            return refusal;
        }
    }

    // The HTTP method was checked above, so `_` with PUT or DELETE can only be `/enable`.
    let outcome = match (method, target) {
        (&Method::PUT, AuthPath::User(name)) => users::put(member, auth, parts, name, body).await,
        (&Method::PUT, AuthPath::Role(name)) => roles::put(member, auth, parts, name, body).await,
        (&Method::PUT, _) => switch::enable(member, auth).await,
        (&Method::DELETE, AuthPath::User(name)) => users::delete(member, auth, name).await,
        (&Method::DELETE, AuthPath::Role(name)) => roles::delete(member, auth, name).await,
        (&Method::DELETE, _) => switch::disable(member, auth).await,
        (_, AuthPath::Users) => users::list(member, parts).await,
        (_, AuthPath::User(name)) => users::get(member, parts, name).await,
        (_, AuthPath::Roles) => roles::list(member, parts).await,
        (_, AuthPath::Role(name)) => roles::get(member, name).await,
        (_, AuthPath::Enable | AuthPath::TooDeep) => Ok(switch::get(member)),
    };

    let mut reply = outcome.unwrap_or_else(AuthRequestError::into_reply);
    set_cluster_id(reply.headers_mut(), member.cluster_id());
    reply
}

/// Creates a reply whose body is one line of JSON.
fn json_line(status: StatusCode, mut body: String) -> Reply {
    body.push('\n');
    reply::json(status, body)
}

/// Creates the empty reply to a successful request.
fn done() -> Reply {
    reply::json(StatusCode::OK, "")
}

/// Reads a request body as text. Invalid UTF-8 is replaced, as in Go's JSON decoder.
async fn read_text<B>(
    member: &impl Member,
    auth: &Auth,
    parts: &Parts,
    body: B,
) -> Result<String, AuthRequestError>
where
    B: Body<Data = Bytes> + Unpin + Send,
{
    match form::read_whole(body, V2_JSON_MAX_BYTES).await {
        Ok(bytes) => {
            // The permission is checked again here: receiving the body may take long, and the
            // client's permissions may have changed since the first check.
            access::require_root(member, auth, parts).await?;
            Ok(path::text(bytes.into()))
        }
        Err(form::BodyError::TooLarge) => Err(AuthRequestError::TooLarge),
        Err(form::BodyError::Busy) => Err(AuthRequestError::Busy),
        Err(form::BodyError::Silent | form::BodyError::Broken) => {
            Err(AuthError::InvalidJson.into())
        }
    }
}

/// Refuses a malformed query in requests that read lists or single users, although these requests
/// use no parameters. etcd parses the query late and reports an internal error.
fn check_query(parts: &Parts) -> Result<(), AuthRequestError> {
    let query = parts.uri.query().unwrap_or_default();
    crate::http::form::each(query.as_bytes(), |_, _| {}).map_err(AuthRequestError::Internal)
}

#[cfg(test)]
mod tests;
