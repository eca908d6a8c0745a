//! The load on a cluster that is being harmed: clients that read and write, watchers, lease holders
//! and compactions. It is paced, so that other tests can run beside it.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize};
use std::thread::sleep;
use std::time::{Duration, Instant};

use e2e::{SetAtEnd, TIMEOUT, eventually, until, v3};
use parking_lot::Mutex;
use proto::etcdserverpb::{CompactionRequest, CompactionResponse, HashKvRequest, HashKvResponse};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use sim::recorded::{Action, Call, Record, Reply};

use super::leases::{self, Holder};
use super::poller::Poller;
use super::recorder::Recorder;
use super::requests::Connection;
use super::watcher::Watcher;
use super::{CALL_TIMEOUT, MEMBERS, Stats, checker};

/// Number of keys per API. It is small, so that requests conflict.
pub(super) const KEYS: u8 = 8;
/// The clients of each member. They never fail over to another member.
pub(super) const CLIENTS: [Role; 4] = [Role::V3, Role::V3, Role::V2, Role::Reader];
/// The keys of each v3 watcher: all, a range, or one.
const WATCHED: [Option<Range<u8>>; 5] = [None, None, None, Some(2..6), Some(1..2)];
/// Pause of a client between two requests.
const PAUSE_MS: Range<u64> = 0..80;
const COMPACT_EVERY: Duration = Duration::from_secs(1);
/// A compaction keeps this many revisions before the slowest watcher.
const KEPT_REVISIONS: i64 = 200;

/// What a client requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    V3,
    V2,
    /// Never waits for a write, and so keeps asking a leader that has lost its followers.
    Reader,
}

/// What the clients of a cluster share.
pub(crate) struct Load {
    pub(super) servers: [SocketAddr; MEMBERS],
    pub(super) recorder: Recorder,
    stop: AtomicBool,
    stats: Mutex<Stats>,
    last_value: AtomicUsize,
    acknowledged: [AtomicUsize; MEMBERS],
    watched_revisions: [AtomicI64; WATCHED.len()],
    longest_wait_ms: AtomicU64,
}

/// Runs `harm` while a new cluster is under load, then checks everything that the clients saw.
/// Requests time out after `timeout`. All members must be running when `harm` returns.
pub(crate) fn run(
    servers: [SocketAddr; MEMBERS],
    timeout: Duration,
    seed: u64,
    harm: impl FnOnce(&Load),
) -> Stats {
    let load = &Load::new(servers);
    let index = eventually("a read", TIMEOUT, || load.call(0, timeout, Action::V2Read)).revision;
    let mut pollers = [true, false].map(|is_recursive| Poller::new(servers, is_recursive, index));
    let mut holders: Vec<_> = (0..MEMBERS).map(|member| Holder::new(load, member)).collect();
    let mut watchers: Vec<_> =
        (0..).zip(WATCHED).map(|(at, keys)| Watcher::new(load, at % MEMBERS, keys)).collect();
    let mut random = StdRng::seed_from_u64(seed);
    std::thread::scope(|scope| {
        let _stop = SetAtEnd(&load.stop);
        for (member, holder) in holders.iter_mut().enumerate() {
            for role in CLIENTS {
                let random = StdRng::from_rng(&mut random);
                scope.spawn(move || load.work(member, timeout, role, random));
            }
            scope.spawn(|| load.repeat(leases::PAUSE, || holder.turn()));
        }
        for (watcher, revision) in watchers.iter_mut().zip(&load.watched_revisions) {
            scope.spawn(|| load.repeat(Duration::ZERO, || revision.store(watcher.look(), Relaxed)));
        }
        for poller in &mut pollers {
            scope.spawn(|| load.repeat(Duration::ZERO, || poller.look()));
        }
        scope
            .spawn(|| load.repeat(COMPACT_EVERY, || load.compact(random.random_range(0..MEMBERS))));
        harm(load);
    });

    let index = eventually("the last v2 write", TIMEOUT, || {
        load.call(0, v3::TIMEOUT, Action::V2Set(load.new_value()))
    });
    let revision = load.read_all_keys();
    let compacted = load.record_hashes(revision).max(0);
    // The first watchers saw each write live. These new ones show that every member still has it.
    watchers.extend((0..MEMBERS).map(|member| Watcher::new(load, member, None)));
    // If a watcher stays behind, the verdict says what it lacks.
    until(TIMEOUT, || watchers.iter_mut().all(|it| it.look() >= revision).then_some(()));
    for poller in &mut pollers {
        until(TIMEOUT, || (poller.look() >= index.revision).then_some(()));
    }
    let begins: Vec<i64> = watchers[WATCHED.len()..].iter().map(|it| it.compacted).collect();
    let seen = watchers.into_iter().filter_map(Watcher::into_seen);
    let seen: Vec<_> = seen.chain(pollers.map(Poller::into_seen)).collect();
    checker::assert_consistent(&load.recorder.records(), &seen);
    assert_eq!(begins, [compacted; MEMBERS], "late watchers are told of the last compaction");
    eventually("all leases to expire", TIMEOUT, || {
        sleep(leases::PAUSE);
        holders.retain_mut(|holder| !holder.have_all_ended());
        holders.is_empty().then_some(())
    });
    load.stats.lock().clone()
}

impl Load {
    fn new(servers: [SocketAddr; MEMBERS]) -> Self {
        Self {
            servers,
            recorder: Recorder::default(),
            stop: AtomicBool::default(),
            stats: Mutex::default(),
            last_value: AtomicUsize::default(),
            acknowledged: Default::default(),
            watched_revisions: Default::default(),
            longest_wait_ms: AtomicU64::default(),
        }
    }

    /// Returns how many writes each member has acknowledged.
    pub(crate) fn acknowledged(&self) -> [usize; MEMBERS] {
        self.acknowledged.each_ref().map(|count| count.load(Relaxed))
    }

    /// Returns the longest time that a v3 client has waited for a response or an error.
    pub(crate) fn longest_wait(&self) -> Duration {
        Duration::from_millis(self.longest_wait_ms.load(Relaxed))
    }

    /// Returns whether a member acknowledges a new write soon.
    pub(crate) fn can_write(&self, member: usize) -> bool {
        self.call(member, CALL_TIMEOUT, Action::Put(self.new_value())).is_some()
    }

    /// Makes a request for key 0, on a new connection.
    pub(super) fn call(&self, member: usize, timeout: Duration, action: Action) -> Option<Reply> {
        let connection = Connection::new(self.servers[member], timeout);
        self.recorder.call(&connection, &Call { key: 0, action })
    }

    pub(super) fn count(&self, name: &str, count: usize) {
        *self.stats.lock().entry(name.to_owned()).or_default() += count;
    }

    fn repeat<T>(&self, pause: Duration, mut step: impl FnMut() -> T) {
        while !self.stop.load(Relaxed) {
            step();
            sleep(pause);
        }
    }

    fn work(&self, member: usize, timeout: Duration, role: Role, mut random: StdRng) {
        let connection = Connection::new(self.servers[member], timeout);
        let (mut key, mut expected) = (0, String::new());
        while !self.stop.load(Relaxed) {
            sleep(Duration::from_millis(random.random_range(PAUSE_MS)));
            let action = self.draw(role, &expected, &mut random);
            // A swap has a chance only with a value that the client has just seen.
            if !matches!(action, Action::Swap { .. }) {
                key = random.random_range(0..KEYS);
            }
            let (call, sent) = (Call { key, action }, Instant::now());
            let reply = self.recorder.call(&connection, &call);
            if role != Role::V2 {
                let waited = sent.elapsed().as_millis().try_into().unwrap_or(u64::MAX);
                self.longest_wait_ms.fetch_max(waited, Relaxed);
            }
            self.count("requests", 1);
            let Some(reply) = reply else { continue };
            self.count("writes acknowledged", reply.has_written.into());
            self.acknowledged[member].fetch_add(reply.has_written.into(), Relaxed);
            let found = reply.found.as_ref().map(|found| found.value.as_str());
            expected = found.or(call.action.value()).unwrap_or_default().to_owned();
        }
    }

    fn draw(&self, role: Role, expected: &str, random: &mut StdRng) -> Action {
        let value = self.new_value();
        match (role, random.random_range(0..10)) {
            (Role::V3, 0..5) => Action::Put(value),
            (Role::V3, 5..8) => Action::Swap { expected: expected.to_owned(), value },
            (Role::V3, 8) => Action::Delete,
            (Role::Reader, 0..2) => Action::SerializableRead,
            (Role::V3 | Role::Reader, _) => Action::Read,
            (Role::V2, 0..6) => Action::V2Set(value),
            (Role::V2, _) => Action::V2Read,
        }
    }

    fn new_value(&self) -> String {
        format!("v{}", self.last_value.fetch_add(1, Relaxed))
    }

    /// Asks for a compaction that no client may notice.
    fn compact(&self, member: usize) {
        let slowest = self.watched_revisions.iter().map(|revision| revision.load(Relaxed)).min();
        let revision = slowest.unwrap_or(0) - KEPT_REVISIONS;
        if revision > 1 {
            let request = CompactionRequest { revision, physical: false };
            let grpc = Connection::new(self.servers[member], CALL_TIMEOUT).grpc;
            let reply = grpc.unary::<CompactionResponse>("/etcdserverpb.KV/Compact", &request);
            self.count("compactions", reply.is_ok().into());
        }
    }

    /// Reads every key of both APIs at every member. Returns the revision in the last response.
    fn read_all_keys(&self) -> i64 {
        let mut revision = 0;
        for connection in self.servers.map(|server| Connection::new(server, v3::TIMEOUT)) {
            for action in [Action::V2Read, Action::Read] {
                for call in (0..KEYS).map(|key| Call { key, action: action.clone() }) {
                    let read = || self.recorder.call(&connection, &call);
                    revision = eventually("a read", TIMEOUT, read).revision;
                }
            }
        }
        revision
    }

    /// Records the hash of each member at `revision`. Returns the revision of the last compaction.
    fn record_hashes(&self, revision: i64) -> i64 {
        let (clients, request) = (self.servers.map(e2e::Client::new), HashKvRequest { revision });
        let ask = |it: &e2e::Client| it.unary("/etcdserverpb.Maintenance/HashKV", &request).ok();
        // A compaction that got no response may still be on its way.
        let replies = eventually("hashes after the same compaction", TIMEOUT, || {
            let replies: Vec<HashKvResponse> = clients.iter().map(ask).collect::<Option<_>>()?;
            let compacted = replies[0].compact_revision;
            replies.iter().all(|reply| reply.compact_revision == compacted).then_some(replies)
        });
        for reply in &replies {
            let member = reply.header.as_ref().expect("a header").member_id;
            self.recorder.add(Record::Hashed { member, revision, hash: reply.hash });
        }
        replies[0].compact_revision
    }
}
