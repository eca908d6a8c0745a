//! Chooses the leases whose remaining time the leader writes to the log, so that the next leader
//! does not restart their TTLs.
//!
//! Such a record is a *checkpoint*. If the lease is renewed after its checkpoint, the next leader
//! would still continue from the recorded time, and expire the lease early. So the renewal is
//! confirmed only after another entry has *cleared* the checkpoint.
//!
//! By default, the database does not store checkpoints. A member that has loaded its leases from a
//! database may therefore lack checkpoints that other members still have in memory. A checkpoint
//! that this member lacks is called *forgotten*. The member cannot tell which leases have a
//! forgotten checkpoint, so as the leader it clears the checkpoints of all the leases that it has
//! loaded.
//!
//! Invariants: once a lease was renewed in this term, it gets no further checkpoint in this term.
//!             So a lease needs at most one clearing entry per term, however late its renewals are.
//! Source:     etcd's v3 API; docs/decisions/0010-lease-expiry.md.

use std::collections::{BTreeMap, BTreeSet};

use types::LeaseId;

use crate::deadlines::Deadlines;
use crate::table::Table;

/// A log entry clears (deletes) the checkpoint of a lease by giving this value as the lease's
/// remaining seconds.
const CLEARED_SECONDS: i64 = 0;
/// Maximum number of leases in one log entry.
const BATCH_LEASES: usize = 1_024;
/// Shortest interval between two log entries with checkpoints, in milliseconds. It does not apply
/// if a client's renewal is waiting for the entry.
const BATCH_INTERVAL_MS: u64 = 200;
/// The renewal of a lease that has a checkpoint must wait for a log entry that clears the
/// checkpoint. A client that renews many leases one at a time causes a series of these entries.
/// The series counts as a *burst* while each entry follows the commit of the previous entry within
/// this many milliseconds.
const BURST_GAP_MS: u64 = 1_000;
/// Once a burst (see [`BURST_GAP_MS`]) has this many entries, each entry also clears the
/// checkpoints of leases that were not renewed yet, so that their renewals need not wait. If those
/// leases are not renewed after all, they get new checkpoints at their next scheduled time.
const BURST_ENTRIES_MIN: u32 = 8;
/// The time until a lease's first checkpoint is its TTL divided by this number. Clients renew after
/// a third of the TTL, so a lease with a healthy client normally gets no checkpoint.
const FIRST_DIVISOR: i64 = 2;
/// The time until each further checkpoint is the TTL divided by this number.
const FURTHER_DIVISOR: i64 = 10;
/// The shortest time until a lease's next checkpoint.
const INTERVAL_MIN_SECONDS: i64 = 5;
/// The longest time until a lease's next checkpoint. etcd uses this interval whatever the TTL is.
const INTERVAL_MAX_SECONDS: i64 = 300;

/// Decides, during one term of leadership, which leases get a *checkpoint* and when. A checkpoint
/// is a lease's remaining TTL, written to the log so that the next leader does not restart the
/// full TTL. All times are those of the term's [`crate::LeaseClock`].
#[derive(Clone, Debug, Default)]
pub struct Checkpoints {
    /// The leases that were not renewed in this term, with the time of their next checkpoint.
    due_ms: BTreeMap<LeaseId, u64>,
    /// The leases of `due_ms`, ordered by the time of their next checkpoint. The value is the
    /// lease's TTL in seconds.
    agenda: BTreeMap<(u64, LeaseId), i64>,
    /// The leases that have a checkpoint in the log, or in a batch that is not committed yet.
    recorded: BTreeSet<LeaseId>,
    /// The leases that this member has loaded from a database, which by default stores no
    /// checkpoints. Other members may still have a checkpoint of these leases in memory. The set
    /// also has the leases whose checkpoint this member has dropped, but Go's etcd would still
    /// obey.
    forgotten: BTreeSet<LeaseId>,
    /// The leases whose renewal waits until their checkpoint is cleared.
    awaited: BTreeSet<LeaseId>,
    next_batch_ms: u64,
    burst_until_ms: u64,
    /// The number of entries in the current burst; see [`BURST_GAP_MS`].
    burst_entries: u32,
}

impl Checkpoints {
    /// Schedules the checkpoints for a new term, whose clock starts at 0. `forgotten` lists the
    /// leases that this member has loaded from a database. For these leases, other members may have
    /// checkpoints that the database lacked.
    #[must_use]
    pub fn new(table: &Table, forgotten: BTreeSet<LeaseId>) -> Self {
        let mut checkpoints = Self { forgotten, ..Self::default() };
        for (id, lease) in table.iter() {
            if lease.has_checkpoint() {
                // The members drop the checkpoint when this term ends, unless this leader writes it
                // again. So the next checkpoint is due at once.
                checkpoints.recorded(id);
                checkpoints.schedule_at(0, id, lease.ttl_seconds);
            } else {
                // This member has dropped the checkpoint, but Go's etcd would still obey it.
                if lease.has_visible_checkpoint() {
                    checkpoints.forgotten.insert(id);
                }
                checkpoints.granted(0, id, lease.ttl_seconds);
            }
        }
        checkpoints
    }

    /// Records that a lease was granted.
    pub fn granted(&mut self, now_ms: u64, id: LeaseId, ttl_seconds: i64) {
        self.schedule(now_ms, id, ttl_seconds, FIRST_DIVISOR);
    }

    /// Records that a lease was revoked.
    pub fn revoked(&mut self, id: LeaseId) {
        self.unschedule(id);
        self.cleared(id);
    }

    /// Records that the log has a checkpoint of a lease.
    pub fn recorded(&mut self, id: LeaseId) {
        self.forgotten.remove(&id);
        self.recorded.insert(id);
    }

    /// Records a renewal, and returns whether it may be confirmed to the client.
    ///
    /// The result is `false` if the lease may have a checkpoint, which the next leader would use
    /// instead of the full TTL. One of the next batches clears that checkpoint, and the caller must
    /// try again after that batch is committed.
    #[must_use]
    pub fn renewed(&mut self, id: LeaseId) -> bool {
        self.unschedule(id);

        let must_clear = self.recorded.contains(&id) || self.forgotten.contains(&id);
        if must_clear {
            self.awaited.insert(id);
        }
        !must_clear
    }

    /// Returns the contents of the next log entry (a *batch*): leases with their remaining seconds,
    /// where 0 clears a checkpoint. The result is empty if there is nothing to write.
    ///
    /// The caller passes `None` for `deadlines` if no new checkpoints may be written. The batches
    /// then only clear the existing checkpoints. The caller must not ask for a batch until the
    /// previous batch is committed or rejected.
    pub fn next_batch(
        &mut self,
        now_ms: u64,
        deadlines: Option<&Deadlines>,
    ) -> Vec<(LeaseId, i64)> {
        // Renewals are waiting for an entry that clears their checkpoints, so the entry is returned
        // at once, without regard to `BATCH_INTERVAL_MS`.
        if !self.awaited.is_empty() {
            // A client that renews 1,000 leases one at a time would wait for 1,000 log syncs. To
            // detect this pattern, count the clearing entries that follow each other closely (a
            // *burst*).
            if now_ms >= self.burst_until_ms {
                self.burst_entries = 0;
            }
            self.burst_entries = self.burst_entries.saturating_add(1);
            let is_burst = self.burst_entries >= BURST_ENTRIES_MIN;

            // The remaining room in the entry is used for the leases that may have a checkpoint on
            // other members only (`forgotten`), which must be cleared anyway. During a burst, the
            // entry also clears the known checkpoints of other leases (`recorded`), so that the
            // client's next renewals need not wait.
            let recorded_max = if is_burst { usize::MAX } else { 0 };
            let recorded = self.recorded.iter().take(recorded_max);
            let others =
                self.forgotten.iter().chain(recorded).filter(|id| !self.awaited.contains(id));
            return clearing(self.awaited.iter().chain(others));
        }

        if now_ms < self.next_batch_ms {
            return Vec::new();
        }
        self.next_batch_ms = now_ms + BATCH_INTERVAL_MS;

        // Other members may have checkpoints that this leader does not know. The first renewal of
        // each affected lease would have to wait for a clearing entry, so these checkpoints are
        // cleared in advance.
        if !self.forgotten.is_empty() {
            return clearing(self.forgotten.iter());
        }

        match deadlines {
            Some(deadlines) => self.take_due(now_ms, deadlines),
            // Checkpoints are switched off, or the cluster may have a Go member.
            None => clearing(self.recorded.iter()),
        }
    }

    /// Records that a batch is committed, so that every later leader will apply it.
    pub fn committed(&mut self, now_ms: u64, batch: &[(LeaseId, i64)]) {
        for (id, _) in batch.iter().filter(|(_, remaining)| *remaining == CLEARED_SECONDS) {
            if self.awaited.contains(id) {
                // A renewal was waiting for this entry. If another renewal soon needs a clearing
                // entry too, both entries count as one series (a burst) in `next_batch`.
                self.burst_until_ms = now_ms + BURST_GAP_MS;
            }
            self.cleared(*id);
        }
    }

    /// Returns the leases that are due for a checkpoint, with their remaining seconds, and
    /// schedules the following checkpoint of each of them.
    fn take_due(&mut self, now_ms: u64, deadlines: &Deadlines) -> Vec<(LeaseId, i64)> {
        let due = self.agenda.iter().take_while(|((due_ms, _), _)| *due_ms <= now_ms);
        let due: Vec<_> = due.take(BATCH_LEASES).map(|((_, id), ttl)| (*id, *ttl)).collect();

        let mut batch = Vec::new();
        for (id, ttl_seconds) in due {
            self.schedule(now_ms, id, ttl_seconds, FURTHER_DIVISOR);

            // A lease that has expired, or has less than a second left, gets no checkpoint. Nor
            // does a lease that `deadlines` does not know.
            if let Some(remaining @ 1..) = deadlines.remaining_seconds(now_ms, id) {
                // If a renewal were confirmed while this checkpoint is on its way through the log,
                // the next leader would apply the checkpoint and expire the lease early. So the
                // lease is added to `recorded` now, and not when the checkpoint is committed.
                self.recorded(id);
                // Rounding up ensures that the next leader does not expire the lease early.
                batch.push((id, remaining.saturating_add(1)));
            }
        }
        batch
    }

    /// Schedules the next checkpoint of a lease for `ttl_seconds / divisor` seconds from now, but
    /// no sooner than [`INTERVAL_MIN_SECONDS`] and no later than [`INTERVAL_MAX_SECONDS`].
    fn schedule(&mut self, now_ms: u64, id: LeaseId, ttl_seconds: i64, divisor: i64) {
        let seconds = (ttl_seconds / divisor).clamp(INTERVAL_MIN_SECONDS, INTERVAL_MAX_SECONDS);
        self.schedule_at(now_ms + seconds.unsigned_abs() * 1_000, id, ttl_seconds);
    }

    fn schedule_at(&mut self, due_ms: u64, id: LeaseId, ttl_seconds: i64) {
        self.unschedule(id);
        self.due_ms.insert(id, due_ms);
        self.agenda.insert((due_ms, id), ttl_seconds);
    }

    fn unschedule(&mut self, id: LeaseId) {
        if let Some(due_ms) = self.due_ms.remove(&id) {
            self.agenda.remove(&(due_ms, id));
        }
    }

    fn cleared(&mut self, id: LeaseId) {
        self.recorded.remove(&id);
        self.forgotten.remove(&id);
        self.awaited.remove(&id);
    }
}

/// Returns a batch that clears the checkpoints of the first [`BATCH_LEASES`] leases.
fn clearing<'a>(leases: impl Iterator<Item = &'a LeaseId>) -> Vec<(LeaseId, i64)> {
    leases.take(BATCH_LEASES).map(|id| (*id, CLEARED_SECONDS)).collect()
}
