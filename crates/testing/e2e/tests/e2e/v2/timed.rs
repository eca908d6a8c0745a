//! Thousands of v2 keys expire within one second, while a client watches and another one writes.
//!
//! A stream ends when 1,000 events are queued for it. At this rate, that happens if the server's
//! thread for the connection gets no CPU for a third of a second.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::{Duration, Instant};

use e2e::v2::{index_of, put};
use e2e::{Cluster, Program, Spec, TIMEOUT, http, time_for};

use super::bulk_writes::write_many;
use super::poll::{Poll, modified_index};

/// Number of keys that expire together, unless `ETCH_V2_STORM_KEYS` is set.
const KEYS: u64 = 3_000;
/// Maximum time that a write may take while the keys expire.
const SLOWEST: Duration = Duration::from_secs(10);
/// Minimum time from the first write until the keys expire. All keys must be written before then.
const WRITING: Duration = Duration::from_secs(13);

#[test]
fn many_keys_expire_exactly_once_during_other_writes() {
    let keys = crate::faults::setting("ETCH_V2_STORM_KEYS").unwrap_or(KEYS);
    // Without fsync, a slow disk cannot delay the writes.
    let quick = |_: usize, spec: Spec| spec.set("unsafe-no-fsync", "true");
    let cluster = Cluster::start_with("v2-storm", &[Program::Ours], quick);
    let server = cluster.member(0).client();
    let count = usize::try_from(keys).expect("a number of keys");
    let writing = time_for(count, || put(server, "trial", "value=v"));
    let deadline = Instant::now() + WRITING.max(writing);
    write_many(server, 0..keys, |key| {
        let left = deadline.saturating_duration_since(Instant::now()).as_secs();
        assert!(left > 2, "writing took too long for this test");
        format!("storm/{key}?value=v&ttl={left}")
    });
    let before = index_of(server);
    let mut stream =
        Poll::open(server, "/storm?wait=true&recursive=true&stream=true").expect("a stream");
    let mut writes = 0;
    let mut slowest = Duration::ZERO;
    let reading = std::thread::spawn(move || {
        let mut received = Vec::new();
        while (received.len() as u64) < keys {
            match stream.next() {
                // If writing the keys took less time than planned, this read may time out before
                // the first key expires. The read is then repeated.
                Err(error)
                    if received.is_empty()
                        && error.kind() == ErrorKind::WouldBlock
                        && Instant::now() < deadline + TIMEOUT => {}
                event => {
                    received.push(event.expect("a stream that is read stays").expect("no end"))
                }
            }
        }
        (received, Instant::now())
    });
    let is_empty = || {
        let reply = http::get(server, "/v2/keys/storm").expect("the directory");
        !reply.body.contains("nodes")
    };
    let mut first = None;
    while !reading.is_finished() {
        let began = Instant::now();
        let index = put(server, "other", "value=v");
        slowest = slowest.max(began.elapsed());
        writes += 1;
        first = first.or((index > before + writes).then_some(began));
    }
    let (received, ended) = reading.join().expect("a reader");
    assert!(is_empty());
    let took = first.map(|first| ended.duration_since(first)).unwrap_or_default();
    eprintln!("{keys} keys went in {took:.1?}, {writes} writes beside them took up to {slowest:?}");
    assert!(received.iter().all(|event| event.starts_with("{\"action\":\"expire\",")));
    assert!(slowest < SLOWEST, "a write took {slowest:?}");
    let names: BTreeSet<&str> = received.iter().map(|event| key_of(event)).collect();
    assert_eq!(names.len(), received.len(), "an event came twice");
    assert!(received.is_sorted_by_key(|event| modified_index(event)), "events out of order");
    assert_eq!(index_of(server), before + keys + writes, "an index step for each");
}

fn key_of(event: &str) -> &str {
    event.split('"').nth(9).expect("a key")
}
