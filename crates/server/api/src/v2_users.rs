//! The users and roles of the v2 API, for the calls that reach v2 keys.

use std::sync::Arc;

use runtime::Handle;
use types::EtcdError;
use v2auth::paths::{ROLES, USERS, entry};
use v2auth::{ROOT, Role, User};

use crate::call::Call;

/// Returns the v2 user whose password or certificate the client has shown.
pub(crate) async fn identify(call: &Call) -> Result<Option<User>, EtcdError> {
    let Some((name, password)) = call.caller.name_and_password() else {
        let names = call.caller.certificate_names.as_deref().unwrap_or_default();
        return Ok(names.iter().find_map(|name| user(call.handle(), name)));
    };
    let user = user(call.handle(), &name);
    let hash = user.as_ref().map(|user| user.hash.clone());
    let client = call.caller.address.map(|address| address.ip());
    let is_right = call.api.passwords.check(client, &name, hash, password).await?;
    Ok(user.filter(|_| is_right))
}

pub(crate) fn user(handle: &Handle, name: &str) -> Option<User> {
    User::parse(&stored(handle, USERS, name)?).ok()
}

pub(crate) fn role(handle: &Handle, name: &str) -> Option<Role> {
    if name == ROOT { Some(Role::root()) } else { Role::parse(&stored(handle, ROLES, name)?).ok() }
}

fn stored(handle: &Handle, directory: &str, name: &str) -> Option<Arc<str>> {
    let path = entry(directory, name)?;
    handle.with_machine(|machine| machine.v2().get(&path, false, false)).ok()?.node.value
}
