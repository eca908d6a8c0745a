//! Writes users and roles under `/2` through the raft log. Every member applies these entries in
//! the same way, including members that run Go's etcd.

use std::sync::atomic::Ordering;

use api::v2_users::{self, File};
use proto::stamp::Author;
use proto::v2_request::V2Request;
use types::V2Code;
use v2auth::AuthError;
use v2auth::paths::{ENABLED, ROLES, SPACE, USERS};

use super::Auth;
use super::error::AuthRequestError;
use crate::http::member::Member;
use crate::v2http::keys;

/// How many times a change is attempted if other clients keep changing the same user or role. After
/// that, the request fails with status 500.
const ATTEMPTS_MAX: usize = 32;

/// Reads a file of the v2 store, passes its contents (or `None`) to `decide` and writes the result.
/// etcd does not check whether the file has changed in between, and loses one of two concurrent
/// changes. Here the write fails if the file has changed, and `decide` is called again with the new
/// contents.
pub(super) async fn rewrite<T: Send>(
    member: &impl Member,
    auth: &Auth,
    path: &str,
    decide: impl Fn(Option<&str>) -> Result<(String, T), AuthRequestError> + Send + Sync,
) -> Result<T, AuthRequestError> {
    for _ in 0..ATTEMPTS_MAX {
        // `decide` may refuse the change, so it must not see an outdated file.
        member.linearize().await?;
        let old = v2_users::file(member, path).await?;
        let (content, outcome) = decide(old.as_ref().map(|file| &*file.content))?;

        create_directories(member, auth).await?;
        let request = put_if_unchanged(path, content, old.as_ref());
        match keys::write(member, request, &Author::default()).await {
            Ok(_) => return Ok(outcome),
            Err(keys::KeysError::Keys(error)) if is_concurrent_change(error.code) => {}
            Err(failure) => return Err(failure.into()),
        }
    }

    Err(AuthRequestError::Internal(format!(
        "{path} was modified concurrently {ATTEMPTS_MAX} times"
    )))
}

/// Deletes a file of the v2 store, or returns the error `missing` if the file does not exist.
pub(super) async fn delete(
    member: &impl Member,
    auth: &Auth,
    path: &str,
    missing: AuthError,
) -> Result<(), AuthRequestError> {
    create_directories(member, auth).await?;
    let request = V2Request { prev_exist: Some(true), ..request("DELETE", path) };
    match keys::write(member, request, &Author::default()).await {
        Ok(_) => Ok(()),
        Err(keys::KeysError::Keys(error)) if error.code == V2Code::KeyNotFound => {
            Err(missing.into())
        }
        Err(failure) => Err(failure.into()),
    }
}

/// Enables or disables auth.
pub(super) async fn switch(
    member: &impl Member,
    auth: &Auth,
    is_on: bool,
) -> Result<(), AuthRequestError> {
    create_directories(member, auth).await?;
    let val = is_on.to_string();
    let request = V2Request { val, prev_exist: Some(true), ..request("PUT", ENABLED) };
    keys::write(member, request, &Author::default()).await?;
    Ok(())
}

/// Creates the directories for users and roles in the v2 store. As in Go's etcd, every member tries
/// this once after its start without checking whether they exist. These attempts raise the index of
/// the v2 store by four.
async fn create_directories(member: &impl Member, auth: &Auth) -> Result<(), AuthRequestError> {
    if auth.has_directories.load(Ordering::Relaxed) {
        return Ok(());
    }

    for path in [SPACE, USERS, ROLES, ENABLED] {
        let new = V2Request { prev_exist: Some(false), ..request("PUT", path) };
        let new = match path {
            ENABLED => V2Request { val: false.to_string(), ..new },
            _ => V2Request { dir: true, ..new },
        };
        match keys::write(member, new, &Author::default()).await {
            Ok(_) => {}
            Err(keys::KeysError::Keys(error)) if error.code == V2Code::KeyExists => {}
            Err(failure) => return Err(failure.into()),
        }
    }

    auth.has_directories.store(true, Ordering::Relaxed);
    Ok(())
}

/// Returns a write that fails unless the file is still `old`, or still missing.
fn put_if_unchanged(path: &str, content: String, old: Option<&File>) -> V2Request {
    V2Request {
        val: content,
        prev_exist: Some(old.is_some()),
        prev_index: old.map_or(0, |old| old.modified_index),
        ..request("PUT", path)
    }
}

/// Whether [`put_if_unchanged`] has failed because the file was created, deleted or modified.
fn is_concurrent_change(code: V2Code) -> bool {
    matches!(code, V2Code::KeyExists | V2Code::KeyNotFound | V2Code::CompareFailed)
}

fn request(method: &str, path: &str) -> V2Request {
    V2Request { method: method.to_owned(), path: path.to_owned(), ..V2Request::default() }
}
