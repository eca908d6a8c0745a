//! The expiry times of leases. Only the leader has them, and every new leader computes them again.
//!
//! The *grace* is the time at the start of a term during which the previous leader may still
//! confirm renewals.
//!
//! Owns:       the deadlines during one term of leadership, and which expired leases were returned
//!             for revocation.
//! Uses:       [`Table`] at the start of a term.
//! Never:      reads a clock: callers pass the time of the term's [`crate::LeaseClock`] as
//!             `now_ms`. It does not revoke leases; the caller of [`Deadlines::due`] does that
//!             through the raft log.
//! Invariants: [`Deadlines::check_invariants`]. An expired lease cannot be renewed any more,
//!             because its revoke may already be in the log.
//! Source:     etcd's `lease/lessor.go`.

use std::collections::{BTreeMap, BTreeSet};

use types::LeaseId;

use crate::table::{Lease, Table};

/// The milliseconds after which the revocation of an expired lease is retried: if the lease still
/// exists this long after [`Deadlines::due`] has returned it, `due` returns it again.
pub const RETRY_MS: u64 = 3_000;
/// A new leader restarts the leases' TTLs all at the same moment, so many leases could expire
/// together. If there are at least this many leases, the leader spreads their deadlines over time.
const SPREAD_FROM_LEASES: usize = 1_000;
/// Number of leases that expire per second after a new leader has spread the deadlines. This is
/// etcd's rate: three quarters of the 1,000 revocations per second that etcd allows.
const SPREAD_PER_SECOND: u64 = 750;

/// The result of an attempt to renew a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// The lease expires in this many seconds.
    Renewed(i64),
    /// There is no such lease.
    NotFound,
    /// The result is not known until a pending log entry takes effect, such as the revocation of
    /// an expired lease. The caller must try the renewal again later.
    Undecided,
}

/// The deadlines of all leases during one term of leadership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deadlines {
    grace_ms: u64,
    leases: BTreeMap<LeaseId, Deadline>,
    /// The leases, ordered by the time at which [`Deadlines::due`] returns them next. That time is
    /// the lease's deadline, or the time of the retry if `due` has already returned the lease.
    agenda: BTreeSet<(u64, LeaseId)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Deadline {
    ttl_seconds: i64,
    expires_ms: u64,
    /// When [`Deadlines::due`] returns the lease next. This is the lease's key in
    /// `Deadlines::agenda`.
    look_ms: u64,
}

impl Deadline {
    fn new(ttl_seconds: i64, expires_ms: u64) -> Self {
        Self { ttl_seconds, expires_ms, look_ms: expires_ms }
    }
}

impl Deadlines {
    /// Computes the deadlines for a new term, whose clock starts at 0. The leader calls this after
    /// it has applied the first entry of the term.
    ///
    /// The previous leader may go on confirming renewals for `grace_ms`, so a lease gets `grace_ms`
    /// on top of its TTL. If there are many leases, their deadlines are also spread over time.
    ///
    /// A lease may have a *checkpoint*: a remaining TTL that an earlier leader has written to the
    /// log. No renewal of the lease was confirmed since then, so the lease gets only that remaining
    /// TTL. It still gets at least `grace_ms`, so that its client has time to find this leader.
    #[must_use]
    pub fn new(table: &Table, grace_ms: u64) -> Self {
        let delays = spread(table);
        let deadline = |(id, lease): (LeaseId, &Lease)| {
            let expires_ms = if lease.has_checkpoint() {
                after(0, lease.remaining_ttl_seconds).max(grace_ms)
            } else {
                after(grace_ms + delays.get(&id).unwrap_or(&0), lease.ttl_seconds)
            };
            (id, Deadline::new(lease.ttl_seconds, expires_ms))
        };

        let leases: BTreeMap<_, _> = table.iter().map(deadline).collect();
        let agenda = leases.iter().map(|(id, deadline)| (deadline.look_ms, *id)).collect();
        Self { grace_ms, leases, agenda }
    }

    /// Records that a lease was granted.
    pub fn granted(&mut self, now_ms: u64, id: LeaseId, ttl_seconds: i64) {
        self.put(id, Deadline::new(ttl_seconds, after(now_ms, ttl_seconds)));
    }

    /// Records that a lease was revoked.
    pub fn revoked(&mut self, id: LeaseId) {
        if let Some(deadline) = self.leases.remove(&id) {
            self.agenda.remove(&(deadline.look_ms, id));
        }
    }

    /// Renews a lease for its full TTL, unless it has expired.
    pub fn renew(&mut self, now_ms: u64, id: LeaseId) -> Renewal {
        let Some(&Deadline { ttl_seconds, expires_ms, .. }) = self.leases.get(&id) else {
            return Renewal::NotFound;
        };

        // The revoke of an expired lease may already be in the log, so the renewal cannot succeed.
        // But the lease exists until that revoke is applied, so `NotFound` would be premature.
        if expires_ms <= now_ms {
            return Renewal::Undecided;
        }

        // For the first `grace_ms` of this term, the previous leader may still confirm a renewal
        // and promise a full TTL. With a grace of 2 s and a TTL of 10 s, the promise can last until
        // 12 s, which is the lease's initial deadline. So a renewal on this leader at 1 s must not
        // move the deadline from 12 s back to 11 s.
        let earliest_ms = expires_ms.min(after(self.grace_ms, ttl_seconds));
        self.put(id, Deadline::new(ttl_seconds, after(now_ms, ttl_seconds).max(earliest_ms)));
        Renewal::Renewed(ttl_seconds)
    }

    /// Whether there are no leases.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.leases.is_empty()
    }

    /// The remaining seconds of a lease, rounded towards zero; negative if it is overdue. `None` if
    /// the lease is unknown.
    #[must_use]
    pub fn remaining_seconds(&self, now_ms: u64, id: LeaseId) -> Option<i64> {
        let expires_ms = self.leases.get(&id)?.expires_ms;
        let seconds = |ms: u64| i64::try_from(ms / 1_000).unwrap_or(i64::MAX);
        Some(match expires_ms.checked_sub(now_ms) {
            Some(left_ms) => seconds(left_ms),
            None => -seconds(now_ms - expires_ms),
        })
    }

    /// Whether a lease is known to have expired.
    #[must_use]
    pub fn has_expired(&self, now_ms: u64, id: LeaseId) -> bool {
        self.leases.get(&id).is_some_and(|deadline| deadline.expires_ms <= now_ms)
    }

    /// Returns at most `max` expired leases for revocation, in the order in which they became due.
    /// A returned lease is due again after [`RETRY_MS`] if it still exists.
    pub fn due(&mut self, now_ms: u64, max: usize) -> Vec<LeaseId> {
        let mut due = Vec::new();
        while due.len() < max
            && let Some((look_ms, id)) = self.agenda.first().copied()
            && look_ms <= now_ms
        {
            self.agenda.pop_first();
            // The lease is always found, because `put` and `revoked` change `agenda` and `leases`
            // together.
            if let Some(deadline) = self.leases.get_mut(&id) {
                // The revoke may get lost, so the lease stays in the agenda until it is revoked.
                deadline.look_ms = now_ms.saturating_add(RETRY_MS);
                self.agenda.insert((deadline.look_ms, id));
                due.push(id);
            }
        }
        due
    }

    /// The earliest time at which [`Deadlines::due`] returns a lease; `None` if there are no
    /// leases.
    #[must_use]
    pub fn next_due_ms(&self) -> Option<u64> {
        self.agenda.first().map(|(look_ms, _)| *look_ms)
    }

    /// All leases with their expiry times in milliseconds. They are not sorted by time, so that a
    /// caller which holds a lock can release it before sorting.
    #[must_use]
    pub fn expiries(&self) -> Vec<(u64, LeaseId)> {
        self.leases.iter().map(|(id, deadline)| (deadline.expires_ms, *id)).collect()
    }

    /// Asserts the invariants.
    ///
    /// # Panics
    ///
    /// If an invariant does not hold.
    pub fn check_invariants(&self) {
        assert_eq!(self.agenda.len(), self.leases.len(), "one check per lease");
        for (id, deadline) in &self.leases {
            let Deadline { expires_ms, look_ms, .. } = *deadline;
            assert!(self.agenda.contains(&(look_ms, *id)), "lease {id} is never checked");
            assert!(look_ms >= expires_ms, "lease {id} is checked before it expires");
        }
    }

    fn put(&mut self, id: LeaseId, deadline: Deadline) {
        if let Some(old) = self.leases.insert(id, deadline) {
            self.agenda.remove(&(old.look_ms, id));
        }
        self.agenda.insert((deadline.look_ms, id));
    }
}

/// The time `seconds` after `start_ms`, in milliseconds. Negative seconds count as zero.
fn after(start_ms: u64, seconds: i64) -> u64 {
    start_ms.saturating_add(u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000))
}

/// Computes by how many milliseconds to delay each lease's deadline, so that no more than roughly
/// [`SPREAD_PER_SECOND`] leases expire in one second. Leases without a delay are omitted. The
/// formula is etcd's, but in milliseconds.
fn spread(table: &Table) -> BTreeMap<LeaseId, u64> {
    let mut delays = BTreeMap::new();
    if table.iter().len() < SPREAD_FROM_LEASES {
        return delays;
    }

    // A lease with a checkpoint continues from the remaining TTL that an earlier leader has logged.
    // That TTL already includes any delay from the earlier term, so the lease is not delayed again.
    let restarted = table.iter().filter(|(_, lease)| !lease.has_checkpoint());
    let mut leases: Vec<(u64, LeaseId)> =
        restarted.map(|(id, lease)| (after(0, lease.ttl_seconds), id)).collect();
    leases.sort_unstable();

    // Leases that expire close together are grouped into a time window, which starts at the expiry
    // of its first lease and is initially one second long. The first `SPREAD_PER_SECOND` leases of
    // a window keep their deadlines, and the remaining leases are delayed.
    let mut window_from_ms = leases.first().map_or(0, |(left_ms, _)| *left_ms);
    let mut window_to_ms = window_from_ms.saturating_add(1_000);
    let mut in_window = 0_u64;
    for (left_ms, id) in leases {
        if left_ms > window_to_ms {
            window_from_ms = left_ms;
            window_to_ms = left_ms.saturating_add(1_000);
            in_window = 1;
            continue;
        }

        in_window += 1;
        if in_window <= SPREAD_PER_SECOND {
            continue;
        }

        // At the target rate, this lease should expire `full_ms` after the start of the window. Its
        // TTL already puts it some way into the window, so only the difference is added as a delay.
        let full_ms = in_window.saturating_mul(1_000) / SPREAD_PER_SECOND;
        let delay_ms = full_ms.saturating_sub(left_ms - window_from_ms);
        window_to_ms = window_from_ms.saturating_add(delay_ms);
        delays.insert(id, delay_ms);
    }
    delays
}
