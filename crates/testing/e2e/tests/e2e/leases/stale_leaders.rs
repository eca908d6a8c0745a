//! Tests that a leader that does not know of its successor reports no live lease as gone.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::membership::move_leader;
use e2e::v3::json::{Responses, UNAVAILABLE};
use e2e::{Client, SetAtEnd, TIMEOUT, eventually, namespace};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::idle_until;
use crate::faults::member::{Member, Storage};
use crate::faults::network::{Direction, Partition};

/// The first member still believes that it leads long after the others have replaced it.
const ELECTION_TIMEOUTS_MS: [&str; 3] = ["6000", "1000", "1000"];
/// The shortest TTL that all members permit.
const TTL: Duration = Duration::from_secs(9);
/// The fault lasts from this long before the old leader's deadline until this long after it.
const MARGIN: Duration = Duration::from_secs(3);
const INTERVAL: Duration = Duration::from_millis(250);

/// Leases of the old leader that the new one keeps alive. The second is only queried at the old
/// leader until it is overdue there.
const RENEWED: i64 = 1;
const OVERDUE: i64 = 2;
/// A lease that the new leader has granted.
const NEW: i64 = 3;

const KEEP_ALIVE: &str = "lease/keepalive";
const TIME_TO_LIVE: &str = "lease/timetolive";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Partition,
    Pause,
}

#[test]
fn a_partitioned_leader_never_reports_a_live_lease_as_missing() {
    namespace::isolated(|| check(&[Fault::Partition]));
}

#[test]
fn a_paused_and_resumed_leader_never_reports_a_live_lease_as_missing() {
    namespace::isolated(|| check(&[Fault::Pause]));
}

#[test]
fn a_paused_and_partitioned_leader_never_reports_a_live_lease_as_missing() {
    namespace::isolated(|| check(&[Fault::Pause, Fault::Partition]));
}

fn check(faults: &[Fault]) {
    let spawn =
        |(at, ms)| Member::spawn_with(at, Storage::MachineDisk, &[("election-timeout", ms)]);
    let mut members = Vec::from_iter(ELECTION_TIMEOUTS_MS.into_iter().enumerate().map(spawn));
    members.iter_mut().for_each(|member| member.etcd.wait_ready(TIMEOUT));
    let clients = Vec::from_iter(members.iter().map(|member| member.etcd.connect()));
    move_leader(&clients, 0);
    let old = &clients[0];
    let other = &clients[1];
    let deadline = Instant::now() + TTL;
    for id in [OVERDUE, RENEWED] {
        old.ok("lease/grant", json!({"ID": id, "TTL": TTL.as_secs()}));
    }
    idle_until(deadline - MARGIN);
    if faults.contains(&Fault::Pause) {
        members[0].etcd.signal(Signal::SIGSTOP);
    }
    let partition =
        faults.contains(&Fault::Partition).then(|| Partition::begin(0, Direction::Both));
    eventually("a new leader", TIMEOUT, || members[1..].iter().position(Member::is_leader));
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _end = SetAtEnd(&is_over);
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                for id in [RENEWED, OVERDUE] {
                    let response = other.call(KEEP_ALIVE, json!({ "ID": id }));
                    assert!(!is_final(KEEP_ALIVE, &response), "from the new leader: {response}");
                }
                idle_until(Instant::now() + INTERVAL);
            }
        });
        other.ok("lease/grant", json!({"ID": NEW, "TTL": 600}));
        let mut calls = probe(old, &[RENEWED, NEW], deadline + MARGIN);
        calls.extend(probe(old, &[OVERDUE], Instant::now()));
        members[0].etcd.signal(Signal::SIGCONT);
        calls.extend(probe(old, &[RENEWED, OVERDUE, NEW], Instant::now() + 4 * INTERVAL));
        partition.into_iter().for_each(Partition::heal);
        let wrong = calls.into_iter().filter_map(|(method, id, mut call)| {
            let response = call.next();
            is_final(method, &response).then(|| format!("{method} of {id}: {response}"))
        });
        let wrong = BTreeSet::from_iter(wrong);
        assert!(wrong.is_empty(), "from the old leader: {wrong:#?}");
        for id in [RENEWED, OVERDUE, NEW] {
            eventually("a renewal through the old leader", TIMEOUT, || {
                old.call(KEEP_ALIVE, json!({ "ID": id })).get("TTL").map(drop)
            });
        }
    });
}

/// Queries all leases and renews some, at least once and until `end`. Waits for no response.
fn probe(member: &Client, renewed: &[i64], end: Instant) -> Vec<(&'static str, i64, Responses)> {
    let open = |method, id| (method, id, member.open(method, json!({ "ID": id })));
    let mut calls = Vec::new();
    while calls.is_empty() || Instant::now() < end {
        calls.extend([RENEWED, OVERDUE, NEW].map(|id| open(TIME_TO_LIVE, id)));
        calls.extend(renewed.iter().map(|id| open(KEEP_ALIVE, *id)));
        idle_until(Instant::now() + INTERVAL);
    }
    calls
}

/// Whether a client gives up its lease after this response.
fn is_final(method: &str, response: &Value) -> bool {
    if let Some(code) = response.get("code") {
        return *code != UNAVAILABLE;
    }
    let ttl: i64 = response["TTL"].as_str().map_or(0, |ttl| ttl.parse().expect("a number"));
    // A query rounds down, so it returns 0 in a lease's last second.
    ttl < 0 || (ttl == 0 && method == KEEP_ALIVE)
}
