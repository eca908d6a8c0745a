//! Checks that the user of a watch stream keeps its login and its permissions.
//!
//! Uses:       `runtime::access::WatchChecks`, which decides about each item; `grace`, for the waits.

use runtime::WatchItem;
use runtime::access::{Delivery, WatchChecks};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::grace::wait_for_access;

/// The permission checks for the events of one stream. All methods take that stream's call.
pub(super) struct Permissions {
    checks: WatchChecks,
    /// The auth revision at which the last unsuccessful wait for a permission began.
    denied_at: Option<u64>,
}

impl Permissions {
    pub(super) fn new(call: &Call) -> Self {
        Self { checks: WatchChecks::new(call.parties()), denied_at: None }
    }

    /// Whether users or roles have changed since the stream was opened. Until they do, events need
    /// no check, because each watcher was checked when it was created.
    #[inline]
    pub(super) fn may_have_changed(&self, call: &Call) -> bool {
        !self.checks.is_current(call.parties())
    }

    /// Pauses the stream while the user may not read an event of these items, for at most the grace
    /// period. Afterwards, [`Self::delivery`] decides about each item.
    pub(super) async fn wait_until_readable(&mut self, call: &Call, items: &[WatchItem]) {
        // One change of users or roles may affect many watchers. The stream pauses only for the
        // first of them.
        let auth_revision = call.handle().auth_revision();
        if self.denied_at == auth_revision {
            return;
        }

        let checks = &self.checks;
        let may_read = || {
            items.iter().try_for_each(|item| checks.may_read(&call.checks, call.parties(), item))
        };
        let verdict = wait_for_access(call.handle(), may_read).await;
        if verdict.is_err() {
            self.denied_at = auth_revision;
        }
    }

    /// Decides whether the client gets an item. Must be called for each item, in order.
    #[inline]
    pub(super) fn delivery(&mut self, call: &Call, item: &WatchItem) -> Delivery {
        self.checks.delivery(&call.checks, call.parties(), item)
    }
}

/// Pauses the stream while its credentials are invalid, and fails if they stay invalid for the
/// grace period. After that period, a user who was deleted and added again has its roles back, so
/// the client's new login succeeds.
pub(super) async fn wait_for_login(call: &Call) -> Result<()> {
    let verdict = wait_for_access(call.handle(), || call.still_may(|may| may.login())).await;
    verdict.map_err(|error| Error::logged_out(error).unwrap_or_else(|| error.into()))
}
