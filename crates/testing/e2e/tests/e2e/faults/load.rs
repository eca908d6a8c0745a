//! The clients that work during the faults. Each stays with one member, whatever happens to it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize};
use std::thread::Scope;
use std::time::Duration;

use e2e::wait::until;
use proto::etcdserverpb::{CompactionRequest, CompactionResponse};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use sim::recorded::{Action, Call};

use super::MEMBERS;
use super::recorder::Recorder;
use super::requests::Connection;
use super::watcher::Watcher;

/// Number of keys of each API. It is small, so that requests meet.
pub(super) const KEYS: u8 = 8;
/// The clients of each member.
pub(super) const CLIENTS: [Role; 5] = [Role::V3, Role::V3, Role::V3, Role::V2, Role::Reader];
/// How long a client waits for its member before it checks whether the round is over.
const STOP_CHECK: Duration = Duration::from_millis(100);
/// A compaction keeps this many revisions before the slowest watcher.
const KEPT_REVISIONS: i64 = 500;

/// What a client requests.
#[derive(Clone, Copy)]
pub(super) enum Role {
    V3,
    V2,
    /// Never waits for a write, and so keeps asking a leader that has lost its followers.
    Reader,
}

/// What the clients of a round share.
#[derive(Default)]
pub(super) struct Load {
    pub(super) recorder: Recorder,
    pub(super) stop: AtomicBool,
    last_value: AtomicUsize,
    acknowledged: [AtomicUsize; MEMBERS],
    watched_revisions: [AtomicI64; MEMBERS],
}

impl Load {
    /// Runs the clients, and one watcher for each member, until `stop` is set.
    pub(super) fn start<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        watchers: &'scope mut [Watcher<'_>],
        random: &mut StdRng,
    ) {
        for (member, watcher) in watchers.iter_mut().enumerate() {
            for role in CLIENTS {
                let random = StdRng::from_rng(random);
                scope.spawn(move || self.work(member, role, random));
            }
            scope.spawn(move || {
                while !self.stop.load(Relaxed) {
                    let watched = &self.watched_revisions[member];
                    let seen = watched.load(Relaxed);
                    let newer = until(STOP_CHECK, || Some(watcher.poll()).filter(|it| *it > seen));
                    watched.store(newer.unwrap_or(seen), Relaxed);
                }
            });
        }
    }

    /// Returns how many writes each member has acknowledged.
    pub(super) fn acknowledged(&self) -> [usize; MEMBERS] {
        self.acknowledged.each_ref().map(|count| count.load(Relaxed))
    }

    /// Asks for a compaction that no client may notice. Returns whether it was acknowledged.
    pub(super) fn compact(&self, member: usize) -> bool {
        let slowest = self.watched_revisions.iter().map(|revision| revision.load(Relaxed)).min();
        let revision = slowest.unwrap_or(0) - KEPT_REVISIONS;
        let request = CompactionRequest { revision, physical: false };
        let grpc = Connection::new(member).grpc;
        revision > 0
            && grpc.unary::<CompactionResponse>("/etcdserverpb.KV/Compact", &request).is_ok()
    }

    fn work(&self, member: usize, role: Role, mut random: StdRng) {
        let connection = Connection::new(member);
        let (mut key, mut expected) = (0, String::new());
        let mut request = || {
            let action = self.draw(role, &expected, &mut random);
            // A swap has a chance only with a value that the client has just seen.
            if !matches!(action, Action::Swap { .. }) {
                key = random.random_range(0..KEYS);
            }
            let call = Call { key, action };
            let reply = self.recorder.call(&connection, &call)?;
            self.acknowledged[member].fetch_add(reply.has_written.into(), Relaxed);
            let found = reply.found.as_ref().map(|found| found.value.as_str());
            expected = found.or(call.action.value()).unwrap_or_default().to_owned();
            Some(())
        };
        while !self.stop.load(Relaxed) {
            until(STOP_CHECK, &mut request);
        }
    }

    fn draw(&self, role: Role, expected: &str, random: &mut StdRng) -> Action {
        let value = format!("v{}", self.last_value.fetch_add(1, Relaxed));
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
}
