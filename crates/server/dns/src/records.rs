//! Keeps the parsed records up to date with the member's keys.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use runtime::{Change, Feed, Handle};
use types::LeaseId;
use zones::{Answer, InvalidRecordError, Kind, Name, Now, Settings, Zones};

use crate::freshness::Freshness;
use crate::responder::ROTATION_STEP;
use crate::stats::Stats;

/// Delay before the records are read again after the database has failed.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);
/// This many broken records are logged within [`WARNINGS_PERIOD`]; the others are only counted.
const WARNINGS_MAX: usize = 20;
const WARNINGS_PERIOD: Duration = Duration::from_secs(60);
/// How much of a key or a reason is logged.
const LOGGED_MAX_CHARS: usize = 300;

pub(crate) struct Records {
    member: Handle,
    feed: Feed,
    zones: Zones,
    stats: Arc<Stats>,
    warnings: Warnings,
    freshness: Option<Rc<Freshness>>,
    /// The source of [`Now::choice`].
    choice: u64,
    /// When the database last failed, if records have been missing since then.
    failed_at: Option<Instant>,
    /// Cached by [`Records::check`], so that a query need not take a lock of the member.
    has_leader: bool,
    has_warned_about_auth: bool,
}

impl Records {
    pub(crate) fn new(
        member: Handle,
        settings: Settings,
        staleness_max: Option<Duration>,
        stats: Arc<Stats>,
    ) -> Self {
        let zones = Zones::new(settings);
        Self {
            feed: member.feed(zones.key_prefixes()),
            warnings: Warnings { since: Instant::now(), count: 0 },
            freshness: staleness_max.map(|limit| Freshness::watch(member.clone(), limit)),
            choice: 0,
            failed_at: None,
            has_leader: true,
            has_warned_about_auth: false,
            member,
            zones,
            stats,
        }
    }

    /// Answers as of the last [`Records::catch_up`]. Returns `None` while the records are unreadable
    /// or too old.
    pub(crate) fn answer(&mut self, name: &Name, kind: Kind) -> Option<Arc<Answer>> {
        if self.failed_at.is_some() || self.freshness.as_ref().is_some_and(|it| it.is_stale()) {
            return None;
        }
        if !self.has_leader {
            self.stats.without_leader.add(1);
        }
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        // Squaring avoids a short cycle, which would give a client the same host name each time.
        self.choice = self.choice.wrapping_add(ROTATION_STEP);
        let now = Now {
            choice: (self.choice.wrapping_mul(self.choice) >> u32::BITS) as u32,
            unix_seconds: u32::try_from(since_epoch.as_secs()).unwrap_or(u32::MAX),
            lease_seconds: &|id| self.member.lease_seconds(LeaseId(id)),
        };
        Some(self.zones.answer(name, kind, now))
    }

    /// Does the work that must not wait for a query.
    pub(crate) fn check(&mut self) {
        if self.zones.has_room_again() {
            self.feed.rewind();
        }
        self.catch_up();
        self.has_leader = self.member.leader().is_some();
        if !self.has_warned_about_auth && self.member.auth_revision().is_some() {
            self.has_warned_about_auth = true;
            tracing::warn!(
                "auth is on, but DNS has no users: anyone who can reach --listen-dns can read the \
                 records of the zones"
            );
        }
        let counts = self.zones.counts();
        self.stats.records.set(counts.records as u64);
        self.stats.broken.set(counts.broken as u64);
        self.stats.bytes.set(counts.bytes as u64);
        self.stats.incomplete.set(counts.is_incomplete.into());
    }

    pub(crate) fn catch_up(&mut self) {
        if self.failed_at.is_some_and(|at| at.elapsed() < RETRY_BACKOFF) {
            return;
        }
        let outcome = self.feed.catch_up(&mut |change| match change {
            Change::Clear => {
                self.stats.loads.add(1);
                self.zones.clear();
            }
            Change::Put(pair) => {
                if let Err(flaw) = self.zones.put(pair.key, pair.value, pair.lease) {
                    self.warnings.log(pair.key, &flaw);
                }
            }
            Change::Delete(key) => self.zones.delete(key),
        });
        self.failed_at = outcome.err().map(|error| {
            tracing::error!(%error, "failed to read the DNS records; answering SERVFAIL until that works");
            Instant::now()
        });
    }
}

struct Warnings {
    since: Instant,
    count: usize,
}

impl Warnings {
    fn log(&mut self, key: &[u8], flaw: &InvalidRecordError) {
        if self.since.elapsed() > WARNINGS_PERIOD {
            *self = Self { since: Instant::now(), count: 0 };
        }
        self.count += 1;
        if self.count <= WARNINGS_MAX {
            let key: String = key.escape_ascii().take(LOGGED_MAX_CHARS).map(char::from).collect();
            let reason: String = flaw.to_string().chars().take(LOGGED_MAX_CHARS).collect();
            tracing::warn!(key, reason, "skipping a DNS record");
        }
    }
}
