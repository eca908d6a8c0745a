//! The lease deadlines and checkpoints that this member keeps while it is the leader.
//!
//! A *checkpoint* is a log entry's record of the remaining time of a lease. The next leader
//! continues from it, instead of granting the full TTL again.
//!
//! Owns:       the state of the crate `lease` for one term.
//! Uses:       the role that raft has published.
//! Never:      proposes a request; waits.
//! Invariants: before each use, the deadlines are discarded unless this member still leads their
//!             term. So a caller that has seen a change of the role never sees outdated deadlines.
//!             Grants and revokes are recorded here while the replicated state is locked, so a
//!             caller that holds the state lock sees deadlines that match the lease table. The
//!             state lock is always taken before the locks of this module.
//! Source:     docs/decisions/0010-lease-expiry.md.

use std::collections::BTreeSet;
use std::time::Duration;

use apply::Local;
use lease::{Checkpoints, Deadlines, LeaseClock, Renewal, Revokes, Table};
use parking_lot::Mutex;
use tokio::sync::watch;
use types::{LeaseId, Term};

use crate::clock::{Stopwatch, millis};
use crate::shared::raft_state::RaftView;

/// Longest wait that is returned. A TTL may be longer than the clock can represent.
const WAIT_MAX: Duration = Duration::from_secs(86_400);

/// The deadlines of all leases, kept while this member leads.
pub struct Leasing {
    raft: watch::Receiver<RaftView>,
    stopwatch: Stopwatch,
    leading: Mutex<Option<Leading>>,
    /// The leases that were read from a database. By default, the database does not store
    /// checkpoints, so other members may have a checkpoint of such a lease that this member lacks.
    forgotten: Mutex<BTreeSet<LeaseId>>,
}

struct Leading {
    term: Term,
    clock: LeaseClock,
    deadlines: Deadlines,
    revokes: Revokes,
    checkpoints: Checkpoints,
    is_log_stalled: bool,
}

/// The result of [`Leasing::renew`].
pub(crate) struct Attempt {
    pub(crate) term: Term,
    pub(crate) results: Vec<Renewal>,
    /// Whether a result waits for a batch of checkpoints.
    pub(crate) needs_batch: bool,
}

impl Leasing {
    pub(crate) fn new(raft: watch::Receiver<RaftView>, stopwatch: Stopwatch) -> Self {
        Self { raft, stopwatch, leading: Mutex::default(), forgotten: Mutex::default() }
    }

    /// Called when the first entry of `term` is applied. If this member leads that term, all leases
    /// get their deadlines. Raft may append another empty entry in the same term (in place of a
    /// configuration change that came too early). Applying that entry must not extend all leases
    /// again.
    pub(crate) fn promote(&self, term: Term, table: &Table, grace: Duration) {
        if self.has_deadlines() || !self.leads(term) {
            return;
        }

        // These are built before locking `leading`, so that raft does not wait for them.
        let deadlines = Deadlines::new(table, millis(grace));
        let checkpoints = Checkpoints::new(table, self.forgotten.lock().clone());

        *self.leading.lock() = Some(Leading {
            term,
            clock: LeaseClock::start(self.stopwatch.now_ms()),
            deadlines,
            revokes: Revokes::new(),
            checkpoints,
            is_log_stalled: false,
        });
        tracing::debug!(%term, leases = table.ids().len(), "leases have deadlines");
    }

    /// Records that the table of leases was read from a database.
    pub(crate) fn restored(&self, table: &Table) {
        *self.forgotten.lock() = table.ids().collect();
    }

    /// Updates the deadlines after an entry was applied. The caller must hold the lock on the
    /// replicated state.
    pub(crate) fn applied(&self, locals: &[Local]) {
        for local in locals {
            match *local {
                Local::LeaseGranted { id, ttl_seconds } => {
                    self.as_leader(|leading, now_ms| {
                        leading.deadlines.granted(now_ms, id, ttl_seconds);
                        leading.checkpoints.granted(now_ms, id, ttl_seconds);
                    });
                }
                Local::LeaseRevoked(id) => {
                    self.forgotten.lock().remove(&id);
                    self.as_leader(|leading, _| {
                        leading.deadlines.revoked(id);
                        leading.checkpoints.revoked(id);
                    });
                }
                Local::LeaseCheckpointed { id, remaining_seconds } => {
                    self.forgotten.lock().remove(&id);
                    // This leader may not have proposed the checkpoint itself: a former leader that
                    // runs Go's etcd may have forwarded it. It is recorded, so that the next
                    // renewal clears it.
                    if remaining_seconds > 0 {
                        self.as_leader(|leading, _| leading.checkpoints.recorded(id));
                    }
                }
                _ => {}
            }
        }
    }

    /// Whether this member leads and has applied the first entry of its term.
    pub fn has_deadlines(&self) -> bool {
        self.as_leader(|_, _| ()).is_some()
    }

    /// Extends the leases that have not expired. A lease is extended even if its result is
    /// `Undecided`; only the confirmation to the client has to wait.
    pub(crate) fn renew(&self, ids: &[LeaseId]) -> Option<Attempt> {
        self.as_leader(|leading, now_ms| {
            let mut needs_batch = false;
            let renew = |id: &LeaseId| match leading.deadlines.renew(now_ms, *id) {
                // The log may have a checkpoint of this lease, from which the next leader would
                // continue. The renewal is confirmed only after an entry has cleared it.
                Renewal::Renewed(_) if !leading.checkpoints.renewed(*id) => {
                    needs_batch = true;
                    Renewal::Undecided
                }
                result => result,
            };
            let results = ids.iter().map(renew).collect();
            Attempt { term: leading.term, results, needs_batch }
        })
    }

    /// Returns the remaining seconds of a lease; `None` when this member has no deadline for the
    /// lease.
    pub fn remaining_seconds(&self, id: LeaseId) -> Option<i64> {
        self.as_leader(|leading, now_ms| leading.deadlines.remaining_seconds(now_ms, id))?
    }

    /// Returns all leases with their expiry times; `None` when this member does not lead and so has
    /// no deadlines.
    pub fn expiries(&self) -> Option<Vec<(u64, LeaseId)>> {
        self.as_leader(|leading, _| leading.deadlines.expiries())
    }

    /// Finds the leases that have expired, so that `next_revoke` returns them.
    pub(crate) fn check(&self) {
        self.as_leader(|leading, now_ms| leading.revokes.check(now_ms, &mut leading.deadlines));
    }

    /// Returns the time until [`Leasing::check`] can find an expired lease, at the earliest; `None`
    /// if no lease has a deadline.
    pub(crate) fn until_check(&self) -> Option<Duration> {
        self.as_leader(|leading, now_ms| {
            let wait_ms = leading.deadlines.next_due_ms()?.saturating_sub(now_ms);
            Some(Duration::from_millis(wait_ms).min(WAIT_MAX))
        })?
    }

    /// Returns the next expired lease to revoke, and the only term in which this member may revoke
    /// it.
    pub(crate) fn next_revoke(&self) -> Option<(Term, LeaseId)> {
        self.as_leader(|leading, now_ms| {
            Some((leading.term, leading.revokes.next(now_ms, &mut leading.deadlines)?))
        })?
    }

    pub(crate) fn revoke_finished(&self, id: LeaseId) {
        self.as_leader(|leading, _| leading.revokes.finished(id));
    }

    /// Records whether the log is stalled, which stops the lease clock, and the checkpoints that
    /// were committed since the last call. Returns whether there are deadlines, in which case the
    /// next call is due within [`lease::READ_INTERVAL_MS`].
    pub(crate) fn review(&self, is_log_stalled: bool, committed: &[(LeaseId, i64)]) -> bool {
        let has_leases = self.as_leader(|leading, now_ms| {
            leading.is_log_stalled = is_log_stalled;
            leading.checkpoints.committed(now_ms, committed);
            !leading.deadlines.is_empty()
        });
        has_leases.unwrap_or(false)
    }

    /// Returns the next checkpoints to propose. Unless checkpoints `are_wanted`, the batch only
    /// clears existing checkpoints.
    pub(crate) fn next_checkpoints(&self, are_wanted: bool) -> Vec<(LeaseId, i64)> {
        let batch = self.as_leader(|leading, now_ms| {
            leading.checkpoints.next_batch(now_ms, are_wanted.then_some(&leading.deadlines))
        });
        batch.unwrap_or_default()
    }

    pub(crate) fn check_invariants(&self) {
        self.leading.lock().iter().for_each(|leading| leading.deadlines.check_invariants());
    }

    /// Calls `act` with the state of the current term and the time of its clock, if this member has
    /// deadlines.
    fn as_leader<R>(&self, act: impl FnOnce(&mut Leading, u64) -> R) -> Option<R> {
        // Deadlines belong to one term. Another leader may have renewed the leases since then.
        let mut leading = self.leading.lock();
        if leading.as_ref().is_some_and(|leading| !self.leads(leading.term)) {
            *leading = None;
        }

        let leading = leading.as_mut()?;

        leading.clock.advance(self.stopwatch.now_ms(), leading.is_log_stalled);
        Some(act(leading, leading.clock.now_ms()))
    }

    fn leads(&self, term: Term) -> bool {
        self.raft.borrow().led_term() == Some(term)
    }
}

#[cfg(test)]
mod tests;
