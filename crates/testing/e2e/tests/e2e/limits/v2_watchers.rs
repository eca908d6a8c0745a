//! Tests that v2 watchers which do not read large events keep a member within its memory, and still
//! get these events later.

use std::net::SocketAddr;
use std::time::Duration;

use e2e::{Cluster, Program, eventually, metrics, v2};

use super::many_keys::{MEMORY_KIB, assert_within_memory};
use super::memory::with_memory;
use crate::v2::poll::{Poll, modified_index};

const TIMEOUT: Duration = Duration::from_secs(120);

#[test]
fn paused_streams_get_all_their_large_events() {
    const SETS: usize = 70;
    with_memory(MEMORY_KIB, || {
        let cluster = Cluster::start("v2-paused", Program::Ours, 1);
        let server = cluster.member(0).client();
        let keys = ["a", "b"];
        let open = |key| Poll::open(server, &format!("/{key}?wait=true&stream=true"));
        let streams = keys.map(|key| open(key).expect("a watch"));

        let value = |number: usize| format!("{number}-{}", "v".repeat(1_000_000));
        for number in 0..SETS {
            keys.iter()
                .for_each(|key| _ = v2::put(server, key, &format!("value={}", value(number))));
        }
        assert_within_memory(cluster.member(0));

        for (key, mut stream) in keys.into_iter().zip(streams) {
            for number in 0..SETS {
                let event = stream.next().expect("an event").expect("no end");
                let node = format!(r#""node":{{"key":"/{key}","value":"{}""#, value(number));
                assert!(event.contains(&node), "event {number} of {key}");
            }
        }
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn paused_polls_for_large_past_events_take_turns() {
    const POLLS: usize = 40;
    with_memory(MEMORY_KIB, || {
        let cluster = Cluster::start("v2-polls", Program::Ours, 1);
        let server = cluster.member(0).client();

        // JSON needs six bytes for each `<`, so an event does not fit into a socket's buffers.
        let set = |number| v2::put(server, "k", &format!("value={number}{}", "<".repeat(700_000)));
        let indexes: Vec<u64> = (0..8).map(set).collect();
        let wanted = indexes.into_iter().cycle().take(POLLS);
        let polls: Vec<_> = wanted.map(|index| (index, poll(server, index))).collect();
        eventually("a poll to wait for memory", TIMEOUT, || {
            metrics::page(server).contains(r#"resource="event-memory""#).then_some(())
        });
        assert_within_memory(cluster.member(0));

        std::thread::scope(|scope| {
            for (index, mut paused) in polls {
                scope.spawn(move || {
                    // A pause of ten seconds lets the member close the connection.
                    let event = paused.next().or_else(|_| poll(server, index).next());
                    assert_eq!(modified_index(&event.expect("an event").expect("no end")), index);
                });
            }
        });
        assert_within_memory(cluster.member(0));
    });
}

fn poll(server: SocketAddr, index: u64) -> Poll {
    Poll::open(server, &format!("/k?wait=true&waitIndex={index}")).expect("a watch")
}
