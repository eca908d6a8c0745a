//! Handles requests for `/v2/auth/roles`.

use ::http::StatusCode;
use ::http::request::Parts;
use api::v2_users;
use bytes::Bytes;
use http_body::Body;
use httpserver::reply::Reply;
use v2auth::paths::{ROLES, entry};
use v2auth::{AuthError, ROOT, Role};

use super::error::AuthRequestError;
use super::{Auth, check_query, done, json_line, read_text, writes};
use crate::http::member::Member;

/// Lists all roles, including `root`.
pub(super) async fn list(member: &impl Member, parts: &Parts) -> Result<Reply, AuthRequestError> {
    // The role `root` is built in, and has no file in the store.
    let mut roles = vec![Role::root()];
    for content in v2_users::contents(member, ROLES).await? {
        roles.push(Role::parse(&content)?);
    }
    check_query(parts)?;
    roles.sort_by(|a, b| a.name.cmp(&b.name));

    let mut body = String::new();
    let mut object = gojson::Object::open(&mut body);
    gojson::push_list(object.key("roles"), &roles, |out, role| role.push_json(out));
    object.finish();
    Ok(json_line(StatusCode::OK, body))
}

/// Returns one role.
pub(super) async fn get(member: &impl Member, name: &str) -> Result<Reply, AuthRequestError> {
    let role =
        v2_users::role(member, name).await?.ok_or_else(|| AuthError::NoRole(name.to_owned()))?;
    Ok(json_line(StatusCode::OK, role.to_json()))
}

/// Creates a role or changes its permissions.
pub(super) async fn put<B>(
    member: &impl Member,
    auth: &Auth,
    parts: &Parts,
    name: &str,
    body: B,
) -> Result<Reply, AuthRequestError>
where
    B: Body<Data = Bytes> + Unpin + Send,
{
    let request = Role::parse_request(&read_text(member, auth, parts, body).await?, name)?;
    let change = write(member, auth, &request).await?;
    tracing::info!(role = name, is_new = change.is_new, "wrote a v2 role");

    let status = if change.is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok(json_line(status, change.role.to_json()))
}

/// Writes the new state of a role to the v2 store.
pub(super) async fn write(
    member: &impl Member,
    auth: &Auth,
    request: &Role,
) -> Result<v2auth::RoleChange, AuthRequestError> {
    let path = entry(ROLES, &request.name).ok_or(AuthError::InvalidPath)?;
    let change = writes::rewrite(member, auth, &path, |old| {
        let old = old.map(Role::parse).transpose()?;
        let change = request.apply(old.as_ref())?;
        Ok((change.role.to_json(), change))
    });
    change.await
}

/// Deletes a role. Users who have the role keep its name, which then grants nothing.
pub(super) async fn delete(
    member: &impl Member,
    auth: &Auth,
    name: &str,
) -> Result<Reply, AuthRequestError> {
    if name == ROOT {
        return Err(AuthError::RootRole.into());
    }

    let path = entry(ROLES, name).ok_or(AuthError::InvalidPath)?;
    let missing = AuthError::NoRoleToDelete(name.to_owned());
    writes::delete(member, auth, &path, missing).await?;
    tracing::info!(role = name, "deleted a v2 role");
    Ok(done())
}
