//! Reads users and roles from this member's v2 store.

use std::sync::Arc;

use types::{V2Code, V2Error};
use v2auth::paths::{ROLES, USERS, entry};
use v2auth::{ROOT, Role, User};
use v2store::NodeView;

use super::failure::Failure;
use crate::http::member::Member;

/// A file of the v2 store, which is a key with a value.
pub(super) struct File {
    pub(super) content: Arc<str>,
    /// The index of the v2 store at the last write to this file.
    pub(super) modified_index: u64,
}

/// Reads a file of the v2 store, or returns `None` if it does not exist.
pub(super) fn file(member: &impl Member, path: &str) -> Result<Option<File>, Failure> {
    let Some(node) = found(member.v2_get(path, false, false))? else { return Ok(None) };
    let modified_index = node.modified_index;
    Ok(node.value.map(|content| File { content, modified_index }))
}

/// Reads a user from the v2 store, or returns `None` if it does not exist.
pub(super) fn user(member: &impl Member, name: &str) -> Result<Option<User>, Failure> {
    let Some(path) = entry(USERS, name) else { return Ok(None) };
    Ok(file(member, &path)?.map(|file| User::parse(&file.content)).transpose()?)
}

/// Reads a role from the v2 store, or returns `None` if it does not exist.
pub(super) fn role(member: &impl Member, name: &str) -> Result<Option<Role>, Failure> {
    if name == ROOT {
        return Ok(Some(Role::root()));
    }
    let Some(path) = entry(ROLES, name) else { return Ok(None) };
    Ok(file(member, &path)?.map(|file| Role::parse(&file.content)).transpose()?)
}

/// Returns the contents of all files in a directory of the v2 store, in byte order of the file
/// names. Names that begin with `_` are hidden, as everywhere in the v2 store.
pub(super) fn contents(member: &impl Member, directory: &str) -> Result<Vec<Arc<str>>, Failure> {
    let found = found(member.v2_get(directory, false, true))?;
    let nodes = found.and_then(|directory| directory.nodes).unwrap_or_default();
    Ok(nodes.into_iter().filter_map(|node| node.value).collect())
}

fn found(read: Result<v2store::Event, V2Error>) -> Result<Option<NodeView>, Failure> {
    match read {
        Ok(event) => Ok(Some(event.node)),
        Err(error) if error.code == V2Code::KeyNotFound => Ok(None),
        Err(error) => Err(Failure::Store(error)),
    }
}
