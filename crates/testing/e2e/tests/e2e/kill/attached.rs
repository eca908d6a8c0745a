//! Runs all clients that use the cluster while members are killed, except for the normal writers.
//!
//! Owns:       watchers, lease holders, v2 clients, the writers of frequently changed keys, and the
//!             compactor.
//! Uses:       `watchers`, `leases`, `v2`.
//! Invariants: these clients are stopped after the normal writers, because the watchers must
//!             receive all writes.
//! Source:     api-v3.md 3 and 4.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;

use super::client::Client;
use super::leases::{self, Holders};
use super::v2::V2;
use super::watchers::{Behaviour, Range, Watchers};

/// Number of keys that one client each writes again and again, and the pause between two writes to
/// the same key.
const HOT_KEYS: usize = 3;
const HOT_PAUSE: Duration = Duration::from_millis(60);
/// Interval between two compactions, and number of revisions kept.
const COMPACT_EVERY: Duration = Duration::from_secs(1);
const KEPT_REVISIONS: i64 = 500;

/// The running watchers, lease holders and other clients.
pub(super) struct Attached {
    stop: Arc<AtomicBool>,
    watchers: Watchers,
    holders: Holders,
    v2: V2,
    hot: JoinSet<BTreeSet<(String, i64)>>,
    compactor: JoinSet<usize>,
}

impl Attached {
    /// Starts all clients on the current runtime. `prefix` is that of the keys that the normal
    /// writers write.
    pub(super) fn start(prefix: &str, endpoints: &[String], servers: &[SocketAddr]) -> Self {
        // Each kind of client has its own connections, as if each kind were a separate program.
        let connect = || -> Vec<Client> { endpoints.iter().map(|at| Client::new(at)).collect() };
        let mut watchers = Watchers::new(&connect());
        for behaviour in [Behaviour::Plain, Behaviour::PrevKv, Behaviour::Progress] {
            watchers.add(Range::all(), behaviour);
            watchers.add(Range::below(leases::PREFIX), Behaviour::Plain);
        }
        watchers.add(Range::below(prefix), Behaviour::Cancels);
        watchers.add(Range::below(prefix), Behaviour::Away);
        let habits = [Behaviour::Plain, Behaviour::PrevKv, Behaviour::Progress, Behaviour::Cancels];
        for (number, behaviour) in habits.into_iter().enumerate() {
            watchers.add(Range::below(&format!("{prefix}/{number:02}")), behaviour);
            watchers.add(Range::key(&hot_key(number % HOT_KEYS)), behaviour);
        }
        let stop = Arc::new(AtomicBool::new(false));
        let (mut hot, mut compactor) = (JoinSet::new(), JoinSet::new());
        let clients = connect();
        for number in 0..HOT_KEYS {
            hot.spawn(write_hot(number, clients.clone(), Arc::clone(&stop)));
        }
        compactor.spawn(compact(clients.clone(), Arc::clone(&stop)));
        let (holders, v2) = (Holders::start(&connect()), V2::start(servers));
        Self { stop, watchers, holders, v2, hot, compactor }
    }

    /// Stops all clients. Compares the events that they received with all acknowledged writes: with
    /// `acknowledged`, which the normal writers made, and with their own.
    ///
    /// # Panics
    /// If an event is missing, duplicate, out of order, too early or too late.
    pub(super) async fn stop(mut self, mut acknowledged: BTreeSet<(String, i64)>) {
        self.stop.store(true, Ordering::Relaxed);
        let held = self.holders.stop().await;
        tokio::time::sleep_until(held.all_gone_by().into()).await;
        while let Some(hot) = self.hot.join_next().await {
            acknowledged.extend(hot.expect("a writer does not fail"));
        }
        let compactions = self.compactor.join_next().await.expect("one").expect("no failure");
        assert!(compactions > 0, "nothing was ever compacted");
        let seen = self.watchers.stop().await;
        for seen in &seen {
            println!("{seen}");
            seen.check(&acknowledged);
            seen.check_behaviour();
        }
        held.check(&seen);
        let v2 = self.v2;
        let stopped = tokio::task::spawn_blocking(|| v2.stop()).await;
        stopped.expect("v2 clients were told everything");
    }
}

fn hot_key(number: usize) -> String {
    format!("hot/{number}")
}

/// Writes one key again and again, through all members in turn. Returns the acknowledged writes.
async fn write_hot(
    number: usize,
    clients: Vec<Client>,
    stop: Arc<AtomicBool>,
) -> BTreeSet<(String, i64)> {
    let (mut written, key) = (BTreeSet::new(), hot_key(number));
    for sequence in 0_usize.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let client = &clients[(number + sequence) % clients.len()];
        if let Ok(revision) = client.put_value(&key, sequence.to_string().into()).await {
            written.insert((key.clone(), revision));
        }
        tokio::time::sleep(HOT_PAUSE).await;
    }
    written
}

/// Compacts old revisions through all members in turn. Returns the number of acknowledged
/// compactions.
async fn compact(clients: Vec<Client>, stop: Arc<AtomicBool>) -> usize {
    let mut compactions = 0;
    for sequence in 0_usize.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        tokio::time::sleep(COMPACT_EVERY).await;
        let client = &clients[sequence % clients.len()];
        let Ok(revision) = client.linearize().await else { continue };
        if revision > KEPT_REVISIONS && client.compact(revision - KEPT_REVISIONS).await.is_ok() {
            compactions += 1;
        }
    }
    compactions
}
