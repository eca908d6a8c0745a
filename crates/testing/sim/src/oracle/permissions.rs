//! Checks that auth never leaks, and never refuses without a reason.
//!
//! A write of a user is denied exactly when the entries before it say so. Reads and watches are not
//! in the log, so their responses must fit one of the periods between two changes of permissions: a
//! period in which the user may read the key, and the store had the revision of the response.
//!
//! Source:     etcd's v3 API.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use types::{EtcdError, RequestId};

use super::Verdict;
use crate::Violation;
use crate::requests::{AuthChange, ClientResponse, Request};

/// What the user may do between two changes.
#[derive(Clone, Debug)]
struct Period {
    is_enabled: bool,
    permitted: BTreeSet<u8>,
    /// The revisions that the store had meanwhile.
    revisions: RangeInclusive<i64>,
}

impl Period {
    fn permits(&self, key: u8) -> bool {
        !self.is_enabled || self.permitted.contains(&key)
    }
}

#[derive(Debug)]
pub(super) struct Permissions {
    present: Period,
    past: Vec<Period>,
    /// The number of the period that each change has begun.
    begun_by: BTreeMap<RequestId, usize>,
    /// The number of the latest period whose change was acknowledged.
    acknowledged: usize,
}

impl Default for Permissions {
    fn default() -> Self {
        let present =
            Period { is_enabled: false, permitted: BTreeSet::new(), revisions: 0..=i64::MAX };
        Self { present, past: Vec::new(), begun_by: BTreeMap::new(), acknowledged: 0 }
    }
}

impl Permissions {
    /// Checks requests in the order of the log; `revision` is that of the store before the request.
    /// Returns whether the request may take effect.
    pub(super) fn applied(
        &mut self,
        (id, request): (RequestId, &Request),
        told: &ClientResponse,
        revision: i64,
    ) -> Result<bool, Violation> {
        let mut is_permitted = true;
        match request {
            Request::Auth(change) => self.change(id, *change, revision),
            Request::AsUser { key, .. } => is_permitted = self.present.permits(*key),
            _ => {}
        }
        if is_permitted == (*told == ClientResponse::Failed(EtcdError::PermissionDenied)) {
            let detail = format!("{request:?} is answered {told:?} in {:?}", self.present);
            return Err(Violation::new("permissions", detail));
        }
        Ok(is_permitted)
    }

    fn change(&mut self, id: RequestId, change: AuthChange, revision: i64) {
        let present = &mut self.present;
        self.past
            .push(Period { revisions: *present.revisions.start()..=revision, ..present.clone() });
        present.revisions = revision..=i64::MAX;
        match change {
            AuthChange::Enable => present.is_enabled = true,
            AuthChange::Disable => present.is_enabled = false,
            AuthChange::Permit(key) => drop(present.permitted.insert(key)),
            AuthChange::Forbid(key) => drop(present.permitted.remove(&key)),
            AuthChange::AddUser(_) | AuthChange::AddRole | AuthChange::GrantRole(_) => {}
        }
        self.begun_by.insert(id, self.past.len());
    }

    /// Records that a client knows the outcome of a request.
    pub(super) fn responded(&mut self, id: RequestId) {
        self.acknowledged = self.acknowledged.max(self.begun_by.get(&id).copied().unwrap_or(0));
    }

    /// Returns the number of the earliest period in which a linearizable read can happen now.
    pub(super) fn acknowledged(&self) -> usize {
        self.acknowledged
    }

    /// Checks the response to a user's read, which cannot have happened before the period `first`.
    pub(super) fn check_read(&self, key: u8, first: usize, response: &ClientResponse) -> Verdict {
        let mut periods = self.periods().skip(first);
        let fits = match response {
            ClientResponse::Read { revision, .. } => {
                periods.any(|period| period.permits(key) && period.revisions.contains(revision))
            }
            ClientResponse::Failed(EtcdError::PermissionDenied) => {
                periods.any(|it| !it.permits(key))
            }
            _ => false,
        };
        check(fits, || format!("a user's read of key {key} is answered {response:?}"))
    }

    /// Checks that the user could read a key at some time since its change at this revision.
    pub(super) fn check_event(&self, key: u8, revision: i64) -> Verdict {
        let mut since = self.periods().rev().take_while(|it| *it.revisions.end() >= revision);
        let fits = since.any(|period| period.permits(key));
        check(fits, || format!("a user watches the change of key {key} at {revision}"))
    }

    /// Checks a watcher that is refused or ended by a member which has reached this revision.
    pub(super) fn check_watch_denied(&self, key: u8, revision: i64) -> Verdict {
        let mut since = self.periods().rev().take_while(|it| *it.revisions.end() >= revision);
        let fits = since.any(|period| !period.permits(key));
        check(fits, || format!("a user may not watch key {key} at {revision}"))
    }

    fn periods(&self) -> impl DoubleEndedIterator<Item = &Period> {
        self.past.iter().chain([&self.present])
    }
}

fn check(fits: bool, detail: impl FnOnce() -> String) -> Verdict {
    if fits { Ok(()) } else { Err(Violation::new("permissions", detail())) }
}
