//! What requests need to know about v3 auth without locking the replicated state.
//!
//! Owns:       the simple tokens, their clock, and copies of the users, roles and auth revision.
//! Invariants: the tokens and the copies are updated for an entry while the replicated state is
//!             locked for writing. Tokens are removed before the revision changes, so a token that
//!             is found after the revision was read is valid at that revision. If the revision is
//!             the same before and after a permission check, the check saw the users and roles of
//!             that revision.
//! Source:     etcd's v3 API.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use apply::{Local, Machine};
use auth::{Authorizer, Identity, Tokens};
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use prost::Message as _;
use proto::etcdserverpb::{InternalRaftRequest, RequestHeader};
use tokio::sync::watch;
use types::RequestId;

use crate::clock::{Stopwatch, millis};

/// The simple tokens of logged-in users, and copies of the users and roles. With these copies,
/// requests can check permissions without locking the replicated state.
pub struct Logins {
    stopwatch: Stopwatch,
    tokens: Mutex<Tokens>,
    /// The auth revision, or 0 while auth is off.
    revision: AtomicU64,
    permissions: RwLock<Permissions>,
    changes: watch::Sender<()>,
}

/// A user's current password.
#[derive(Clone, Debug)]
pub struct Password {
    /// Its bcrypt hash; empty for a user without a password.
    pub hash: Bytes,
    /// The auth revision of the last change of the hash that this member knows of, or 0.
    pub since: u64,
}

/// What a permission check reads.
struct Permissions {
    store: auth::Store,
    leases: lease::SharedTable,
    passwords: BTreeMap<Bytes, Password>,
}

impl Permissions {
    fn of(machine: &Machine) -> Self {
        let store = machine.auth().clone();
        let passwords = store.users().map(|user| {
            let since = machine.password_revision(&user.name);
            (user.name.clone(), Password { hash: user.password.clone(), since })
        });
        Self { passwords: passwords.collect(), store, leases: machine.shared_leases() }
    }
}

impl Logins {
    pub(crate) fn new(machine: &Machine, token_ttl: Duration, stopwatch: Stopwatch) -> Self {
        let tokens = Mutex::new(Tokens::new(millis(token_ttl)));
        let revision = AtomicU64::new(revision_of(machine.auth()));
        let permissions = Permissions::of(machine).into();
        Self { stopwatch, tokens, revision, permissions, changes: watch::Sender::default() }
    }

    /// Calls `check` with a user's permissions. Does not wait for an entry that is being applied.
    pub fn with_authorizer<R>(
        &self,
        identity: Identity<'_>,
        check: impl FnOnce(&Authorizer<'_>) -> R,
    ) -> R {
        let permissions = self.permissions.read();
        check(&Authorizer::new(&permissions.store, &permissions.leases, identity))
    }

    /// Returns the auth revision, or `None` while v3 auth is off; takes no lock.
    #[inline]
    pub fn auth_revision(&self) -> Option<u64> {
        let revision = self.revision.load(Ordering::Acquire);
        (revision != 0).then_some(revision)
    }

    /// Returns the user who owns a simple token, and extends the token's lifetime. `secret` is the
    /// random part of the token.
    pub fn token_user(&self, secret: &str) -> Option<Arc<str>> {
        self.tokens.lock().user(self.stopwatch.now_ms(), secret)
    }

    /// Returns the password of a user that exists.
    pub fn password(&self, name: &str) -> Option<Password> {
        self.permissions.read().passwords.get(name.as_bytes()).cloned()
    }

    /// Returns a receiver that is notified of each change of v2's or v3's auth, before watchers get
    /// any later event.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(crate) fn notify(&self) {
        self.changes.send_replace(());
    }

    /// Encodes a request of the member itself, which has the permissions of `root`.
    pub fn encode_own(&self, RequestId(id): RequestId, mut request: InternalRaftRequest) -> Bytes {
        request.header = Some(match self.auth_revision() {
            Some(auth_revision) => RequestHeader { id, username: auth::ROOT.into(), auth_revision },
            None => RequestHeader { id, ..RequestHeader::default() },
        });
        request.encode_to_vec().into()
    }

    /// Records the logins and changes of an applied entry.
    pub(crate) fn applied(&self, machine: &Machine, locals: &[Local]) {
        for local in locals {
            match local {
                Local::LoggedIn { user, secret } => {
                    self.tokens.lock().add(self.stopwatch.now_ms(), secret, user)
                }
                // Disabling auth logs everybody out.
                Local::AuthChanged { .. } if !machine.auth().is_enabled() => self.reset(machine),
                Local::AuthChanged { logged_out } => {
                    // Tokens are removed before the new revision is published. Otherwise a revoked
                    // token could be taken for valid at that revision.
                    if let Some(user) = logged_out {
                        self.tokens.lock().remove_user(user);
                    }
                    self.publish(machine);
                }
                _ => {}
            }
        }
    }

    /// Replaces the copies with the auth data of `machine`, after a snapshot was installed or auth
    /// was disabled. If the auth revision differs, all tokens are dropped, because a snapshot does
    /// not tell which users' tokens the skipped entries have revoked.
    pub(crate) fn reset(&self, machine: &Machine) {
        if self.revision.load(Ordering::Acquire) != revision_of(machine.auth()) {
            self.tokens.lock().clear();
        }
        self.publish(machine);
    }

    fn publish(&self, machine: &Machine) {
        let copy = Permissions::of(machine);

        // The revision changes under the lock, so that a check that has seen the new permissions
        // also sees the new revision afterwards.
        let mut permissions = self.permissions.write();
        *permissions = copy;
        self.revision.store(revision_of(machine.auth()), Ordering::Release);
        drop(permissions);

        self.notify();
    }
}

fn revision_of(store: &auth::Store) -> u64 {
    if store.is_enabled() { store.revision() } else { 0 }
}
