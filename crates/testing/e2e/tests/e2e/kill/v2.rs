//! Clients of the v2 API that write and use long-polls.
//!
//! Owns:       the keys below `/w` and `/q`, and the threads of the clients.
//! Uses:       `e2e::http`, with a new connection for each request.
//! Invariants: a poller (a client that watches with long-polls) continues from the index after its
//!             last event. If the history no longer has that index, the poller reads the directory
//!             and continues from the index in that response, as python-etcd and users of etcdctl
//!             do. This is the only case in which a poller may miss events.
//! Source:     api-v2.md 3.1, 3.3.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use e2e::http;
use serde_json::Value;

/// Number of writers, and the pause of a writer between two writes.
const WRITERS: usize = 4;
const WRITE_PAUSE: Duration = Duration::from_millis(80);
/// The watched paths, and for each whether changes below it are watched too. The pollers start on
/// different members.
const WATCHED: [(&str, bool); 6] =
    [("/w", true), ("/w", true), ("/w", true), ("/q", true), ("/w/0", true), ("/w/hot", false)];
/// A long-poll that returns no event is repeated after this time.
const POLL_PATIENCE: Duration = Duration::from_secs(3);
/// Pause before a client tries the next member.
const RECONNECT: Duration = Duration::from_millis(20);
/// Maximum time until the last write of the test succeeds, and then until its event arrives.
const END_PATIENCE: Duration = Duration::from_secs(30);
/// The value that marks the last write of the test.
const END: &str = "the-end";

/// The running clients of the v2 API: writers and pollers.
pub(super) struct V2 {
    servers: Vec<SocketAddr>,
    stop: Arc<AtomicBool>,
    writers: Vec<JoinHandle<Written>>,
    pollers: Vec<JoinHandle<Polled>>,
}

/// For each acknowledged value: the index of the write, and its key.
type Written = BTreeMap<String, (u64, String)>;

/// A change of a key, as a poller received it.
#[derive(Debug)]
struct Change {
    index: u64,
    key: String,
    value: String,
}

/// The events that one poller received.
struct Polled {
    watched: (&'static str, bool),
    from: u64,
    changes: Vec<Change>,
    /// Gaps in the events. For each gap: the index that was no longer in the history, and the index
    /// from which the poller continued.
    gaps: Vec<(u64, u64)>,
}

impl V2 {
    pub(super) fn start(servers: &[SocketAddr]) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let poller = |(number, watched)| {
            let servers = servers.to_vec();
            std::thread::spawn(move || Polled::follow(watched, number, &servers))
        };
        let pollers = WATCHED.into_iter().enumerate().map(poller).collect();
        let writer = |number| {
            let (servers, stop) = (servers.to_vec(), Arc::clone(&stop));
            std::thread::spawn(move || write(number, &servers, &stop))
        };
        let writers = (0..WRITERS).map(writer).collect();
        Self { servers: servers.to_vec(), stop, writers, pollers }
    }

    /// Stops all clients. Compares the events that the pollers received with the acknowledged
    /// writes.
    ///
    /// # Panics
    /// If an event is missing or duplicate.
    pub(super) fn stop(self) {
        self.stop.store(true, Ordering::Relaxed);
        let mut written = Written::new();
        for writer in self.writers {
            written.extend(writer.join().expect("a writer does not fail"));
        }
        let last = ["PUT /w/0/end", "PUT /w/hot", "PUT /q/end"];
        for (method, path) in last.iter().filter_map(|line| line.split_once(' ')) {
            let write = || set(self.servers[0], method, path, END);
            e2e::eventually("the last write", END_PATIENCE, write);
        }
        println!("v2: {} writes acknowledged", written.len());
        for poller in self.pollers {
            let polled = poller.join().expect("a poller does not fail");
            polled.check(&written);
        }
    }
}

/// Writes unique values through all members in turn, until `stop` is set.
fn write(number: usize, servers: &[SocketAddr], stop: &AtomicBool) -> Written {
    let mut written = Written::new();
    for sequence in 0_usize.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let (server, value) =
            (servers[(number + sequence) % servers.len()], format!("{number}-{sequence}"));
        let told = match sequence % 3 {
            0 => set(server, "PUT", &format!("/w/{number}/{sequence}"), &value),
            1 => set(server, "PUT", "/w/hot", &value),
            _ => set(server, "POST", "/q", &value),
        };
        if let Some(told) = told {
            written.insert(value, told);
        }
        std::thread::sleep(WRITE_PAUSE);
    }
    written
}

/// Writes a key. Returns the index of the write and the key if the write was acknowledged.
fn set(server: SocketAddr, method: &str, path: &str, value: &str) -> Option<(u64, String)> {
    let form = format!("value={value}");
    let reply = http::form(server, method, &format!("/v2/keys{path}"), &form).ok()?;
    if !matches!(reply.status, 200 | 201) {
        assert_eq!(reply.status, 500, "{reply:?}");
        return None;
    }
    let change = change(&reply.body)?;
    assert_eq!(change.value, value);
    Some((change.index, change.key))
}

fn change(body: &str) -> Option<Change> {
    let event: Value = serde_json::from_str(body).ok()?;
    let node = event.get("node")?;
    let text = |name: &str| node.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
    let index = node.get("modifiedIndex")?.as_u64()?;
    Some(Change { index, key: text("key"), value: text("value") })
}

impl Polled {
    /// Polls for changes until the event of the last write of the test has arrived.
    fn follow(watched: (&'static str, bool), mut member: usize, servers: &[SocketAddr]) -> Self {
        let mut polled = Self { watched, from: 0, changes: Vec::new(), gaps: Vec::new() };
        let mut next = 0;
        let mut news = Instant::now();
        loop {
            let server = servers[member % servers.len()];
            if next == 0 {
                next = index_of(server).map_or(0, |index| index + 1);
                polled.from = next;
            } else if let Some(reply) = poll(server, watched, next) {
                news = Instant::now();
                if polled.take(&reply, server, &mut next) {
                    return polled;
                }
                continue;
            }
            let (path, count) = (watched.0, polled.changes.len());
            assert!(news.elapsed() < 2 * END_PATIENCE, "{path} is silent after {count} events");
            std::thread::sleep(RECONNECT);
            member += 1;
        }
    }

    /// Processes a complete response to a long-poll. Returns whether it contains the last event of
    /// the test.
    fn take(&mut self, reply: &http::Response, server: SocketAddr, next: &mut u64) -> bool {
        if reply.status == 400 {
            assert!(reply.body.contains("\"errorCode\":401"), "{reply:?}");
            // The history no longer has the requested index, so the poller continues from the
            // current index.
            if let Some(index) = index_of(server).filter(|index| *index >= *next) {
                self.gaps.push((*next, index + 1));
                *next = index + 1;
            }
            return false;
        }
        assert_eq!(reply.status, 200, "{reply:?}");
        // An empty response body means that there was no event.
        let Some(change) = change(&reply.body) else { return false };
        assert!(change.index >= *next, "{change:?} when {next} was asked for");
        *next = change.index + 1;
        let is_end = change.value == END;
        self.changes.push(change);
        is_end
    }

    fn check(&self, written: &Written) {
        let (path, recursive) = self.watched;
        let mut values = BTreeSet::new();
        for change in &self.changes {
            assert!(values.insert(change.value.as_str()), "{path}: twice {change:?}");
        }
        let seen: BTreeMap<u64, &Change> =
            self.changes.iter().map(|change| (change.index, change)).collect();
        let is_mine = |key: &str| key == path || recursive && key.starts_with(&format!("{path}/"));
        let is_gap = |index: u64| self.gaps.iter().any(|(from, to)| (*from..*to).contains(&index));
        for (value, (index, key)) in written {
            if is_mine(key) && *index >= self.from && !is_gap(*index) {
                let change = seen.get(index);
                let is_right = change.is_some_and(|it| it.value == *value && it.key == *key);
                assert!(is_right, "{path}: {key}={value} at {index}, but {change:?}");
            }
        }
        let (count, gaps) = (self.changes.len(), &self.gaps);
        println!("v2 poller of {path}: {count} events, gaps {gaps:?}");
        assert!(count > 1, "too few events");
    }
}

/// Returns the response to one long-poll, or `None` if the response is missing or incomplete.
fn poll(server: SocketAddr, watched: (&str, bool), next: u64) -> Option<http::Response> {
    let (path, recursive) = watched;
    let target = format!("/v2/keys{path}?wait=true&recursive={recursive}&waitIndex={next}");
    let reply = http::get_within(server, &target, POLL_PATIENCE).ok()?;
    (reply.status != 500).then_some(reply)
}

fn index_of(server: SocketAddr) -> Option<u64> {
    let reply = http::get_within(server, "/v2/keys/", POLL_PATIENCE).ok()?;
    reply.header("X-Etcd-Index")?.parse().ok().filter(|_| reply.status == 200)
}
