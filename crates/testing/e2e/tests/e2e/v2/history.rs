//! Tests v2 clients that continue watching from their last index. If the server keeps more events
//! than etcd, these clients must miss none.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::v2::{index_of, try_put};
use e2e::{Addresses, Cluster, Etcd, HttpConnection, Program, TIMEOUT, TempDir, eventually};

use super::bulk_writes::write_many;
use super::poll::{Poll, modified_index};

/// A client that makes no progress for this time fails the test.
const CLIENT_TIME: Duration = Duration::from_secs(300);
/// Number of writes that clients make while members restart.
const EVENTS: u64 = 20_000;
const WRITERS: usize = 32;
/// Number of events in the test of a long history, unless `ETCH_V2_HISTORY_EVENTS` is set.
const LONG_HISTORY: u64 = 60_000;
/// Total size in bytes of all written values, whatever their number. An event contains the written
/// value and the previous one.
const VALUES_BYTES: u64 = 120_000_000;
/// Maximum memory growth of the server in MiB. In trials, recent log entries and rows that wait to
/// be committed to the database needed up to 130 MiB. The events would need 230 MiB if all of them
/// were in memory.
const GROWTH_MIB: u64 = 180;

/// Writes the numbers to one key, one after the other. After a failed write, uses another member.
fn write_on(servers: &[SocketAddr], numbers: Range<u64>, first: usize) {
    let mut member = first;
    let mut connection = HttpConnection::open(servers[member % servers.len()]).ok();
    for number in numbers {
        let began = Instant::now();
        let target = format!("n?value={number}");
        let is_done = |connection: &mut HttpConnection| {
            connection.request(format!("PUT /v2/keys/{target}")).is_ok_and(|r| r.status < 300)
        };
        while !connection.as_mut().is_some_and(is_done) {
            assert!(began.elapsed() < CLIENT_TIME, "no write of {number}");
            member += 1;
            connection = HttpConnection::open(servers[member % servers.len()]).ok();
        }
    }
}

/// Returns the index of an event, and the index of the previous change of the same key.
fn link(event: &str) -> (u64, u64) {
    let previous = event.split_once("\"prevNode\":").map_or(0, |(_, node)| modified_index(node));
    (modified_index(event), previous)
}

/// A client that follows the changes of key `n` with one long-poll after the other.
struct Follower<'a> {
    servers: &'a [SocketAddr],
    member: usize,
    connection: Option<HttpConnection>,
    received: Vec<u64>,
    /// When this client received its last event.
    last_event: Instant,
}

impl<'a> Follower<'a> {
    fn new(servers: &'a [SocketAddr], member: usize) -> Self {
        Self { servers, member, connection: None, received: Vec::new(), last_event: Instant::now() }
    }

    /// Processes an event, which must be the next change of the key that this client follows.
    #[track_caller]
    fn take(&mut self, event: &str) {
        let (index, previous) = link(event);
        assert_eq!(previous, self.received.last().copied().unwrap_or(0), "missed before {event}");
        self.received.push(index);
        self.last_event = Instant::now();
    }

    fn next_index(&self) -> u64 {
        self.received.last().map_or(1, |last| last + 1)
    }

    /// Waits for the next event with a long-poll. If the member fails, uses another member.
    fn poll(&mut self) -> String {
        loop {
            assert!(
                self.last_event.elapsed() < CLIENT_TIME,
                "nothing behind {:?}",
                self.received.last()
            );
            let target = format!("n?wait=true&waitIndex={}", self.next_index());
            let reply = self
                .connection
                .as_mut()
                .and_then(|connection| connection.request(format!("GET /v2/keys/{target}")).ok());
            let Some(reply) = reply.filter(|reply| !reply.body.is_empty()) else {
                self.member += 1;
                self.connection = HttpConnection::open(self.server()).ok();
                continue;
            };
            assert_eq!(reply.status, 200, "{}", reply.body);
            return reply.body;
        }
    }

    fn server(&self) -> SocketAddr {
        self.servers[self.member % self.servers.len()]
    }

    /// Follows the key with watch streams. A stream first returns the events that happened before
    /// it was opened; the server reads them from its history. Returns the number of events that
    /// arrived on streams.
    fn stream(&mut self, is_over: impl Fn(&[u64]) -> bool) -> usize {
        let mut streamed = 0;
        while !is_over(&self.received) {
            let Ok(mut stream) = Poll::open(self.server(), "/n?wait=true&stream=true") else {
                self.member += 1;
                continue;
            };
            let begun_at = stream
                .head
                .header("X-Etcd-Index")
                .and_then(|it| it.parse().ok())
                .expect("an index");
            let mut event = self.poll();
            while modified_index(&event) <= begun_at {
                self.take(&event);
                event = self.poll();
            }
            let mut is_live = false;
            while !is_over(&self.received)
                && let Ok(Some(event)) = stream.next()
            {
                // A stream starts at its member's index, so it may repeat events seen through
                // another member.
                if self.received.binary_search(&modified_index(&event)).is_err() || is_live {
                    self.take(&event);
                    (streamed, is_live) = (streamed + 1, true);
                }
            }
        }
        streamed
    }
}

#[test]
fn watchers_miss_nothing_during_restarts() {
    let mut cluster = Cluster::start_with("v2-nothing-missed", &[Program::Ours; 3], |_, spec| {
        spec.set("heartbeat-interval", "50").set("election-timeout", "500")
    });
    cluster.wait_leader(TIMEOUT);
    let servers: Vec<SocketAddr> = cluster.members().iter().map(Etcd::client).collect();
    let (last, is_written) = (std::sync::atomic::AtomicU64::new(u64::MAX), AtomicBool::new(false));
    let is_over = |received: &[u64]| received.last() >= Some(&last.load(Ordering::SeqCst));
    std::thread::scope(|scope| {
        let polling = scope.spawn(|| {
            let mut follower = Follower::new(&servers, 0);
            while !is_over(&follower.received) {
                let event = follower.poll();
                follower.take(&event);
            }
            follower.received
        });
        let streaming = scope.spawn(|| {
            let mut follower = Follower::new(&servers, 1);
            let streamed = follower.stream(is_over);
            (follower.received, streamed)
        });
        let writing = scope.spawn(|| {
            std::thread::scope(|scope| {
                for writer in 0..WRITERS {
                    let each = EVENTS / WRITERS as u64;
                    let servers = &servers;
                    scope.spawn(move || write_on(servers, 0..each, writer));
                }
            });
            is_written.store(true, Ordering::SeqCst);
        });
        // The first and the third round kill the leader, the other rounds kill another member.
        // Clients write all the time.
        for round in 1..=4 {
            let due = EVENTS / 5 * round;
            eventually("the writes to go on", TIMEOUT, || {
                let index = servers.iter().filter_map(|server| try_index(*server)).max()?;
                (index > due || is_written.load(Ordering::SeqCst)).then_some(())
            });
            let leader = cluster.wait_leader(TIMEOUT);
            let victim = if round % 2 == 1 { leader } else { (leader + 1) % 3 };
            cluster.member_mut(victim).kill_and_restart();
        }
        writing.join().expect("the writers");
        let end = eventually("the last write", TIMEOUT, || try_put(servers[0], "n", "value=end"));
        last.store(end, Ordering::SeqCst);
        // Further writes wake clients that still wait for an event. A client that makes no progress
        // fails by itself, long before the time limit used here.
        eventually("the followers to come to the end", 10 * CLIENT_TIME, || {
            try_put(servers[0], "n", "value=over");
            (polling.is_finished() && streaming.is_finished()).then_some(())
        });
        let received = polling.join().expect("the polling client");
        let (streamed, by_stream) = streaming.join().expect("the streaming client");
        eprintln!("{} events, {by_stream} of them over streams", received.len());
        let common = received.len().min(streamed.len());
        assert!(common as u64 >= EVENTS && by_stream > common / 4, "{common}");
        assert_eq!(received[..common], streamed[..common]);
    });
}

fn try_index(server: SocketAddr) -> Option<u64> {
    e2e::http::get(server, "/v2/keys/").ok()?.header("X-Etcd-Index")?.parse().ok()
}

#[test]
fn a_long_event_history_survives_a_restart_and_uses_bounded_memory() {
    let events = std::env::var("ETCH_V2_HISTORY_EVENTS").ok().map(|text| text.parse());
    let events: u64 = events.map_or(LONG_HISTORY, |number| number.expect("a number"));
    let directory = TempDir::new("v2-long-history");
    let addresses = Addresses::new();
    let spec = Etcd::builder(Program::Ours).member("m0", addresses.claim(), directory.path());
    let spec = spec.set("v2-history-events", events.to_string()).set("snapshot-count", "1000");
    let mut member = spec.set("v2-history-bytes", (1_u64 << 34).to_string()).start();
    let server = member.client();
    let mib = |member: &Etcd| member.resident_bytes() >> 20;
    let empty = mib(&member);
    // Only a limited number of keys is written, so that the stored tree does not grow with the
    // number of events.
    let began = Instant::now();
    let width = usize::try_from(VALUES_BYTES / events).expect("a width");
    write_many(server, 0..events, |number| format!("k/{}?value={number:0>width$}", number % 1000));
    let (written, took) = (mib(&member), began.elapsed());
    let newest = index_of(server);
    member.kill9();
    let began = Instant::now();
    member.restart();
    let (restarted, start) = (mib(&member), began.elapsed());
    let since = newest - events / 10 * 9;
    let began = Instant::now();
    let mut found = Poll::open(server, &format!("/?wait=true&recursive=true&waitIndex={since}"));
    assert_eq!(found.as_mut().expect("the past").index(), since);
    let found_in = began.elapsed();
    // No event in the history matches this watch, so the server searches the whole history. During
    // the search, other clients must be able to write.
    let began = Instant::now();
    let mut silent =
        Poll::open(server, &format!("/none?wait=true&waitIndex={since}")).expect("a long-poll");
    let searched = began.elapsed();
    let index = e2e::v2::put(server, "none", "value=v");
    assert_eq!(silent.index(), index);
    eprintln!(
        "{events} sets in {took:.1?}; resident {empty} MiB empty, {written} MiB written, \
         {restarted} MiB after a restart of {start:.1?}, {} MiB now; event {since} of {newest} found \
         in {found_in:.1?}, nothing found in {searched:.1?}",
        mib(&member)
    );
    assert!(written.max(restarted) < empty + GROWTH_MIB, "memory grows with the history");
    let oldest = index_of(server) - events + 1;
    let reply = e2e::http::get(server, &format!("/v2/keys/k?wait=true&waitIndex={}", oldest - 1));
    let reply = reply.expect("a refusal");
    let cause = format!("the requested history has been cleared [{oldest}/{}]", oldest - 1);
    assert!(reply.status == 400 && reply.body.contains(&cause), "{}", reply.body);
}
