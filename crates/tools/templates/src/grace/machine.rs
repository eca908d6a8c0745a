//! Decides which missing keys a file keeps.
//!
//! A key is *present* while reads find it. When a read misses it, it is either *held* or dropped. A
//! held key becomes present again, or is dropped by a later read.
//!
//! Never:      reads a clock, locks or does I/O. `now` is the time since the start.
//! Invariants: a key is held only if it was removed when its lease could have expired, and for at
//!             most the grace period, counted while the cluster responds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use etch_client::mvccpb::KeyValue;

use super::leases::Leases;
use super::writes::{Identity, Write, Writes};
use crate::store::{Expiry, Found};

/// The interval for [`Machine::next_probe`].
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval for [`Machine::due_leases`].
pub(super) const TTL_INTERVAL: Duration = Duration::from_millis(250);

/// What is known about the cluster. Each file has its own [`Expiring`] besides.
pub(super) struct Machine {
    leases: Leases,
    writes: Writes,
}

/// An observation that concerns all files.
pub(crate) enum Input<'a> {
    /// The cluster has responded to a read.
    Contact,
    /// No probe was sent, because no key expires.
    Idle,
    /// A lease with the TTL `granted` cannot expire before `valid_until`.
    LeaseAlive { id: i64, granted: Duration, valid_until: Duration },
    /// A lease has expired or was revoked.
    LeaseGone { id: i64 },
    /// A v3 watch has reported a put.
    Put(&'a KeyValue),
    /// A restore may have discarded the reported puts.
    Restored,
}

/// The expiring keys of one file, as of its last read.
#[derive(Default)]
pub(crate) struct Expiring {
    keys: BTreeMap<Bytes, Known>,
    held_for: Option<Duration>,
}

struct Known {
    identity: Arc<Identity>,
    value: Bytes,
    lease: Arc<Expiry>,
    /// The last v3 revision at which the key is known to have had this lease.
    revision: i64,
    hold: Option<Hold>,
}

/// The times of a key that the store no longer has.
#[derive(Clone, Copy)]
struct Hold {
    missing_since: Duration,
    /// The contact time at which it is dropped.
    until: Duration,
}

impl Expiring {
    /// The time until the kept keys must be looked at again.
    pub(crate) fn held_for(&self) -> Option<Duration> {
        self.held_for
    }

    /// Drops a key if it is held, because its instance will not return soon.
    pub(super) fn release(&mut self, key: &[u8]) {
        if self.keys.get(key).is_some_and(|known| known.hold.is_some()) {
            self.keys.remove(key);
        }
    }
}

impl Machine {
    pub(super) fn new(period: Duration) -> Self {
        Self { leases: Leases::new(period), writes: Writes::default() }
    }

    pub(super) fn handle(&mut self, now: Duration, input: Input<'_>) {
        match input {
            Input::Contact => self.leases.contact(now),
            Input::Idle => self.leases.idle(now),
            Input::LeaseAlive { id, granted, valid_until } => {
                self.leases.alive(id, granted, valid_until)
            }
            Input::LeaseGone { id } => self.leases.gone(id, now),
            Input::Put(pair) => {
                let expiry = Expiry::of_lease(pair.lease);
                self.writes.record(&Identity::of(&pair.key, &pair.value, expiry), || Write {
                    revision: pair.mod_revision,
                    lease: expiry.map(|expiry| self.leases.track(expiry, &pair.key)),
                });
            }
            Input::Restored => self.writes.clear(),
        }
    }

    /// Updates `file` with a successful read, and adds the held keys to that read. Returns how many
    /// keys are held for the first time.
    pub(super) fn read(&mut self, now: Duration, file: &mut Expiring, found: &mut Found) -> usize {
        let mut missing = std::mem::replace(&mut file.keys, self.track(found));
        missing.retain(|key, _| !found.values.contains_key(key));
        file.held_for = None;
        if missing.is_empty() {
            return 0;
        }
        let present: BTreeSet<_> = file.keys.values().map(|it| Arc::clone(&it.identity)).collect();
        let mut count = 0;
        for (key, known) in missing {
            let was_held = known.hold.is_some();
            let Some(known) = self.with_last_lease(known, found.revision) else { continue };
            let Some(hold) = self.hold(now, &known) else { continue };
            // The instance has returned under another key.
            if present.contains(&known.identity) {
                continue;
            }
            count += usize::from(!was_held);
            let left = self.time_to_next_read(*known.lease, hold);
            file.held_for = Some(file.held_for.map_or(left, |other| other.min(left)));

            // The key and value are slices of an old response. Copy them, so that it can be freed.
            let [key, value] = [&key, &known.value].map(|it| Bytes::copy_from_slice(it));
            found.restore(&key, &value);
            file.keys.insert(key, Known { value, hold: Some(hold), ..known });
        }
        count
    }

    /// Forgets what no file has any more, and returns a key to read for an [`Input::Contact`]. It is
    /// one of the expiring keys, because the user may read no other.
    pub(super) fn next_probe(&mut self) -> Option<(Expiry, Bytes)> {
        self.writes.prune();
        self.leases.any()
    }

    /// Returns the leases that need an [`Input::LeaseAlive`] or [`Input::LeaseGone`].
    pub(super) fn due_leases(&self, now: Duration) -> Vec<i64> {
        self.leases.due(now)
    }

    pub(super) fn may_lack_unseen_keys(&self) -> bool {
        self.leases.may_lack_unseen_keys()
    }

    fn track(&mut self, found: &Found) -> BTreeMap<Bytes, Known> {
        let present = found.expiries.iter().map(|(key, expiry)| {
            let value = found.values[key].clone();
            let identity = self.writes.track(Identity::of(key, &value, Some(*expiry)));
            let lease = self.leases.track(*expiry, key);
            (key.clone(), Known { identity, value, lease, revision: found.revision, hold: None })
        });
        present.collect()
    }

    /// If a key has returned and left again between two reads, its new lease decides. Returns `None`
    /// if it returned without a lease.
    fn with_last_lease(&mut self, mut known: Known, read_revision: i64) -> Option<Known> {
        if read_revision < known.revision {
            // A restore lowered the revision, so the old one would hide new writes.
            known.revision = 0;
        }
        let is_between = |it: &&Write| known.revision < it.revision && it.revision <= read_revision;
        let Some(write) = self.writes.last(&known.identity).filter(is_between) else {
            return Some(known);
        };
        let lease = write.lease.clone()?;
        self.leases.replaced(*known.lease, *lease);
        Some(Known { lease, revision: write.revision, hold: None, ..known })
    }

    /// Returns the hold of a missing key, or `None` if the key must be dropped.
    fn hold(&self, now: Duration, known: &Known) -> Option<Hold> {
        let missing_since = known.hold.map_or(now, |hold| hold.missing_since);
        let until = self.leases.hold_until(*known.lease, missing_since)?;
        // Further outages do not extend the time.
        let hold = known.hold.unwrap_or(Hold { missing_since, until });
        (hold.until > self.leases.contact_time()).then_some(hold)
    }

    fn time_to_next_read(&self, lease: Expiry, hold: Hold) -> Duration {
        // The key was removed on purpose if its lease turns out to be alive.
        if self.leases.may_be_alive(lease) {
            return TTL_INTERVAL;
        }
        PROBE_INTERVAL.min(hold.until - self.leases.contact_time())
    }
}
