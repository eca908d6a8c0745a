//! Decides which of v3's roots are also root in v2 while v2 auth is on.
//!
//! v3's role `root` alone proves nothing: while v3 auth is off, anybody can add such a user and
//! enable auth, also through a Go member. So v3 auth must have been on first, or the user's
//! password must be one that such a client cannot know.
//!
//! Owns:       the directory [`SHARED_ROOTS`] of the v2 store.
//! Invariants: a finding holds only while the stored hashes are those that were compared.
//! Source:     docs/decisions/0045-v3-auth.md.

use apply::Machine;
use bytes::Bytes;
use parking_lot::Mutex;
use proto::stamp::Author;
use proto::v2_request::V2Request;
use types::EtcdError;
use v2auth::User;
use v2auth::paths::{SHARED_ROOTS, entry};

use crate::call::Call;
use crate::v2_users;

/// The v3 hash that `--root-password-file` has matched on this member.
#[derive(Default)]
pub(crate) struct RootFromFile(Mutex<Option<Bytes>>);

impl RootFromFile {
    pub(crate) fn set(&self, v3_hash: Bytes) {
        *self.0.lock() = Some(v3_hash);
    }

    fn matches(&self, v3_hash: &Bytes) -> bool {
        self.0.lock().as_ref() == Some(v3_hash)
    }
}

/// The file in the v2 store which says that a v2 root's two hashes are of the same password.
struct Record {
    user: User,
    path: String,
    content: String,
}

impl Record {
    /// Returns `None` unless v2 has a root with this name.
    async fn of(call: &Call, name: &str, v3_hash: &Bytes) -> Option<Self> {
        let user = v2_users::user(call.handle(), name).await.ok()?.filter(User::is_root)?;
        let content = format!("{} {}", user.hash, String::from_utf8_lossy(v3_hash));
        Some(Self { user, path: entry(SHARED_ROOTS, name)?, content })
    }

    async fn is_stored(&self, call: &Call) -> bool {
        let file = v2_users::file(call.handle(), &self.path).await;
        file.is_ok_and(|file| file.is_some_and(|file| *file.content == self.content))
    }
}

/// Compares a password that has matched `v3_hash` with that of v2's root of the same name. A match
/// is stored, because a token carries no password, and its client may use any member.
pub(crate) async fn compare(
    call: &Call,
    name: &str,
    password: &[u8],
    v3_hash: &Bytes,
) -> Result<(), EtcdError> {
    let handle = call.handle();
    if are_all_roots_shared(call).await {
        return Ok(());
    }

    // etcd 3.6 and later cannot apply a v2 write.
    let has_v2 = handle.membership().version.is_none_or(|version| version.has_v2());
    if !has_v2 || handle.member_without_v2().is_some() {
        return Ok(());
    }

    let Some(record) = Record::of(call, name, v3_hash).await else { return Ok(()) };
    if record.is_stored(call).await {
        return Ok(());
    }

    let client = call.caller.address.map(|address| address.ip());
    let is_same_password =
        call.api.passwords.check(client, name, Some(record.user.hash), password.to_vec()).await?;
    if is_same_password {
        let method = "PUT".to_owned();
        let put =
            V2Request { method, path: record.path, val: record.content, ..V2Request::default() };

        // The login is valid in v3 even if this write fails, and the next login repeats it.
        drop(handle.propose_v2(put, &Author::default()).await);
    }
    Ok(())
}

/// Whether v2 accepts the call's user as root. That user must have v3's role `root`.
pub(crate) async fn is_root_in_v2(call: &Call) -> bool {
    if are_all_roots_shared(call).await {
        return true;
    }

    let Some(name) = call.checks.user().map(|user| &*user.name) else { return false };
    let Some(password) = call.handle().password(name) else { return false };

    // A stranger who has enabled v2 auth could otherwise block all snapshots. So `root` counts as
    // v2's root too while it has the operator's password from `--root-password-file`.
    if name == auth::ROOT && call.api.root_from_file.matches(&password.hash) {
        return true;
    }

    match Record::of(call, name, &password.hash).await {
        Some(record) => record.is_stored(call).await,
        None => false,
    }
}

/// Whether every v3 root counts as a v2 root: if v2 auth is off, or if v3 auth was enabled first.
/// In both cases, v3's roots have already had access to all v2 keys.
async fn are_all_roots_shared(call: &Call) -> bool {
    !call.handle().is_v2_auth_on() || call.handle().with_machine(Machine::is_v3_auth_first).await
}
