//! Tests long-polls for new events, and watches for events from the history.

use std::net::SocketAddr;
use std::time::Duration;

use e2e::v2::{index_of, put};
use e2e::{Cluster, Program, Sandbox, eventually, http, metrics};

use super::poll::{Poll, modified_index};

const TIMEOUT: Duration = Duration::from_secs(30);
/// Number of concurrent long-polls in the test of idle ones, unless the limit for open files is
/// lower.
const IDLE_POLLS: u64 = 10_000;
/// Size in bytes of the values that are written while a member is suspended.
const VALUE_BYTES: usize = 512 * 1024;
/// Number of log entries that a leader keeps after a snapshot. It is so low that a follower which
/// missed the writes of the test needs the snapshot.
const CATCHUP_ENTRIES: u64 = 5;
/// Number of events in the history. It is slightly higher than the number of events that the server
/// keeps in memory.
const HISTORY: u64 = 1_050;
/// Maximum memory in bytes that an idle long-poll needs in the server, including its connection.
const IDLE_POLL_BYTES: u64 = 64 * 1024;

/// Returns the raft commit index from the response of a member.
#[track_caller]
fn raft_index_of(server: SocketAddr) -> u64 {
    let reply = http::get(server, "/v2/keys/").expect("the root is answered");
    reply.header("X-Raft-Index").and_then(|index| index.parse().ok()).expect("an index")
}

/// Returns the response of a member to a watch for a past index. The response is an event or an
/// error.
#[track_caller]
fn past(server: SocketAddr, since: u64) -> String {
    let target = format!("/v2/keys/?wait=true&recursive=true&waitIndex={since}");
    let reply = http::get(server, &target).expect("the past is answered at once");
    format!("{} {}", reply.status, reply.body)
}

#[test]
fn the_event_history_survives_restarts() {
    let mut cluster = Cluster::start_with("v2-history", &[Program::Ours; 3], |_, spec| {
        spec.set("snapshot-count", "300").set("v2-history-events", HISTORY.to_string())
    });
    let server = cluster.member(0).client();
    put(server, "dir/gone", "value=v");
    let removed = http::request(server, "DELETE", "/v2/keys/dir?recursive=true", &[], "");
    assert_eq!(removed.expect("the directory goes").status, 200);
    while index_of(server) < 1_100 {
        let index = put(server, "k", "value=v");
        if index.is_multiple_of(100) {
            put(server, "_hidden", "value=v");
        }
    }
    for (round, clean) in [(1, false), (2, true)] {
        if clean {
            cluster.member_mut(round).terminate();
        } else {
            cluster.member_mut(round).kill9();
        }
        cluster.member_mut(round).restart();
        let restarted = cluster.member(round).client();
        // When a member starts, it writes an event itself. The other members must receive that
        // event.
        let newest = eventually("the members to agree", TIMEOUT, || {
            Some(index_of(restarted)).filter(|index| *index == index_of(server))
        });
        let oldest = newest - HISTORY + 1;
        for since in [newest - 10, newest - 500, newest - 1000, oldest, oldest - 1, 5, 1] {
            assert_eq!(past(restarted, since), past(server, since), "index {since}");
        }
        assert!(past(restarted, oldest - 1).contains("\"errorCode\":401"));
        assert!(past(restarted, oldest).starts_with("200 "));
    }
}

#[test]
fn a_long_poll_on_a_follower_survives_a_leader_failure() {
    let mut cluster = Cluster::start("v2-leader-kill", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let follower = (leader + 1) % 3;
    let server = cluster.member(follower).client();
    let mut once = Poll::open(server, "/k?wait=true").expect("a long-poll");
    let mut stream =
        Poll::open(server, "/?wait=true&recursive=true&stream=true").expect("a stream");
    assert!(once.head.status == 200 && once.head.header("X-Etcd-Index").is_some());
    let before = put(server, "other", "value=before");
    cluster.member_mut(leader).kill9();
    let index = eventually("a new leader", TIMEOUT, || e2e::v2::try_put(server, "k", "value=v"));
    assert_eq!(once.index(), index);
    assert!(once.next().expect("a proper end").is_none());
    // Every event must arrive exactly once and in order, even if the write that caused it got no
    // response.
    let mut last = stream.index();
    assert_eq!(last, before);
    while last < index {
        let next = stream.index();
        assert_eq!(next, last + 1);
        last = next;
    }
}

#[test]
fn watchers_receive_deletes_when_their_member_catches_up_by_snapshot() {
    let mut cluster = Cluster::start_with("v2-jump", &[Program::Ours; 3], |_, spec| {
        let catchup = CATCHUP_ENTRIES.to_string();
        spec.set("snapshot-count", "10").set("snapshot-catchup-entries", catchup)
    });
    let leader = cluster.wait_leader(TIMEOUT);
    let (behind, server) = ((leader + 1) % 3, cluster.member(leader).client());
    put(server, "d/k", "value=v");
    let watched = cluster.member(behind).client();
    eventually("the first write", TIMEOUT, || {
        http::get(watched, "/v2/keys/d/k").ok().filter(|reply| reply.status == 200)
    });
    let mut stream =
        Poll::open(watched, "/?wait=true&recursive=true&stream=true").expect("a stream");
    let mut inside = Poll::open(watched, "/d/k?wait=true").expect("a long-poll");
    let mut expected = Vec::new();
    cluster.member_mut(behind).signal(nix::sys::signal::Signal::SIGSTOP);
    // Together, the values are larger than the socket buffers, so the leader's connection to the
    // suspended member breaks.
    let value = "x".repeat(VALUE_BYTES);
    for number in 0..50 {
        expected.push(put(server, "k", &format!("value={number}-{value}")));
    }
    eventually("the connection to break", TIMEOUT, || {
        let text = http::get(server, "/metrics").ok()?.body;
        let mut peers = text.lines().filter(|line| line.starts_with("etcd_network_active_peers{"));
        peers.any(|line| line.ends_with(" 0")).then_some(())
    });
    // When the suspended member continues, the writes that it missed must no longer be in the
    // leader's log. So the test writes until the leader has saved a later snapshot and deleted the
    // missed entries.
    let lost_from = raft_index_of(server);
    eventually("a snapshot behind what is lost", TIMEOUT, || {
        expected.push(put(server, "k", "value=lost"));
        let log = cluster.member(leader).log();
        let saved = log.lines().rev().find(|line| line.contains("saved snapshot to disk"))?;
        let (_, index) = saved.split_once("\"index\":")?;
        let index: u64 = index.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()?;
        (index > lost_from + CATCHUP_ENTRIES).then_some(())
    });
    let reply = http::request(server, "DELETE", "/v2/keys/d?recursive=true", &[], "");
    let removal = modified_index(&reply.expect("the directory goes").body);
    expected.push(removal);
    cluster.member_mut(behind).signal(nix::sys::signal::Signal::SIGCONT);
    cluster.member(behind).wait_log("installing snapshot", TIMEOUT);
    let received: Vec<u64> = expected.iter().map(|_| stream.index()).collect();
    assert_eq!(received, expected);
    assert_eq!(inside.index(), removal, "it existed inside of what was removed");
    let next = put(server, "k", "value=after");
    assert_eq!(stream.index(), next, "the stream goes on");
}

#[test]
fn a_shutdown_aborts_open_watches() {
    let sandbox = Sandbox::new("v2-stop");
    let mut member = sandbox.single("m0").start();
    let index = put(member.client(), "past", "value=v");
    let targets = ["/k?wait=true", "/k?wait=true&stream=true"];
    let open = |target: &str| Poll::open(member.client(), target).expect("a watch");
    let mut polls: Vec<Poll> = targets.iter().map(|target| open(target)).collect();
    let mut silent = open(&format!("/past?wait=true&stream=true&waitIndex={index}"));
    assert_eq!(silent.index(), index);
    polls.push(silent);
    let began = std::time::Instant::now();
    member.terminate();
    assert!(began.elapsed() < Duration::from_secs(5), "the watches held up the stop");
    for mut poll in polls {
        assert!(poll.next().is_err(), "the body ended as if it were complete");
    }
}

#[test]
fn ten_thousand_idle_long_polls_use_little_memory() {
    use nix::sys::resource::{Resource, getrlimit, setrlimit};
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).expect("the limit can be read");
    setrlimit(Resource::RLIMIT_NOFILE, hard, hard).expect("the limit can be raised");
    let polls = IDLE_POLLS.min(hard.saturating_sub(1_000));
    let sandbox = Sandbox::new("v2-idle");
    let member = sandbox.single("m0").start();
    let server = member.client();
    put(server, "warm", "value=v");
    let before = member.resident_bytes();
    let ask = |number| Poll::ask(server, &format!("/idle/{}?wait=true", number % 100));
    let asked: Vec<_> = (0..polls).map(|number| ask(number).expect("a connection")).collect();
    let mut open: Vec<Poll> =
        asked.into_iter().map(|stream| Poll::read_head(stream).expect("a head")).collect();
    let grown = member.resident_bytes().saturating_sub(before);
    eprintln!("{polls} idle long-polls: {} bytes each", grown / polls);
    assert!(grown / polls < IDLE_POLL_BYTES, "{} bytes each", grown / polls);
    assert_eq!(watchers(server), polls);
    // A quarter of the watches receive an event, and the clients close the other watches. After
    // that, the server must have no watcher left.
    for number in 0..25 {
        put(server, &format!("idle/{number}"), "value=v");
    }
    for (number, poll) in open.iter_mut().enumerate().filter(|(number, _)| number % 100 < 25) {
        assert!(poll.index() > 0, "poll {number}");
        assert!(poll.next().expect("a proper end").is_none());
    }
    drop(open);
    eventually("the watchers to be gone", TIMEOUT, || (watchers(server) == 0).then_some(()));
}

/// Returns the number of v2 watchers that a member has.
#[track_caller]
fn watchers(server: SocketAddr) -> u64 {
    metrics::value(server, "etcd_debugging_store_watchers")
}
