//! The lease deadlines and checkpoints that this member keeps while it is the leader.
//!
//! A *checkpoint* is a log entry's record of the remaining time of a lease. The next leader
//! continues from that time, instead of granting the full TTL again.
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

/// Upper limit for the result of [`Leasing::until_check`]. Without it, a huge TTL could give a time
/// that the clock cannot represent.
const WAIT_MAX: Duration = Duration::from_secs(86_400);

/// The deadlines of all leases, kept while this member leads.
pub struct Leasing {
    raft: watch::Receiver<RaftView>,
    stopwatch: Stopwatch,
    leading: Mutex<Option<Leading>>,
    /// The leases that may have a checkpoint (a logged remaining TTL) of which this member does not
    /// know. These leases were loaded from a database, which by default does not store checkpoints,
    /// while other members may still have the checkpoints in memory.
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
    /// Whether a renewal is `Undecided` because the lease's checkpoint (its logged remaining TTL)
    /// must be cleared first. The caller must then ask the `Raft` step to propose the clearing
    /// entry.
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

        // `deadlines` and `checkpoints` are built before `leading` is locked, because the `Raft`
        // step takes that lock too, and must not wait while all leases are visited.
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
                    // This leader might not have proposed the checkpoint (a logged remaining TTL)
                    // itself: a former leader that runs Go's etcd may have forwarded the proposal.
                    // So every applied checkpoint is recorded, and the lease's next renewal clears
                    // it. A remaining time of 0 means that the entry clears the checkpoint.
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
    /// `Undecided`; only the confirmation to the client has to wait. Returns `None` unless this
    /// member leads and has applied the first entry of its term.
    pub(crate) fn renew(&self, ids: &[LeaseId]) -> Option<Attempt> {
        self.as_leader(|leading, now_ms| {
            let mut needs_batch = false;
            let renew = |id: &LeaseId| match leading.deadlines.renew(now_ms, *id) {
                // The log may have a checkpoint with the remaining TTL of this lease. The next
                // leader would continue from that TTL, and let the renewed lease expire too early.
                // So the renewal is confirmed only after a log entry has cleared the checkpoint.
                // The match guard has side effects: `renewed` cancels the lease's next scheduled
                // checkpoint, and asks for the clearing if one is needed.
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

    /// Returns all leases with their expiry times; `None` when this member has no deadlines,
    /// because it does not lead or has not applied the first entry of its term.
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

    /// Receives the `Raft` step's periodic report. `is_log_stalled` means that entries are waiting
    /// but none is being applied. Leases do not count down meanwhile, because clients may be unable
    /// to renew them. `committed` lists the checkpoints (logged remaining TTLs) that were committed
    /// since the last call.
    ///
    /// Returns whether any lease has a deadline. If so, the next call is due within
    /// [`lease::READ_INTERVAL_MS`].
    pub(crate) fn review(&self, is_log_stalled: bool, committed: &[(LeaseId, i64)]) -> bool {
        let has_leases = self.as_leader(|leading, now_ms| {
            leading.is_log_stalled = is_log_stalled;
            leading.checkpoints.committed(now_ms, committed);
            !leading.deadlines.is_empty()
        });
        has_leases.unwrap_or(false)
    }

    /// Returns the checkpoints for the next log entry: leases with their remaining seconds, where 0
    /// clears a lease's checkpoint. If `are_wanted` is false, the result only clears checkpoints.
    pub(crate) fn next_checkpoints(&self, are_wanted: bool) -> Vec<(LeaseId, i64)> {
        let batch = self.as_leader(|leading, now_ms| {
            leading.checkpoints.next_batch(now_ms, are_wanted.then_some(&leading.deadlines))
        });
        batch.unwrap_or_default()
    }

    pub(crate) fn check_invariants(&self) {
        self.leading.lock().iter().for_each(|leading| leading.deadlines.check_invariants());
    }

    /// Calls `act` with the leader's lease state and the current time of the [`LeaseClock`], in
    /// milliseconds. Returns `None` unless this member leads and has applied the first entry of its
    /// term.
    fn as_leader<R>(&self, act: impl FnOnce(&mut Leading, u64) -> R) -> Option<R> {
        // Deadlines are valid only while this member leads the term in which they were set. After
        // that term, another leader may have renewed the leases.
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
