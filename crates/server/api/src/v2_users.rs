//! Looks up the users and roles of the v2 API, for v2 requests and for calls that reach v2 keys.

use std::net::IpAddr;
use std::sync::Arc;

use runtime::Handle;
use types::{EtcdError, V2Code, V2Error};
use v2auth::paths::{ROLES, USERS, entry};
use v2auth::{MalformedError, ROOT, Role, User};
use v2store::{Event, NodeView};

use crate::call::Call;
use crate::passwords::{Busy, Passwords};

/// Why a user or a role cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// The v2 store has refused the read.
    #[error("{0}")]
    Store(V2Error),
    /// The stored value is not a valid user or role.
    #[error(transparent)]
    Malformed(#[from] MalformedError),
}

/// A file of the v2 store, which is a key with a value.
#[derive(Debug)]
pub struct File {
    /// The value.
    pub content: Arc<str>,
    /// The index of the v2 store at the last write to this file.
    pub modified_index: u64,
}

/// The v2 store of a member.
pub trait V2Store: Sync {
    /// Reads a node.
    ///
    /// # Errors
    /// The error for a v2 client.
    fn v2_get(
        &self,
        path: &str,
        recursive: bool,
        sorted: bool,
    ) -> impl Future<Output = Result<Event, V2Error>> + Send;
}

impl V2Store for Handle {
    async fn v2_get(&self, path: &str, recursive: bool, sorted: bool) -> Result<Event, V2Error> {
        Self::v2_get(self, path, recursive, sorted).await
    }
}

/// Reads a file, or returns `None` if it does not exist.
///
/// # Errors
/// The store has refused the read.
pub async fn file(store: &impl V2Store, path: &str) -> Result<Option<File>, LookupError> {
    let Some(node) = node(store, path).await? else { return Ok(None) };
    Ok(node.value.map(|content| File { content, modified_index: node.modified_index }))
}

/// Reads a user, or returns `None` if it does not exist.
///
/// # Errors
/// See [`LookupError`].
pub async fn user(store: &impl V2Store, name: &str) -> Result<Option<User>, LookupError> {
    let Some(path) = entry(USERS, name) else { return Ok(None) };
    let Some(file) = file(store, &path).await? else { return Ok(None) };
    Ok(Some(User::parse(&file.content)?))
}

/// Reads a role, or returns `None` if it does not exist.
///
/// # Errors
/// See [`LookupError`].
pub async fn role(store: &impl V2Store, name: &str) -> Result<Option<Role>, LookupError> {
    // The role `root` is built in.
    if name == ROOT {
        return Ok(Some(Role::root()));
    }

    let Some(path) = entry(ROLES, name) else { return Ok(None) };
    let Some(file) = file(store, &path).await? else { return Ok(None) };
    Ok(Some(Role::parse(&file.content)?))
}

/// Reads roles, leaving out those that do not exist or cannot be read.
pub async fn roles(store: &impl V2Store, names: Vec<&str>) -> Vec<Role> {
    let mut roles = Vec::new();
    for name in names {
        if let Ok(Some(role)) = role(store, name).await {
            roles.push(role);
        }
    }
    roles
}

/// Returns the contents of all files in a directory, in byte order of their names. Names that begin
/// with `_` are hidden, as everywhere in the v2 store.
///
/// # Errors
/// The store has refused the read.
pub async fn contents(store: &impl V2Store, directory: &str) -> Result<Vec<Arc<str>>, LookupError> {
    let nodes = node(store, directory).await?.and_then(|node| node.nodes).unwrap_or_default();
    Ok(nodes.into_iter().filter_map(|node| node.value).collect())
}

/// Returns the user with this name, if the password is right.
///
/// # Errors
/// Too many passwords from the address `client` are waiting to be checked.
pub async fn by_password(
    store: &impl V2Store,
    passwords: &Passwords,
    client: Option<IpAddr>,
    name: &str,
    password: Vec<u8>,
) -> Result<Option<User>, Busy> {
    // An unknown user goes through the same slow check, so that the response time does not reveal
    // which names exist.
    let user = user(store, name).await.ok().flatten();
    let hash = user.as_ref().map(|user| user.hash.clone());
    let is_right = passwords.check(client, name, hash, password).await?;
    Ok(if is_right { user } else { None })
}

/// Returns the first user that one of the names in a client's certificate chain belongs to.
pub async fn by_certificate(store: &impl V2Store, names: &[String]) -> Option<User> {
    for name in names {
        if let Ok(Some(user)) = user(store, name).await {
            return Some(user);
        }
    }
    None
}

/// Returns the user identified by the caller's password or certificate.
pub(crate) async fn identify(call: &Call) -> Result<Option<User>, EtcdError> {
    let Some((name, password)) = call.caller.name_and_password() else {
        let names = call.caller.certificate_names.as_deref().unwrap_or_default();
        return Ok(by_certificate(call.handle(), names).await);
    };

    let client = call.caller.address.map(|address| address.ip());
    Ok(by_password(call.handle(), &call.api.passwords, client, &name, password).await?)
}

async fn node(store: &impl V2Store, path: &str) -> Result<Option<NodeView>, LookupError> {
    let recursive = false;
    let sorted = true;
    match store.v2_get(path, recursive, sorted).await {
        Ok(event) => Ok(Some(event.node)),
        Err(error) if error.code == V2Code::KeyNotFound => Ok(None),
        Err(error) => Err(LookupError::Store(error)),
    }
}
