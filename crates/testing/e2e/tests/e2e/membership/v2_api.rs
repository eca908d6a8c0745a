//! Tests membership changes through the v2 API: members join, get other URLs and leave. The leader
//! leaves the cluster, too.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::etcd::{START_TIMEOUT, Spec, peer_url};
use e2e::http::{self, Response};
use e2e::{Cluster, Program, SetAtEnd, TIMEOUT, eventually};
use serde_json::Value;

/// The election timeout in milliseconds. If the leader fails, followers wait this long before they
/// elect another leader.
const ELECTION_TIMEOUT_MS: &str = "4000";
/// Maximum time without successful writes when the leader is removed from the cluster. It is less
/// than the election timeout.
const GAP_MAX: Duration = Duration::from_secs(3);
/// With several writers, some write is on its way to the leader at the moment of its removal.
const WRITERS: usize = 6;

#[test]
fn the_v2_api_adds_updates_and_removes_a_member() {
    let mut cluster = Cluster::start("v2-members-fourth", Program::Ours, 3);
    let server = cluster.member(0).client();
    let (url, spec) = cluster.describe_joiner(Program::Ours);
    let added = change(server, "POST", "/v2/members", &body(&url));
    let id = serde_json::from_str::<Value>(&added.body).expect("JSON")["id"].clone();
    let path = format!("/v2/members/{}", id.as_str().expect("an ID"));
    cluster.join(&spec).wait_ready(START_TIMEOUT);
    write_and_read(server, cluster.member(3).client(), "joined");

    let moved = peer_url(cluster.addresses().claim());
    assert_eq!(change(server, "PUT", &path, &body(&moved)).status, 204);
    let _ = cluster.member_mut(3).terminate();
    let spec = spec.set("listen-peer-urls", &moved).set("initial-advertise-peer-urls", &moved);
    *cluster.member_mut(3) = spec.start();
    write_and_read(server, cluster.member(3).client(), "moved");

    assert_eq!(change(server, "DELETE", &path, "").status, 204);
    cluster.member_mut(3).assert_leaves(TIMEOUT);
    // The removed member cannot start again with its old data directory, because the other members
    // refuse its requests.
    let mut removed = spec.spawn();
    removed.assert_leaves(TIMEOUT);
    assert!(removed.log().contains("removed"), "{}", removed.log());
    write_and_read(server, cluster.member(1).client(), "left");
    assert!(cluster.members()[..3].iter().all(e2e::Etcd::is_healthy));
}

#[test]
fn writes_continue_while_successive_leaders_are_removed() {
    let slow = |_: usize, spec: Spec| spec.set("election-timeout", ELECTION_TIMEOUT_MS);
    let mut cluster = Cluster::start_with("v2-members-leaders", &[Program::Ours; 3], slow);
    let mut left: BTreeMap<usize, SocketAddr> =
        (0..3).map(|number| (number, cluster.member(number).client())).collect();
    while left.len() > 1 {
        let leader = cluster.wait_leader(TIMEOUT);
        let server = left.remove(&leader).expect("a member that was not removed");
        let survivor = *left.values().next().expect("another member");
        let longest = writing_meanwhile(survivor, || {
            let path = format!("/v2/members/{}", own_id(server));
            assert_eq!(change(server, "DELETE", &path, "").status, 204);
            cluster.member_mut(leader).assert_leaves(TIMEOUT);
        });
        assert!(longest < GAP_MAX, "no write for {longest:?} with {} members left", left.len());
    }
    let (number, server) = left.pop_first().expect("one is left");
    assert_eq!(cluster.leader(), Some(number));
    write_and_read(server, server, "alone");
    let members = http::get(server, "/v2/members").expect("members").body;
    assert_eq!(members.matches("peerURLs").count(), 1, "{members}");
}

fn body(peer_url: &str) -> String {
    format!(r#"{{"peerURLs":["{peer_url}"]}}"#)
}

fn own_id(server: SocketAddr) -> String {
    let stats = http::get(server, "/v2/stats/self").expect("stats").body;
    let stats: Value = serde_json::from_str(&stats).expect("JSON");
    stats["id"].as_str().expect("an ID").to_owned()
}

/// Repeats a membership change until the strict reconfiguration check permits it. The check refuses
/// changes until the members have been connected for five seconds.
#[track_caller]
fn change(server: SocketAddr, method: &str, path: &str, json: &str) -> Response {
    let headers = [("Content-Type", "application/json")];
    eventually(&format!("{method} {path}"), TIMEOUT, || {
        let reply = http::request(server, method, path, &headers, json).expect("a reply");
        (reply.status != 500).then_some(reply)
    })
}

/// Writes a value through one member, and reads it through another member with `quorum=true`.
#[track_caller]
fn write_and_read(writer: SocketAddr, reader: SocketAddr, value: &str) {
    let put = http::form(writer, "PUT", "/v2/keys/k", &format!("value={value}")).expect("PUT");
    assert!(matches!(put.status, 200 | 201), "{put:?}");
    let get = http::get(reader, "/v2/keys/k?quorum=true").expect("GET");
    assert!(get.body.contains(&format!(r#""value":"{value}""#)), "{get:?}");
}

/// Writes through a member while `happens` runs. Returns the longest time between two successful
/// writes of one writer.
fn writing_meanwhile(server: SocketAddr, happens: impl FnOnce()) -> Duration {
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let write = || {
            let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
            while !is_over.load(Ordering::Relaxed) {
                let put = http::form(server, "PUT", "/v2/keys/meanwhile", "value=x");
                if put.is_ok_and(|put| matches!(put.status, 200 | 201)) {
                    longest = longest.max(last.elapsed());
                    last = Instant::now();
                }
            }
            longest.max(last.elapsed())
        };
        let writers = [write; WRITERS].map(|write| scope.spawn(write));
        let end = SetAtEnd(&is_over);
        happens();
        drop(end);
        writers.into_iter().map(|writer| writer.join().expect("a writer")).max().expect("writers")
    })
}
