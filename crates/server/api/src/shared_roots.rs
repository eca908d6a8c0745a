//! Decides which of v3's roots are also root in v2 while v2 auth is on.
//!
//! v3's role `root` alone proves nothing: while v3 auth is off, anybody can add such a user and
//! enable auth, also through a Go member. So v3 auth must have been on first, or the user's
//! password must be one that such a client cannot know.
//!
//! Owns:       what this member has learned about the passwords that it has seen.
//! Invariants: a finding holds only while the stored hashes are those that were compared.
//! Source:     docs/decisions/0045-v3-auth.md.

use std::collections::BTreeMap;

use apply::Machine;
use bytes::Bytes;
use parking_lot::Mutex;
use types::EtcdError;
use v2auth::User;

use crate::call::Call;
use crate::v2_users;

/// Tokens carry no password, so the comparisons made at a login are remembered.
#[derive(Default)]
pub(crate) struct SharedRoots {
    /// The v3 hash that `--root-password-file` has matched.
    from_file: Mutex<Option<Bytes>>,
    /// By user name. Only v2's roots get an entry.
    comparisons: Mutex<BTreeMap<String, Comparison>>,
}

struct Comparison {
    v3_hash: Bytes,
    v2_hash: String,
    is_same_password: bool,
}

impl SharedRoots {
    /// Records that the operator has given this member the password with this hash.
    pub(crate) fn trust_file(&self, v3_hash: Bytes) {
        *self.from_file.lock() = Some(v3_hash);
    }

    /// Returns `None` if these two hashes have not been compared.
    fn is_same_password(&self, user: &User, v3_hash: &Bytes) -> Option<bool> {
        let comparisons = self.comparisons.lock();
        let known = comparisons.get(&user.name)?;
        (known.v3_hash == v3_hash && known.v2_hash == user.hash).then_some(known.is_same_password)
    }
}

/// Compares a password that has matched `v3_hash` with that of v2's root of the same name.
pub(crate) async fn compare(
    call: &Call,
    name: &str,
    password: &[u8],
    v3_hash: &Bytes,
) -> Result<(), EtcdError> {
    let roots = &call.api.shared_roots;
    let Some(user) = v2_root(call, name).await else { return Ok(()) };
    if roots.is_same_password(&user, v3_hash).is_some() {
        return Ok(());
    }

    let client = call.caller.address.map(|address| address.ip());
    let check = call.api.passwords.check(client, name, Some(user.hash.clone()), password.to_vec());
    let is_same_password = check.await?;
    let comparison = Comparison { v3_hash: v3_hash.clone(), v2_hash: user.hash, is_same_password };
    roots.comparisons.lock().insert(user.name, comparison);
    Ok(())
}

/// Whether v2 accepts the call's user as root. That user must have v3's role `root`.
pub(crate) async fn is_root_in_v2(call: &Call) -> bool {
    // Without v2 auth there is nothing to gain.
    if !call.handle().is_v2_auth_on() {
        return true;
    }

    // The v3 root had all v2 keys before v2 auth was enabled.
    if call.handle().with_machine(Machine::is_v3_auth_first).await {
        return true;
    }

    let Some(name) = call.checks.user().map(|user| &*user.name) else { return false };
    let Some(password) = call.handle().password(name) else { return false };
    let roots = &call.api.shared_roots;
    if name == auth::ROOT && roots.from_file.lock().as_ref() == Some(&password.hash) {
        return true;
    }

    let user = v2_root(call, name).await;
    user.is_some_and(|user| roots.is_same_password(&user, &password.hash) == Some(true))
}

async fn v2_root(call: &Call, name: &str) -> Option<User> {
    if !call.handle().is_v2_auth_on() {
        return None;
    }
    v2_users::user(call.handle(), name).await.ok().flatten().filter(User::is_root)
}
