//! Decides when the permissions of a call are checked, and when they must be checked again because
//! users or roles have changed.
//!
//! Owns:       the user of a call, and the auth revision at its last check.
//! Uses:       a [`Context`], through which the server and the simulation supply their member.
//! Never:      decides what a role permits (`auth` does that), or reads credentials.
//! Invariants: a client receives data only if its user was permitted to read that data at some
//!             moment since the data was written.
//! Source:     etcd's v3 API.

use std::collections::BTreeSet;
use std::sync::Arc;

use auth::{Authorizer, Identity};
use types::{EtcdError, LeaseId, Revision};

pub use crate::shared::logins::Password;
use crate::watch::WatchItem;

/// The result of a check.
pub type Verdict = Result<(), EtcdError>;

/// The user making a call.
#[derive(Clone, Debug)]
pub struct User {
    /// Name of the user.
    pub name: Arc<str>,
    /// The auth revision at which the credentials were valid.
    pub revision: u64,
}

/// A member, together with the credentials that one of its clients presented.
pub trait Context: Copy {
    /// Returns the auth revision, a counter that rises when users or roles change. Returns `None`
    /// while auth is off.
    fn auth_revision(self) -> Option<u64>;

    /// Returns the user identified by the credentials at this auth revision, or `None` if the
    /// client sent no credentials.
    ///
    /// # Errors
    /// `InvalidAuthToken`.
    fn identify(self, revision: u64) -> Result<Option<User>, EtcdError>;

    /// Returns the password of a user that exists.
    fn password(self, name: &str) -> Option<Password>;

    /// Calls `check` with a user's permissions.
    ///
    /// # Errors
    /// Errors from `check`.
    fn with_authorizer(
        self,
        identity: Identity<'_>,
        check: impl FnOnce(&Authorizer<'_>) -> Verdict,
    ) -> Verdict;

    /// Whether the member knows a leader.
    fn has_leader(self) -> bool;

    /// Waits, as a linearizable read does, until the member has applied every write that was
    /// acknowledged before this call.
    fn linearize(self) -> impl Future<Output = Verdict> + Send;
}

/// Permission checks for one call.
#[derive(Clone, Debug, Default)]
pub struct Checks {
    user: Option<User>,
    checked_at: Option<u64>,
}

#[expect(clippy::missing_errors_doc, reason = "the errors are those of `Context` and of the check")]
impl Checks {
    /// Returns the user identified by the last check.
    #[inline]
    #[must_use]
    pub fn user(&self) -> Option<&User> {
        self.user.as_ref()
    }

    /// Whether users and roles are as they were at the last check.
    pub fn is_current(&self, context: impl Context) -> bool {
        context.auth_revision() == self.checked_at
    }

    /// Identifies the user and checks a permission.
    pub async fn authorize(
        &mut self,
        context: impl Context,
        check: impl Fn(&Authorizer<'_>) -> Verdict,
    ) -> Verdict {
        let verdict = self.authorize_locally(context, &check);
        // A denial may be due to this member lagging behind, so it is checked again below. But
        // without a leader, the member cannot catch up, so the denial is final.
        if verdict.is_ok() || !context.has_leader() {
            return verdict;
        }

        // This member may lag behind a login or a grant that another member has acknowledged.
        Box::pin(context.linearize()).await?;
        self.authorize_locally(context, &check)
    }

    /// Repeats the check after a read if users or roles have changed meanwhile.
    pub fn reauthorize(
        &mut self,
        context: impl Context,
        check: impl Fn(&Authorizer<'_>) -> Verdict,
    ) -> Verdict {
        if self.is_current(context) {
            return Ok(());
        }
        self.authorize_locally(context, &check)
    }

    /// Checks the user's current permissions during a long call, such as a watch. The call may
    /// outlive its token, so the credentials are normally not checked again. They are checked again
    /// only if the user was deleted or got a new password, or if the call has no user yet.
    pub fn still_may(
        &self,
        context: impl Context,
        check: impl FnOnce(&Authorizer<'_>) -> Verdict,
    ) -> Verdict {
        let Some(revision) = context.auth_revision() else { return Ok(()) };

        // The user from the last check remains valid if users and roles have not changed since that
        // check, or if the user still exists and has not been given a new password since that
        // check.
        let is_unchanged = |user: &&User| {
            self.checked_at == Some(revision)
                || context
                    .password(&user.name)
                    .is_some_and(|password| Some(password.since) <= self.checked_at)
        };
        let user = match self.user.as_ref().filter(is_unchanged) {
            Some(user) => Some(user.clone()),
            // The user was deleted or has a new password.
            None if self.user.is_some() => context.identify(revision)?,
            // The call began before auth was enabled. A client that logs in with a password may
            // also present a certificate, whose name need not be that of any user. A name without a
            // user is ignored, so that the check fails with `UserEmpty`, which makes the client log
            // in.
            None => {
                context.identify(revision)?.filter(|user| context.password(&user.name).is_some())
            }
        };

        // The authorizer refuses an identity whose auth revision is older than the last change of
        // users or roles. This user was just found to be valid, so the revision is set to the
        // maximum, and only the current permissions decide.
        check_as(context, user.map(|user| User { revision: u64::MAX, ..user }).as_ref(), check)
    }

    /// Identifies the user again, without checking a permission.
    ///
    /// The authorizer refuses credentials from before the last change of users or roles, even if
    /// the change concerns another user. A call in progress must not fail for that reason. So
    /// credentials that were up to date at the last check, and still identify a user, count as up
    /// to date again.
    pub fn refresh_user(&mut self, context: impl Context) -> Verdict {
        let current = context.auth_revision();
        if let Some(revision) = current {
            let was_up_to_date =
                self.user.as_ref().is_some_and(|user| Some(user.revision) >= self.checked_at);
            self.user = context.identify(revision)?;
            if was_up_to_date && let Some(user) = &mut self.user {
                user.revision = user.revision.max(revision);
            }
        }

        self.checked_at = current;
        Ok(())
    }

    /// Identifies the user of a watch or keep-alive stream. A JWT from before the last change of
    /// users or roles is accepted. If it were refused, the Java client jetcd would give up its
    /// watchers and leases instead of logging in again.
    pub async fn open_stream(&mut self, context: impl Context) -> Verdict {
        self.authorize(context, |may| may.login()).await?;
        if let (Some(user), Some(revision)) = (&mut self.user, self.checked_at) {
            user.revision = user.revision.max(revision);
        }
        Ok(())
    }

    /// Checks the permission for one lease renewal on a keep-alive stream. Like a watch, the stream
    /// stays valid after its token has expired.
    pub async fn authorize_renewal(&mut self, context: impl Context, lease: LeaseId) -> Verdict {
        let mut attempt = || {
            // Identifying the user extends the life of a simple token. The error is ignored,
            // because the stream stays valid after its token has expired.
            let _may_have_expired = self.refresh_user(context);
            self.still_may(context, |may| may.login().and_then(|()| may.write_lease(lease)))
        };
        if attempt().is_ok() {
            return Ok(());
        }

        // This member may lag behind a login or a grant that another member has acknowledged. A
        // denial makes a client give up its lease. So unlike in `authorize`, the member must catch
        // up first even if it has no leader at the moment.
        Box::pin(context.linearize()).await?;
        attempt()
    }

    fn authorize_locally(
        &mut self,
        context: impl Context,
        check: &impl Fn(&Authorizer<'_>) -> Verdict,
    ) -> Verdict {
        loop {
            self.refresh_user(context)?;
            // Auth is off.
            if self.checked_at.is_none() {
                return Ok(());
            }

            // Users or roles may change between identifying the user and checking the permission.
            // The verdict counts only if both steps saw the same auth revision.
            let verdict = check_as(context, self.user.as_ref(), check);
            if self.is_current(context) {
                return verdict;
            }
        }
    }
}

fn check_as(
    context: impl Context,
    user: Option<&User>,
    check: impl FnOnce(&Authorizer<'_>) -> Verdict,
) -> Verdict {
    let identity = user.map(|user| Identity { name: &user.name, revision: user.revision });
    context.with_authorizer(identity.unwrap_or_default(), check)
}

/// Permission checks for the events that a watch stream sends.
#[derive(Debug)]
pub struct WatchChecks {
    /// The auth revision when the stream was opened. As long as users and roles have not changed
    /// since then, events need no check, because each watcher was checked when it was created.
    first_auth_revision: Option<u64>,
    /// IDs of the watchers that were cancelled for lack of permission, but still have queued items.
    revoked: BTreeSet<i64>,
}

/// What happens to an item of a watch stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Delivery {
    /// The client gets it.
    Send,
    /// The item is dropped, because the client was already told that its watcher is cancelled.
    Skip,
    /// The user is no longer permitted to read one of the item's events. The caller must end the
    /// watcher with `WatchStream::revoke`, and send the client a cancellation instead of the item.
    Revoke {
        /// ID of the watcher.
        id: i64,
        /// The revision for the header of the response.
        revision: Revision,
        /// The reason.
        error: EtcdError,
    },
}

impl WatchChecks {
    /// Begins the checks of a stream that has no watchers yet.
    pub fn new(context: impl Context) -> Self {
        Self { first_auth_revision: context.auth_revision(), revoked: BTreeSet::new() }
    }

    /// Whether users and roles are as they were when the stream was opened.
    pub fn is_current(&self, context: impl Context) -> bool {
        context.auth_revision() == self.first_auth_revision
    }

    /// Checks that the user is still permitted to read the events of an item, unless its watcher is
    /// cancelled already. `checks` belongs to the stream's call.
    ///
    /// # Errors
    /// Those of [`Checks::still_may`].
    pub fn may_read(&self, checks: &Checks, context: impl Context, item: &WatchItem) -> Verdict {
        match item {
            WatchItem::Events { id, events, .. }
                if !self.is_current(context) && !self.revoked.contains(id) =>
            {
                checks.still_may(context, |may| {
                    events.iter().try_for_each(|event| may.read(&event.key, &[]))
                })
            }
            // Three cases need no check: the item has no events; users and roles are unchanged
            // since the stream was opened; or the watcher is revoked, and `delivery` skips its
            // items.
            _ => Ok(()),
        }
    }

    /// Decides what to do with the stream's next item. `checks` belongs to the stream's call.
    pub fn delivery(
        &mut self,
        checks: &Checks,
        context: impl Context,
        item: &WatchItem,
    ) -> Delivery {
        if let WatchItem::Events { id, revision, .. } = *item
            && let Err(error) = self.may_read(checks, context, item)
        {
            self.revoked.insert(id);
            return Delivery::Revoke { id, revision, error };
        }

        // The client was already told that a revoked watcher is cancelled, so the watcher's queued
        // items are skipped. `Canceled` is the last of them; after it, the ID may be used again.
        let is_revoked = match item {
            WatchItem::Canceled { id, .. } => self.revoked.remove(id),
            WatchItem::Compacted { id, .. }
            | WatchItem::TooLarge { id, .. }
            | WatchItem::Events { id, .. }
            | WatchItem::Progress { id: Some(id), .. } => self.revoked.contains(id),
            WatchItem::Created { .. }
            | WatchItem::Refused { .. }
            | WatchItem::Progress { id: None, .. } => false,
        };
        if is_revoked { Delivery::Skip } else { Delivery::Send }
    }
}
