//! Tests that keys with a TTL expire on time, whichever member leads.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use e2e::v2::put;
use e2e::{Cluster, Program, TIMEOUT, eventually, http};

use super::poll::Poll;

/// Each key is written just after the one before has expired. A leader that looks for expired keys
/// only twice a second would be almost half a second late for every one of them.
#[test]
fn a_key_is_gone_as_soon_as_its_ttl_has_ended() {
    const PROMPT: Duration = Duration::from_millis(1250);
    let cluster = Cluster::start("v2-ttl-prompt", Program::Ours, 1);
    let server = cluster.member(0).client();
    let lifetime = || {
        put(server, "k", "value=v&ttl=1");
        let written = Instant::now();
        eventually("the key to expire", TIMEOUT, || {
            http::get(server, "/v2/keys/k").ok().filter(|reply| reply.status == 404)
        });
        written.elapsed()
    };
    // A busy machine may delay some of them.
    let lifetimes = std::iter::repeat_with(lifetime).take(10).skip(1);
    assert_eq!(lifetimes.filter(|lifetime| *lifetime < PROMPT).take(2).count(), 2);
}

#[test]
fn keys_still_expire_after_a_leader_change_or_restart() {
    let mut cluster = Cluster::start("v2-ttl", Program::Ours, 3);
    let leader = cluster.wait_leader(TIMEOUT);
    let server = cluster.member((leader + 1) % 3).client();
    let mut watch = Poll::open(server, "/short?wait=true&stream=true").expect("a stream");
    let set = put(server, "short", "value=v&ttl=1");
    put(server, "long", "value=v&ttl=600");
    put(server, "d", "dir=true&ttl=3");
    put(server, "d/k", "value=v");
    put(server, "down", "value=v&ttl=3");
    assert_eq!(watch.index(), set);
    let event = watch.next().expect("the expiration").expect("before the end");
    assert!(event.starts_with("{\"action\":\"expire\",\"node\":{\"key\":\"/short\","), "{event}");
    cluster.member_mut(leader).kill9();
    let gone = |server: SocketAddr, key: &str| {
        http::get(server, &format!("/v2/keys/{key}")).ok().filter(|reply| reply.status == 404)
    };
    // After a change of the leader, the new leader must also know when keys expire. A directory
    // expires together with its content.
    eventually("the next leader to let expire", TIMEOUT, || gone(server, "d"));
    eventually("the next leader to let expire", TIMEOUT, || gone(server, "down"));
    cluster.member_mut(leader).restart();
    put(server, "again", "value=v&ttl=2");
    for member in cluster.members_mut() {
        member.kill9();
    }
    cluster.spawn_all();
    for member in cluster.members_mut() {
        member.wait_ready(TIMEOUT);
    }
    for member in cluster.members() {
        eventually("what ran out meanwhile to go", TIMEOUT, || gone(member.client(), "again"));
        let reply = http::get(member.client(), "/v2/keys/long").expect("what has time left");
        assert!(reply.body.contains("\"ttl\":5"), "{}", reply.body);
    }
}
