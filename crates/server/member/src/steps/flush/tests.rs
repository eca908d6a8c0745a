//! Counts the commits of `Apply` and `Flush` together, under virtual time.

use std::sync::Arc;
use std::time::Duration;

use proto::etcdserverpb::{InternalRaftRequest, PutRequest};

use crate::Tuning;
use crate::clock::Clock as _;
use crate::message::Message;
use crate::steps::fixture::{self, Surroundings};
use crate::steps::{Next, Step, Steps};

struct Pair {
    host: Arc<Surroundings>,
    steps: Steps,
    /// What `Flush` has asked for.
    next: Next,
    wake_ups: u64,
    index: u64,
}

impl Pair {
    /// Returns the steps after their first commit.
    fn new(tuning: Tuning, quota_bytes: i64) -> Self {
        let (host, steps) = fixture::start(tuning, |options| options.quota_bytes = quota_bytes);
        let mut pair = Self { host, steps, next: Next::Idle, wake_ups: 0, index: 0 };
        pair.wake();
        pair.pass(Duration::from_secs(1));
        assert_eq!((pair.commits(), pair.next), (1, Next::Idle));
        Self { wake_ups: 0, ..pair }
    }

    fn wake(&mut self) {
        self.wake_ups += 1;
        self.next = Next::Again;
        while self.next == Next::Again {
            self.next = self.steps.flush.run(&*self.host).unwrap();
        }
    }

    fn pass(&mut self, time: Duration) {
        let end = self.host.now() + time;
        while let Next::At(at) = self.next
            && at <= end
        {
            *self.host.now.lock() = at;
            self.wake();
        }
        *self.host.now.lock() = end;
    }

    fn apply_put(&mut self, bytes: usize) {
        self.index += 1;
        let put =
            PutRequest { key: "k".into(), value: vec![7; bytes].into(), ..Default::default() };
        let request = InternalRaftRequest { put: Some(put), ..Default::default() };
        self.steps.apply.receive(fixture::entry(self.index, request));
        self.steps.apply.run(&*self.host).unwrap();
    }

    fn put(&mut self, bytes: usize) {
        self.apply_put(bytes);
        let sent = std::mem::take(&mut *self.host.sent.lock());
        for message in sent {
            if let Message::Flush(message) = message {
                self.steps.flush.receive(message);
                self.wake();
            }
        }
    }

    fn commits(&self) -> u64 {
        self.steps.shared.stats.commits.total().0
    }
}

#[test]
fn commit_frequency_depends_on_write_volume_age_flags_and_quota() {
    let (default, second) = (Tuning::default(), Duration::from_secs(1));
    let interval = Tuning { flush_interval: second, flush_pause: second, ..default };
    // Tuning, quota, number and size of the puts, milliseconds between them, and the commits.
    let cases = [
        (default, 0, (1, 10), 1, 1),
        (default, 0, (300, 4096), 33, 11),
        (default, 0, (600, 4096), 3, 3),
        (default, 0, (30, 400_000), 10, 4),
        (interval, 0, (30, 400_000), 10, 1),
        (interval, 0, (99, 10), 100, 10),
        (Tuning { flush_rows: 10, ..default }, 0, (100, 10), 1, 10),
        (default, 1, (10, 10), 200, 10),
    ];
    for (case, (tuning, quota, (count, bytes), millis, commits)) in cases.into_iter().enumerate() {
        let mut pair = Pair::new(tuning, quota);
        for _ in 0..count {
            pair.put(bytes);
            pair.pass(Duration::from_millis(millis));
        }
        pair.pass(tuning.flush_interval);
        assert_eq!((pair.commits() - 1, pair.next), (commits, Next::Idle), "case {case}");
        assert!(pair.wake_ups <= 3 * commits, "case {case}: {} wake-ups", pair.wake_ups);
        assert_eq!(pair.steps.shared.state.read().overlay.active().ops(), 0, "case {case}");
    }
}

#[test]
fn a_write_is_committed_within_a_second_even_if_it_arrives_during_a_commit() {
    let commit_time = Duration::from_millis(100);
    let mut pair = Pair::new(Tuning::default(), 0);
    pair.put(10);
    for commits in 2..5 {
        let Next::At(due) = pair.next else { panic!("no commit is scheduled") };
        // Except for the first, each write has already waited for one commit.
        let waited = if commits == 2 { Duration::ZERO } else { commit_time };
        let age = waited + (due - pair.host.now()) + commit_time;
        assert!(age <= Duration::from_secs(1), "commit {commits} ends after {age:?}");
        *pair.host.now.lock() = due;
        // This run takes the rows, and the next one commits them.
        assert_eq!(pair.steps.flush.run(&*pair.host).unwrap(), Next::Again);
        pair.apply_put(10);
        *pair.host.now.lock() += commit_time;
        pair.wake();
        assert_eq!(pair.commits(), commits);
    }
}

#[test]
fn the_database_size_includes_a_write_both_before_and_after_commit() {
    let mut pair = Pair::new(Tuning::default(), 0);
    let before = pair.steps.shared.state.sizes().in_use_bytes;
    pair.put(100_000);
    for commits in [1, 2] {
        let sizes = pair.steps.shared.state.sizes();
        assert_eq!(pair.commits(), commits);
        assert!((95_000..130_000).contains(&(sizes.in_use_bytes - before)), "{sizes:?}");
        assert!(sizes.total_bytes >= sizes.in_use_bytes);
        pair.pass(Duration::from_secs(1));
    }
}
