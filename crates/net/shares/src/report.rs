//! Counts and logs throttled clients.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{Client, Resource};

/// Once a [`Counts`] map has this many entries, further clients are counted as `(others)`.
const ROWS_MAX: usize = 200;
/// Each combination of resource and outcome is logged at most once in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// How long a case of throttling counts as recent.
const RECENT_TIME: Duration = Duration::from_secs(15);
/// Number of recent cases of throttling that are kept for each resource.
const RECENT_MAX: usize = 1_000;

/// What happened to a client that asked for a scarce resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// A request waited for more than 100 ms.
    Delayed,
    /// A request failed with `too many requests`.
    Rejected,
    /// The server ended a stalled stream or connection, to free its memory for waiting requests.
    Disconnected,
}

impl Outcome {
    /// The name in logs and metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Delayed => "delayed",
            Self::Rejected => "rejected",
            Self::Disconnected => "disconnected",
        }
    }
}

/// Who was throttled, and how.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HeldBack {
    /// The client's network address; empty for a Unix socket.
    pub address: String,
    /// The latest v3 user or the certificate name of the connection; empty if there is none.
    pub user: String,
    /// What was scarce.
    pub resource: Resource,
    /// What happened.
    pub outcome: Outcome,
}

/// How often each client was throttled, by resource and outcome.
pub type Counts = BTreeMap<HeldBack, u64>;

/// Counts throttled clients until it is dropped.
pub struct Recording(Arc<Mutex<Counts>>);

impl Recording {
    /// Returns the counts so far.
    #[must_use]
    pub fn finish(self) -> Counts {
        std::mem::take(&mut self.0.lock())
    }
}

#[derive(Default)]
pub(crate) struct Reports {
    pub(crate) totals: Counts,
    recordings: Vec<Weak<Mutex<Counts>>>,
    latest: BTreeMap<Resource, VecDeque<(Instant, HeldBack)>>,
    logged: BTreeMap<(Resource, Outcome), Instant>,
}

impl Reports {
    pub(crate) fn recent(&self) -> Counts {
        let mut counts = Counts::new();
        let recent = self.latest.values().flatten().filter(|(at, _)| at.elapsed() <= RECENT_TIME);
        recent.for_each(|(_, case)| count(&mut counts, case.clone()));
        counts
    }

    pub(crate) fn record(&mut self) -> Recording {
        let counts = Arc::default();
        self.recordings.retain(|recording| recording.strong_count() > 0);
        self.recordings.push(Arc::downgrade(&counts));
        Recording(counts)
    }

    pub(crate) fn add(&mut self, client: &Client, resource: Resource, outcome: Outcome) {
        let address =
            client.0.address.map(|peer| SocketAddr::new(peer.ip().to_canonical(), peer.port()));
        let case = HeldBack {
            address: address.map(|address| address.to_string()).unwrap_or_default(),
            user: client.0.user.lock().clone(),
            resource,
            outcome,
        };

        let is_log_due =
            self.logged.get(&(resource, outcome)).is_none_or(|at| at.elapsed() >= LOG_INTERVAL);
        if is_log_due {
            self.logged.insert((resource, outcome), Instant::now());
            tracing::warn!(
                remote = case.address,
                user = case.user,
                resource = resource.name(),
                outcome = outcome.name(),
                "throttled a client because a resource is running low; `etcdctl top` shows the \
                 busiest clients"
            );
        }

        let latest = self.latest.entry(resource).or_default();
        if latest.len() == RECENT_MAX {
            latest.pop_front();
        }
        latest.push_back((Instant::now(), case.clone()));

        for counts in self.recordings.iter().filter_map(Weak::upgrade) {
            count(&mut counts.lock(), case.clone());
        }

        // The totals are kept for the life of the process, so they omit the port, which changes
        // with each connection.
        let address = address.map(|address| address.ip().to_string()).unwrap_or_default();
        count(&mut self.totals, HeldBack { address, ..case });
    }
}

fn count(counts: &mut Counts, mut case: HeldBack) {
    if counts.len() >= ROWS_MAX && !counts.contains_key(&case) {
        case = HeldBack { address: "(others)".to_owned(), user: String::new(), ..case };
    }
    *counts.entry(case).or_default() += 1;
}
