//! A client that watches one key after another as the user whose permissions change.
//!
//! Owns:       the watcher from the client's point of view.
//! Uses:       `world` to reach members.
//! Never:      resumes a watcher; `watch_clients` do that.

use member::WatchItem;
use rand::RngExt;
use types::EtcdError;

use crate::Violation;
use crate::clients::KEYS;
use crate::oracle::{Interest, WatchedEvent};
use crate::process::{Pending, poll_once};
use crate::schedule::{Event, ProcessRun};
use crate::service::UserWatch;
use crate::world::World;

/// Maximum delay between two actions of the client, in microseconds.
const PAUSE_US: u64 = 40_000;

/// The user's watcher.
pub(crate) struct UserWatcher {
    pub(crate) process: ProcessRun,
    key: u8,
    /// The next revision that the client expects; 0 until it knows where the watch started.
    next: i64,
    stream: Stream,
}

enum Stream {
    Opening(Pending<Result<UserWatch, EtcdError>>),
    Open(UserWatch),
}

impl World {
    /// Executes one action of the client. The client stops when the faults end.
    pub(crate) fn user_watcher_turn(&mut self) -> Result<(), Violation> {
        let watcher = self.user_watcher.take();
        if !self.faults_last {
            return Ok(());
        }
        let pause_us = self.rng.random_range(1..PAUSE_US);
        self.pause(pause_us, Event::UserWatcher);
        let Some(mut watcher) = watcher.or_else(|| self.new_user_watcher()) else { return Ok(()) };
        let process = watcher.process;
        if self.user_watcher_acts(&mut watcher)? && !self.rng.random_bool(0.02) {
            self.user_watcher = Some(watcher);
        } else {
            drop(watcher);
        }
        self.pass_on_output(process)
    }

    fn new_user_watcher(&mut self) -> Option<UserWatcher> {
        let id = self.random_member()?;
        let (process, key) = (self.members[&id].process(), self.rng.random_range(0..KEYS));
        let past = (self.oracles.model().revision() - self.rng.random_range(0..20)).max(1);
        let next = if self.rng.random_bool(0.5) { past } else { 0 };
        let opening = UserWatch::open(self.running(process)?.service.clone(), key, next);
        Some(UserWatcher { process, key, next, stream: Stream::Opening(Box::pin(opening)) })
    }

    /// Returns whether the watcher goes on.
    fn user_watcher_acts(&mut self, watcher: &mut UserWatcher) -> Result<bool, Violation> {
        if self.running(watcher.process).is_none() {
            return Ok(false);
        }
        let items = match &mut watcher.stream {
            Stream::Opening(opening) => {
                match poll_once(opening) {
                    Some(Ok(open)) => watcher.stream = Stream::Open(open),
                    Some(Err(_)) => return Ok(false),
                    None => {}
                }
                return Ok(true);
            }
            Stream::Open(open) => poll_once(open.next()).unwrap_or_default(),
        };
        let mut goes_on = true;
        for item in items {
            let (now_us, id) = (self.schedule.now_us(), watcher.process.id);
            self.trace.line(now_us, || format!("{id}: stream tells the user {item:?}"));
            goes_on &= self.user_watcher_item(watcher, &item)?;
        }
        Ok(goes_on)
    }

    fn user_watcher_item(
        &mut self,
        UserWatcher { key, next, .. }: &mut UserWatcher,
        item: &WatchItem,
    ) -> Result<bool, Violation> {
        match item {
            WatchItem::Created { revision, .. } if *next == 0 => *next = revision.0 + 1,
            WatchItem::Created { .. } | WatchItem::Progress { .. } => {}
            WatchItem::Events { events, .. } => {
                let read =
                    |event| WatchedEvent::of(event, &mvcc::NoHistory).expect("nothing is read");
                let events: Vec<_> = events.iter().map(read).collect();
                let keys = *key..*key + 1;
                let interest = Interest { keys, no_put: false, no_delete: false, prev_kv: false };
                *next = self.oracles.watched(&interest, *next, &events)?;
                self.oracles.watched_by_user(*key, *next - 1)?;
                self.stats.add("watch events of a user", events.len() as u64);
            }
            WatchItem::Refused { revision, .. } | WatchItem::Canceled { revision, .. } => {
                self.oracles.watch_denied(*key, revision.0)?;
                let is_refused = matches!(item, WatchItem::Refused { .. });
                self.stats.add(if is_refused { "watchers denied" } else { "watchers revoked" }, 1);
                return Ok(false);
            }
            WatchItem::Compacted { .. } | WatchItem::TooLarge { .. } => return Ok(false),
        }
        Ok(true)
    }
}
