//! Decides which leases an outage may have expired.
//!
//! Never:      reads a clock or does I/O. `now` is the time since the start; the *contact time*
//!             counts only the part of it in which the cluster responded.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;

use crate::store::Expiry;

/// A longer gap between two responses is an outage.
const GAP_MAX: Duration = Duration::from_millis(1500);

pub(super) struct Leases {
    grace: Duration,
    last_contact: Duration,
    contact_time: Duration,
    /// If the process started during an outage, the contact time until which keys may be missing.
    incomplete_until: Duration,
    /// For leases that are not tracked yet: they may have been granted just before the outage.
    recent: Suspicion,
    leases: BTreeMap<Expiry, Lease>,
}

#[derive(Default)]
struct Lease {
    /// The lease is forgotten when no file refers to it.
    users: Weak<Expiry>,
    /// One of its keys.
    key: Bytes,
    /// Zero while it is unknown, and always in v2.
    granted: Duration,
    /// It cannot expire earlier, so a key that disappears sooner was removed on purpose.
    valid_until: Duration,
    suspicion: Suspicion,
    is_gone: bool,
}

#[derive(Clone, Copy, Default)]
struct Suspicion {
    /// The contact time until which an expiry is blamed on an outage.
    until: Duration,
    /// The longest of the outages whose grace periods have overlapped.
    outage: Duration,
}

impl Leases {
    pub(super) fn new(grace: Duration) -> Self {
        Self {
            grace,
            last_contact: Duration::ZERO,
            contact_time: Duration::ZERO,
            incomplete_until: Duration::ZERO,
            recent: Suspicion::default(),
            leases: BTreeMap::new(),
        }
    }

    pub(super) fn contact_time(&self) -> Duration {
        self.contact_time
    }

    /// Whether an outage may have expired keys that this process has never seen.
    pub(super) fn may_lack_unseen_keys(&self) -> bool {
        self.contact_time < self.incomplete_until
    }

    /// Notes that the cluster has responded.
    pub(super) fn contact(&mut self, now: Duration) {
        let before = std::mem::replace(&mut self.last_contact, now);
        let gap = now.saturating_sub(before);
        self.contact_time += gap.min(GAP_MAX);
        if gap <= GAP_MAX {
            return;
        }
        if before.is_zero() {
            self.incomplete_until = self.contact_time + self.grace;
        }
        let outage =
            if self.recent.until > self.contact_time { gap.max(self.recent.outage) } else { gap };
        self.recent = Suspicion { until: self.contact_time + self.grace, outage };
        for lease in self.leases.values_mut().filter(|it| can_expire(gap, it.granted)) {
            lease.suspicion = self.recent;
        }
    }

    /// Records that no probe was sent, because no file has an expiring key. The time without a
    /// response then does not count as an outage. It still counts before the cluster's first
    /// response, and during the grace period after a start in an outage.
    pub(super) fn idle(&mut self, now: Duration) {
        if !self.last_contact.is_zero() && !self.may_lack_unseen_keys() {
            self.last_contact = now;
        }
    }

    /// Tracks a lease for as long as the result lives.
    pub(super) fn track(&mut self, expiry: Expiry, key: &[u8]) -> Arc<Expiry> {
        if let Some(user) = self.leases.get(&expiry).and_then(|it| it.users.upgrade()) {
            return user;
        }
        let user = Arc::new(expiry);
        let key = Bytes::copy_from_slice(key);
        self.leases.insert(
            expiry,
            Lease { users: Arc::downgrade(&user), key, suspicion: self.recent, ..Lease::default() },
        );
        user
    }

    /// Returns a tracked lease and one of its keys, preferably from v3.
    pub(super) fn any(&mut self) -> Option<(Expiry, Bytes)> {
        self.leases.retain(|_, lease| lease.users.strong_count() > 0);
        self.leases.first_key_value().map(|(expiry, lease)| (*expiry, lease.key.clone()))
    }

    /// Returns the leases whose remaining TTL is needed: new ones, and suspect ones whose known TTL
    /// is too short.
    pub(super) fn due(&self, now: Duration) -> Vec<i64> {
        let due = self.leases.iter().filter_map(|(expiry, lease)| {
            let Expiry::Lease(id) = expiry else { return None };
            let is_doubtful = lease.suspicion.until > self.contact_time
                && lease.valid_until < now + lease.granted / 2;
            (!lease.is_gone && (lease.granted.is_zero() || is_doubtful)).then_some(*id)
        });
        due.collect()
    }

    pub(super) fn alive(&mut self, id: i64, granted: Duration, valid_until: Duration) {
        if let Some(lease) = self.leases.get_mut(&Expiry::Lease(id)) {
            if !can_expire(lease.suspicion.outage, granted) {
                lease.suspicion = Suspicion::default();
            }
            lease.granted = granted;
            lease.valid_until = valid_until;
        }
    }

    pub(super) fn gone(&mut self, id: i64, now: Duration) {
        if let Some(lease) = self.leases.get_mut(&Expiry::Lease(id)) {
            lease.is_gone = true;
            // It was revoked. A file with `-wait` may ask much later.
            if now < lease.valid_until {
                lease.valid_until = Duration::MAX;
            }
        }
    }

    /// Notes that a key has moved to a new lease. That lease may end before its TTL is known, so
    /// the old TTL decides whether the outage was long enough.
    pub(super) fn replaced(&mut self, old: Expiry, new: Expiry) {
        let granted = self.leases.get(&old).map(|it| it.granted).unwrap_or_default();
        if let Some(lease) = self.leases.get_mut(&new)
            && lease.granted.is_zero()
            && !can_expire(lease.suspicion.outage, granted)
        {
            lease.suspicion = Suspicion::default();
        }
    }

    /// Whether this is a v3 lease that the cluster has not yet reported as gone.
    pub(super) fn may_be_alive(&self, expiry: Expiry) -> bool {
        matches!(expiry, Expiry::Lease(_)) && self.leases.get(&expiry).is_some_and(|it| !it.is_gone)
    }

    /// Returns the contact time until which to keep a missing key of this lease.
    pub(super) fn hold_until(&self, expiry: Expiry, missing_since: Duration) -> Option<Duration> {
        let lease = self.leases.get(&expiry)?;
        (missing_since >= lease.valid_until && lease.suspicion.until > self.contact_time)
            .then_some(lease.suspicion.until)
    }
}

/// Owners renew after a third of the TTL, and may need another third to reconnect.
fn can_expire(outage: Duration, granted: Duration) -> bool {
    outage >= granted / 3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_leases_first_seen_after_an_outage_get_a_grace_period() {
        let (mut leases, now) = (Leases::new(Duration::from_secs(20)), Duration::from_secs(7));
        leases.contact(Duration::from_secs(1));
        leases.contact(now);
        let tracked =
            [Expiry::Ttl(1), Expiry::Lease(9), Expiry::Lease(60)].map(|it| leases.track(it, b"k"));
        leases.alive(9, Duration::from_secs(9), now);
        leases.alive(60, Duration::from_secs(60), now);
        assert_eq!(tracked.map(|it| leases.hold_until(*it, now).is_some()), [true, true, false]);
    }

    #[test]
    fn a_time_without_expiring_keys_is_no_outage() {
        let (mut leases, now) = (Leases::new(Duration::from_secs(20)), Duration::from_secs(9));
        leases.contact(Duration::from_secs(1));
        (2..9).for_each(|second| leases.idle(Duration::from_secs(second)));
        leases.contact(now);

        let lease = leases.track(Expiry::Ttl(1), b"k");
        assert_eq!(leases.hold_until(*lease, now), None);
    }

    /// Each character is a second: `.` with a response, `x` without, `r` with a lease of 9 s that
    /// is seen renewed, and `g` with one that is seen gone.
    #[test]
    fn only_leases_that_expire_soon_after_an_outage_get_a_grace_period() {
        for (seconds, expected) in [
            ("r............", None),
            ("r.....x......", None),
            ("rxxxxxxxxxxx.", Some(20)),
            ("rxxxxxxxxxxx.....", Some(16)),
            ("rxxxxxxxxxxx.....................", None),
            ("rxxxxxxxxxxxr..", None),
            ("rxxxxxxxxxxxr.........", Some(11)),
            ("rxxxxxxxxxxxr.g.......", None),
            ("rxxxxxxxxxxxg", Some(20)),
            (".x.", Some(20)),
        ] {
            let mut leases = Leases::new(Duration::from_secs(20));
            let lease = leases.track(Expiry::Lease(1), b"k");
            let (mut now, granted) = (Duration::ZERO, Duration::from_secs(9));
            for second in seconds.chars() {
                now += Duration::from_secs(1);
                match second {
                    'x' => continue,
                    'r' => leases.alive(1, granted, now + granted),
                    'g' => leases.gone(1, now),
                    _ => {}
                }
                leases.contact(now);
            }
            let held =
                leases.hold_until(*lease, now).map(|it| (it - leases.contact_time()).as_secs());
            assert_eq!(held, expected, "{seconds}");
            drop(lease);
            assert_eq!(leases.any(), None);
        }
    }
}
