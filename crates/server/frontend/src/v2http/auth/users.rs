//! Handles requests for `/v2/auth/users`.

use ::http::StatusCode;
use ::http::request::Parts;
use api::v2_users;
use bytes::Bytes;
use http_body::Body;
use httpserver::reply::Reply;
use v2auth::paths::{USERS, entry};
use v2auth::{AuthError, ROOT, Role, User, UserRequest};

use super::error::AuthRequestError;
use super::{Auth, ClientAddress, check_query, done, json_line, read_text, writes};
use crate::http::member::Member;
use crate::v2http::counted::with_subjects;

/// Lists all users. Roles that a user has but that do not exist are left out.
pub(super) async fn list(member: &impl Member, parts: &Parts) -> Result<Reply, AuthRequestError> {
    check_query(parts)?;

    let mut users = Vec::new();
    for content in v2_users::contents(member, USERS).await? {
        let user = User::parse(&content)?;
        let roles = v2_users::roles(member, user.roles().collect()).await;
        users.push((user.name.clone(), roles));
    }

    let mut body = String::new();
    let mut object = gojson::Object::open(&mut body);
    let out = object.key("users");
    if users.is_empty() {
        // Without users, etcd's list is a nil slice, which Go encodes as `null`.
        out.push_str("null");
    } else {
        gojson::push_list(out, &users, |out, (name, roles)| push_user(out, name, roles));
    }
    object.finish();
    Ok(json_line(StatusCode::OK, body))
}

/// Returns one user. If the user has a role that does not exist, this is an error, unlike in the
/// list of all users.
pub(super) async fn get(
    member: &impl Member,
    parts: &Parts,
    name: &str,
) -> Result<Reply, AuthRequestError> {
    let user =
        v2_users::user(member, name).await?.ok_or_else(|| AuthError::NoUser(name.to_owned()))?;
    check_query(parts)?;

    let mut roles = Vec::new();
    for role in user.roles() {
        let found = v2_users::role(member, role).await?;
        roles.push(found.ok_or_else(|| AuthError::NoRole(role.to_owned()))?);
    }

    let mut body = String::new();
    push_user(&mut body, &user.name, &roles);
    Ok(json_line(StatusCode::OK, body))
}

/// Creates a user, or changes the password or the roles of an existing user.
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
    let request = UserRequest::parse(&read_text(member, auth, parts, body).await?, name)?;

    // bcrypt is slow, so the password is hashed once, and not in each attempt to write.
    let client = parts.extensions.get::<ClientAddress>().map(|ClientAddress(address)| *address);
    let hash = match request.password() {
        Some(password) => Some(auth.passwords.hash(client, password.to_owned()).await?),
        None => None,
    };

    let path = entry(USERS, name).ok_or(AuthError::InvalidPath)?;
    let change = writes::rewrite(member, auth, &path, |old| {
        let old = old.map(User::parse).transpose()?;
        let change = request.apply(old.as_ref(), hash.clone())?;
        Ok((change.user.to_json(), change))
    });
    let change = change.await?;
    tracing::info!(user = name, is_new = change.is_new, "wrote a v2 user");

    // The path names only the user, so tell the audit log the roles.
    let roles = request.named_roles().join(",");
    let role = if roles.is_empty() { None } else { Some(Bytes::from(roles)) };
    let subjects = api::Subjects { role, ..api::Subjects::default() };

    let status = if change.is_created { StatusCode::CREATED } else { StatusCode::OK };
    Ok(with_subjects(json_line(status, change.user.to_reply()), subjects))
}

/// Deletes a user.
pub(super) async fn delete(
    member: &impl Member,
    auth: &Auth,
    name: &str,
) -> Result<Reply, AuthRequestError> {
    if name == ROOT && member.is_v2_auth_on() {
        return Err(AuthError::RootUserNeeded.into());
    }

    let path = entry(USERS, name).ok_or(AuthError::InvalidPath)?;
    let missing = AuthError::NoUserToDelete(name.to_owned());
    writes::delete(member, auth, &path, missing).await?;
    tracing::info!(user = name, "deleted a v2 user");
    Ok(done())
}

fn push_user(out: &mut String, name: &str, roles: &[Role]) {
    let mut object = gojson::Object::open(out);
    object.string("user", name);
    if !roles.is_empty() {
        gojson::push_list(object.key("roles"), roles, |out, role| role.push_json(out));
    }
    object.finish();
}
