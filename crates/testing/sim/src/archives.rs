//! The archive of a run: its settings, the faults of its store, and the check of what members claim.

mod restores;
mod second_cluster;

use std::sync::Arc;
use std::time::Duration;

use archive::{History, Plan, Reader, RestorableRange, Sealer, Target};
use member::{ArchiveOptions, ArchivePace};
use membership::Membership;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use types::{LogIndex, NodeId};

use crate::schedule::Event;
use crate::store::SimStore;
use crate::world::World;
use crate::{Config, Violation};

/// Maximum interval between archive checks, in microseconds.
const LOOK_US: u64 = 400_000;
/// Public and secret keys that `age-keygen` has made for tests.
const KEYS: [(&str, &str); 2] = [
    (
        "age1j9zyzz3u0h0j2r3ekkuvt2fv6h556dp7sj5dn6y3zecmpekr0vkskzxr9f",
        "AGE-SECRET-KEY-129YCMATHRYA2FHFU0FXU24J5PXRLPNVKM0XP7EECH4U3CX23A4QQU6CD6T",
    ),
    (
        "age1kc04pl9m7s0zvkl96yw8srfv3l4zc3w9ndlfr7mqaxmx0rm4jecqu8gxrw",
        "AGE-SECRET-KEY-1P4CE8PU72VU45XTJ6SJZXP47TPLESV6XJHGU44EDW5V3KQ9X6NLS42GTQF",
    ),
];

#[derive(Clone)]
pub(crate) struct Archives {
    store: Arc<SimStore>,
    options: ArchiveOptions,
    /// Whether some members have no archive, like those of Go.
    is_mixed: bool,
    /// Percentage of calls that fail outside of store outages.
    failing: u32,
    /// Whether objects vanish, and the store is swapped and swapped back.
    is_lossy: bool,
    is_swapped: bool,
    /// The position in [`KEYS`] of the key that starting members get.
    key: Option<usize>,
    rng: SmallRng,
}

impl Archives {
    /// Every second seed has an archive, unless its run is long.
    pub(crate) fn of(config: &Config) -> Option<Self> {
        let mut rng = SmallRng::seed_from_u64(config.seed ^ 0xa2c_417e);
        let (store, millis) = (Arc::new(SimStore::new(rng.random())), Duration::from_millis);
        let slowdown = if config.is_long { 6 } else { 1 };
        let interval = millis(rng.random_range(100..300) * slowdown);
        let mut pace = ArchivePace {
            interval,
            backoff: interval,
            poll_interval: millis(400 * slowdown),
            object_bytes: [2_000, 50_000][rng.random_range(0..2)],
            waiting_bytes: [500, 1 << 20][rng.random_range(0..2)],
            group_segments: 8,
            base_period: millis(rng.random_range(500..5_000) * slowdown),
            base_bytes: 4_000,
        };
        let expires = rng.random_bool(0.6);
        let is_lossy = rng.random_ratio(1, 3);
        if is_lossy && !expires {
            // Frequent bases would mask an undetected gap in the archive.
            pace = ArchivePace {
                base_period: Duration::from_secs(1_000_000),
                base_bytes: 1 << 30,
                ..pace
            };
        }
        let key = rng.random_ratio(1, 4).then_some(0);
        // A long retention leaves more that can be deleted too early.
        let retention_ms =
            if rng.random_ratio(1, 3) { 8_000 } else { rng.random_range(500..2_500) };
        let retention = expires.then(|| millis(retention_ms * slowdown));
        let (url, sealer) = ("file:///archive".to_owned(), Sealer::default());
        let options = ArchiveOptions {
            url,
            store: Arc::clone(&store) as _,
            sealer,
            retention,
            pace,
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            has_moved: false,
        };
        let (is_mixed, failing) = (rng.random_ratio(1, 4), [0, 5, 30][rng.random_range(0..3)]);
        let is_wanted =
            config.seed.is_multiple_of(2) && config.repeated.is_none() && config.pause_factor == 1;
        is_wanted.then_some(Self {
            store,
            options,
            is_mixed,
            failing,
            is_lossy,
            is_swapped: false,
            key,
            rng,
        })
    }

    /// Returns a reader with the key that a history names. If the history's first label was lost,
    /// the reader gets both keys, because the writer may have continued from a new base with
    /// either.
    fn reader_of(&self, history: &History) -> Reader {
        let is_named = |key: &usize| {
            self.key.is_some()
                && history.labels.keys().is_none_or(|(keys, from)| {
                    from > LogIndex(0) || keys == sealer(*key).fingerprint()
                })
        };
        let secrets: Vec<_> = (0..KEYS.len()).filter(is_named).map(|key| KEYS[key].1).collect();
        Reader {
            store: Arc::clone(&self.store) as _,
            identities: secrets.join("\n").parse().unwrap_or_default(),
            ahead: 0,
        }
    }

    /// Perhaps loses an object or swaps the store. Returns the name of that fault.
    fn lose(&mut self, faults_last: bool) -> Option<&'static str> {
        let may_begin = self.is_lossy && faults_last;
        let swaps = if self.is_swapped {
            !faults_last || self.rng.random_bool(0.3)
        } else {
            may_begin && self.rng.random_bool(0.05)
        };
        if swaps {
            self.is_swapped = !self.is_swapped;
            self.store.swap();
            return Some("fault: store swapped");
        }
        (may_begin && self.rng.random_bool(0.15)).then(|| self.store.lose_an_object())?;
        Some("fault: object lost")
    }
}

fn sealer(key: usize) -> Sealer {
    Sealer(KEYS[key].0.parse().into_iter().collect())
}

/// Whether a member lacks `--archive-recipient` although others have it.
fn lacks_recipient(id: NodeId) -> bool {
    id.0.is_multiple_of(4)
}

impl World {
    pub(crate) fn has_archive(&self, id: NodeId) -> bool {
        self.archives.as_ref().is_some_and(|it| !it.is_mixed || id.0 % 5 < 3)
    }

    /// Returns the settings of a starting member. The key changes now and then, as in a rolling restart.
    pub(crate) fn draw_archive_options(&mut self, id: NodeId) -> Option<ArchiveOptions> {
        let has_archive = self.has_archive(id);
        let archives = self.archives.as_mut().filter(|_| has_archive)?;
        if let Some(key) = archives.key.as_mut().filter(|_| archives.rng.random_ratio(1, 6)) {
            *key = (*key + 1) % KEYS.len();
            self.stats.add("archive keys changed", 1);
        }
        let sealer = archives.key.filter(|_| !lacks_recipient(id)).map(sealer).unwrap_or_default();
        Some(ArchiveOptions { sealer, ..archives.options.clone() })
    }

    /// Checks the archive, and decides how its store behaves next.
    pub(crate) fn archive_turn(&mut self) -> Result<(), Violation> {
        let Some(archives) = &mut self.archives else { return Ok(()) };
        let was_away = archives.store.set_failing(0) == 100;
        let is_away = archives.rng.random_bool(if was_away { 0.7 } else { 0.05 });
        let store = Arc::clone(&archives.store);
        let failing = if is_away { 100 } else { archives.failing };
        let pause_us = archives.rng.random_range(1..LOOK_US);
        let restores = archives.rng.random_ratio(1, 6);
        let expires = archives.options.retention.is_some();
        let jumps = self.config.faults.clock_ms > 0 && archives.rng.random_ratio(1, 5);
        if let Some(fault) = archives.lose(self.faults_last) {
            self.stats.add(fault, 1);
            self.trace.line(self.schedule.now_us(), || fault.to_owned());
            self.oracles.archived.objects_lost();
        }
        self.check_archive(restores)?;
        self.jump_clock(self.archive_writer().filter(|_| jumps));
        if self.faults_last {
            store.set_failing(failing);
            self.stats.add("fault: store away", u64::from(is_away && !was_away));
        }
        // Retention needs a steady writer, so it deletes most after the other faults.
        if self.faults_last || expires || self.oracles.archived.has_false_claims() {
            self.schedule.after(pause_us, Event::Archive);
        }
        Ok(())
    }

    fn archive_writer(&self) -> Option<NodeId> {
        let mut running = self.members.values().filter_map(|member| member.running.as_deref());
        let writer = running.find(|it| it.service.shared.archiving.status().is_writer)?;
        Some(writer.service.shared.local)
    }

    /// Whether the archive lacks entries although some member is able to write it.
    pub(crate) fn is_archive_behind(&self, membership: &Membership) -> bool {
        let is_encrypted = self.archives.as_ref().is_some_and(|it| it.key.is_some());
        let can_write =
            |id: &NodeId| self.has_archive(*id) && !(is_encrypted && lacks_recipient(*id));
        membership.members.keys().any(can_write)
            && self.spans().iter().all(|span| span.end.index.0 < self.oracles.archived.last())
    }

    /// Checks what members and object names claim about the archive. The store must be available.
    pub(crate) fn check_archive(&mut self, restores: bool) -> Result<(), Violation> {
        let Some(archives) = &self.archives else { return Ok(()) };
        let histories = self.histories();
        let spans: Vec<_> = histories.iter().flat_map(History::spans).collect();
        let reached = spans.iter().map(|span| span.end.index.0).max().unwrap_or(0);
        let now = Duration::from_micros(self.schedule.now_us());
        let names = archives.store.names();
        let pace = &archives.options.pace;
        let oracle = &mut self.oracles.archived;
        let running = self.members.values().filter_map(|member| member.running.as_deref());
        let claims =
            running.map(|it| (it.service.shared.local, it.service.shared.archiving.status()));
        // Each check lists one more group. There is no bound while store requests can fail.
        let checks_max = (!self.faults_last || archives.failing == 0)
            .then(|| 4 + names.len() / pace.group_segments);
        oracle.check_claims(claims, reached, now, pace.idle_interval(), checks_max)?;
        oracle.check_retention(&spans, now, archives.options.retention)?;
        if self.config.faults.clock_ms == 0 {
            spans.iter().try_for_each(|span| oracle.check_mark(span.end))?;
        }
        for history in histories.iter().filter(|it| it.is_encrypted()) {
            let prefix = history.id.to_string();
            if names.iter().any(|name| name.starts_with(&prefix) && name.ends_with(".zst")) {
                return Err(Violation::new("archive keys", format!("{prefix} has plaintext")));
            }
        }
        let Some(reader) = histories.first().filter(|_| restores).map(|it| archives.reader_of(it))
        else {
            return Ok(());
        };
        match Plan::new(&reader, &histories, Target::End) {
            Ok(plan)
                if !oracle.is_same_state(plan.last.0, reached)
                    && plan.history().out_of_reach().is_none() =>
            {
                let detail = format!("a restore takes {:?} of {spans:?}", plan.span);
                return Err(Violation::new("archive histories", detail));
            }
            result => self
                .stats
                .add("restores that need --history", u64::from(result.is_err() && reached > 0)),
        }
        self.check_restore(&histories)
    }

    /// Returns what can be restored of the present cluster.
    pub(crate) fn spans(&self) -> Vec<RestorableRange> {
        self.histories().iter().flat_map(History::spans).collect()
    }

    fn histories(&self) -> Vec<History> {
        let all =
            self.archives.iter().flat_map(|it| History::all(it.store.as_ref()).unwrap_or_default());
        all.filter(|history| history.id.cluster == self.admin.cluster_id).collect()
    }
}
