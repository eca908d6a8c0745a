//! Applies log entries about users, roles and logins.
//!
//! The *auth revision* counts the changes of users and roles. A user's *password revision* is the
//! auth revision at which the password was set; JWTs from before that revision are rejected.
//!
//! Source:     internals/peer-protocol.md; etcd's v3 API.

use std::collections::BTreeMap;

use auth::Change;
use proto::etcdserverpb::InternalAuthenticateRequest;
use types::{Bucket, Op};

use crate::contract::{Applied, FatalError, Local, Response, Restored, Source};
use crate::kv::V3Result;
use crate::machine::Machine;
use crate::position::read_number;
use crate::restore::restore_auth;

/// Maximum number of bytes of a user name that go into the key of the user's `passwordRevision/`
/// row. Longer names are truncated, because the database limits the length of keys.
const NAME_MAX_BYTES: usize = 32_000;

/// The auth revision at which each user's password was set, by user name.
pub(crate) type PasswordRevisions = BTreeMap<Vec<u8>, u64>;

/// The passwords of all users at one auth revision.
pub struct Passwords {
    auth_revision: u64,
    /// For each user name, the password hash and the auth revision at which the password was set.
    users: BTreeMap<Vec<u8>, (Vec<u8>, u64)>,
}

impl Passwords {
    /// Reads the passwords from a database.
    ///
    /// # Errors
    /// The database cannot be read, or a row is malformed.
    pub fn read(source: &dyn Source) -> Result<Self, FatalError> {
        let store = restore_auth(source, &mut Restored::default())?;
        Ok(Self::new(&store, &restore_password_revisions(source, &store)?))
    }

    fn new(store: &auth::Store, revisions: &PasswordRevisions) -> Self {
        let users = store.users().map(|user| {
            let since = revisions.get(&user.name[..]).copied().unwrap_or(0);
            (user.name.to_vec(), (user.password.to_vec(), since))
        });
        Self { auth_revision: store.revision(), users: users.collect() }
    }

    /// Returns the writes that add missing *password revisions* to a snapshot received from the
    /// leader. A password revision is the auth revision at which a user's password was set; JWTs
    /// from before that revision are rejected.
    ///
    /// Go etcd records no password revisions, so after installing a snapshot from Go etcd, this
    /// member would accept JWTs for old passwords. The revisions are therefore estimated by
    /// comparing each hash in the snapshot (`self`) with the hash in `before`, the state that the
    /// snapshot replaces.
    #[must_use]
    pub fn missing_rows(&self, before: &Self) -> Vec<Op> {
        let rows = self.users.iter().filter_map(|(name, (hash, stored))| {
            let since = match before.users.get(name) {
                // The password is unchanged, so the revision that this member knew still holds.
                Some((old_hash, since)) if old_hash == hash => *since,
                // The password has changed, but the snapshot does not record when, so the
                // snapshot's auth revision is assumed. This also rejects JWTs for the new password
                // that predate that revision. Little is lost, because etcd refuses a JWT with an
                // old auth revision anyway, as soon as the client uses the JWT to access a key.
                Some(_) if *stored <= before.auth_revision => self.auth_revision,
                // The user is new, or the snapshot has recorded when the password changed. In both
                // cases the password was set after `before.auth_revision`, so the next revision is
                // a lower bound.
                _ => self.auth_revision.min(before.auth_revision + 1),
            };

            // An estimate only ever raises the revision that the snapshot has recorded. `stored` is
            // 0 if the snapshot has no row for this user.
            (since > *stored).then(|| row(name, since))
        });
        rows.collect()
    }
}

impl Machine {
    /// Returns the auth revision at which a user's password was set. Go etcd does not record this
    /// revision. If it applied the password change, the result is an estimate or 0.
    #[must_use]
    pub fn password_revision(&self, name: &[u8]) -> u64 {
        self.password_revisions.get(name).copied().unwrap_or(0)
    }

    /// Returns a copy of the password hashes and their revisions.
    #[must_use]
    pub fn passwords(&self) -> Passwords {
        Passwords::new(&self.auth, &self.password_revisions)
    }

    /// Returns whether v2 auth is enabled.
    #[must_use]
    pub fn is_v2_auth_on(&self) -> bool {
        // Avoid the v2 tree's `get`, which would count as a client read.
        let setting = self.v2.files(v2auth::paths::ENABLED);
        setting.iter().any(|(_, value)| v2auth::paths::is_enabled(value))
    }

    /// Returns whether v3 auth is known to have stayed on since before v2 auth was enabled. The
    /// record is lost in a restore, and if Go etcd applies entries to this database.
    #[must_use]
    pub fn is_v3_auth_first(&self) -> bool {
        self.is_v3_auth_first
    }

    /// Applies a login. The proposing member has verified the password.
    pub(crate) fn login_entry(
        &self,
        login: &InternalAuthenticateRequest,
        applied: &mut Applied,
    ) -> V3Result {
        // The user may have been deleted, or auth switched off, while the login was in the log.
        self.auth.password_hash(&login.name)?;

        // A member that runs Go etcd and issues JWTs proposes logins without a simple token, so
        // this member has no token to remember.
        if !login.simple_token.is_empty() {
            let user = login.name.clone();
            let secret = login.simple_token.clone();
            applied.local.push(Local::LoggedIn { user, secret });
        }

        Ok(Response::LoggedIn(applied.index))
    }

    pub(crate) fn auth_entry(&mut self, change: Change<'_>, applied: &mut Applied) -> V3Result {
        // All members must compute the same hash from a plaintext password, so the salt comes from
        // the entry instead of a random source.
        let salt = u128::from(applied.request_id.0) << 64 | u128::from(applied.index.0);

        // Only these changes can set or remove a password.
        let user = match change {
            Change::UserAdd(request) => Some(request.name.clone()),
            Change::UserDelete(request) => Some(request.name.clone()),
            Change::UserChangePassword(request) => Some(request.name.clone()),
            _ => None,
        };
        // The hash is `None` if the change concerns no password, or if the user does not exist.
        let hash = |store: &auth::Store| Some(store.user(user.as_ref()?).ok()?.password.clone());
        let old_hash = hash(&self.auth);

        applied.ops.extend(self.auth.change(change, salt.to_be_bytes())?);

        // While v3 auth is off, anybody can make a new root.
        if !self.auth.is_enabled() {
            self.is_v3_auth_first = false;
        }

        // JWTs from before a password change must be rejected, so the auth revision of the change
        // is recorded (decision 0045).
        if let Some(name) = &user
            && hash(&self.auth) != old_hash
        {
            applied.ops.push(self.record_password_revision(name));
        }

        // Deleting a user or setting a password invalidates the user's tokens. `old_hash` is `None`
        // for a user who was just added, and who has no tokens yet.
        applied.local.push(Local::AuthChanged { logged_out: old_hash.and(user) });
        Ok(Response::Empty)
    }

    fn record_password_revision(&mut self, name: &str) -> Op {
        // The change has deleted the user.
        if self.auth.user(name).is_err() {
            self.password_revisions.remove(name.as_bytes());
            return Op::delete(Bucket::V2Meta, row_key(name.as_bytes()));
        }

        self.password_revisions.insert(name.into(), self.auth.revision());
        row(name.as_bytes(), self.auth.revision())
    }
}

pub(crate) fn restore_password_revisions(
    source: &dyn Source,
    store: &auth::Store,
) -> Result<PasswordRevisions, FatalError> {
    let mut revisions = PasswordRevisions::new();
    for user in store.users() {
        if let Some(revision) = read_number(source, Bucket::V2Meta, &row_key(&user.name))? {
            revisions.insert(user.name.to_vec(), revision);
        }
    }
    Ok(revisions)
}

fn row(name: &[u8], revision: u64) -> Op {
    Op::put(Bucket::V2Meta, row_key(name), revision.to_be_bytes().to_vec())
}

fn row_key(name: &[u8]) -> Vec<u8> {
    [b"passwordRevision/", &name[..name.len().min(NAME_MAX_BYTES)]].concat()
}
