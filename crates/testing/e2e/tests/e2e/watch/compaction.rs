//! Tests compactions that happen during slow watches and long reads.
//!
//! Invariants: a watch delivers all events, or reports that revisions were compacted. A read
//!             returns the complete data of one revision, or an error.
//! Source:     etcd's v3 API.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::logs::assert_no_panic;
use e2e::v3::typed::{self, TXN_OPS, with_key};
use e2e::v3::{CallError, Stream};
use e2e::{Client, Sandbox, SetAtEnd};
use proto::etcdserverpb::{PutRequest, RangeRequest};
use tonic::Code;

/// Number of revisions that a slow watcher must read, and the size of the value in each revision.
const HISTORY: i64 = 2_000;
const VALUE_BYTES: usize = 10_000;
/// Number of slow watchers. Each watcher pauses before it reads a response, and the length of this
/// pause is different for each watcher.
const WATCHERS: usize = 6;
const PAUSE: Duration = Duration::from_millis(4);

/// Number of keys for the test of long reads. The keys are grouped in blocks, and each block is
/// written in one transaction.
const BLOCKS: usize = 784;
const KEYS: usize = BLOCKS * TXN_OPS;
/// How long the test of long reads repeats its reads.
const READ_TIME: Duration = Duration::from_secs(12);
/// Number of keys that a read in pages gets with each request.
const PAGE_KEYS: i64 = 7_000;
/// Interval between two compactions.
const COMPACT_EVERY: Duration = Duration::from_millis(300);
/// Number of revisions that most compactions keep. Every fourth compaction keeps none.
const KEPT_REVISIONS: i64 = 400;
const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

#[test]
fn a_slow_watcher_is_told_whenever_compaction_drops_its_events() {
    let sandbox = Sandbox::new("slow-watch");
    let etcd = sandbox.single("c").set("unsafe-no-fsync", "true").start();
    let client = etcd.connect();
    let value = Bytes::from(vec![b'v'; VALUE_BYTES]);
    let first = client.put("w", value.clone());
    let newest = AtomicI64::new(first);
    let last = first + HISTORY;
    std::thread::scope(|scope| {
        let reading: Vec<_> = (0..WATCHERS)
            .map(|pace| {
                let watch = etcd.connect().watch("w", "", first);
                scope.spawn(move || read_slowly(watch, pace, first, last))
            })
            .collect();
        for _ in 0..HISTORY {
            let revision = client.put("w", value.clone());
            newest.store(revision, Ordering::Relaxed);
            if revision % 500 == 0 {
                client.compact(revision).expect("compact");
            }
        }
        let ends: Vec<i64> =
            reading.into_iter().map(|reader| reader.join().expect("no gap")).collect();
        println!("slow watchers were compacted away {ends:?} times");
        assert_eq!(ends[0], 0, "one that keeps up sees everything");
    });
    assert_eq!(newest.load(Ordering::Relaxed), last);
    assert_no_panic(&etcd.log());
}

/// Reads all events up to the revision `last`, with pauses. If a compaction cancels the watch,
/// watches again from the compacted revision. Returns how often the watch was cancelled.
fn read_slowly(mut watch: Stream, pace: usize, first: i64, last: i64) -> i64 {
    let (mut next, mut compacted) = (first, 0);
    let mut timeout = e2e::v3::TIMEOUT;
    while next <= last {
        std::thread::sleep(PAUSE * u32::try_from(pace).expect("small"));
        let Some(response) = typed::response_within(&mut watch, timeout) else {
            panic!("silence after revision {next} of {last}");
        };
        if response.canceled {
            assert!(response.compact_revision > next, "{next}: {response:?}");
            next = response.compact_revision;
            compacted += 1;
            watch.send(&typed::create("w", "", next));
            continue;
        }
        for event in &response.events {
            let kv = typed::pair(event.kv.as_ref().expect("a pair"));
            assert_eq!(kv.mod_revision, next, "watcher of pace {pace}");
            next += 1;
        }
        timeout = e2e::v3::TIMEOUT;
    }
    compacted
}

/// The way in which a test reads all keys.
#[derive(Clone, Copy, Debug)]
enum ReadMode {
    Linearizable,
    Serializable,
    AtRevision,
    InPages,
}

/// The blocks of keys that a single read has returned.
struct ReadResult {
    mode: ReadMode,
    revision: i64,
    blocks: Vec<i64>,
}

#[test]
fn large_reads_during_compaction_are_complete_or_refused() {
    let sandbox = Sandbox::new("long-range");
    let etcd = sandbox.single("c").set("unsafe-no-fsync", "true").start();
    let server = etcd.client();
    let client = Client::new(server);
    let mut history: Vec<BTreeSet<i64>> = vec![BTreeSet::new(); BLOCKS];
    for (block, revisions) in history.iter_mut().enumerate() {
        revisions.insert(write_block(&client, block));
    }
    let (stop, refused) = (AtomicBool::new(false), AtomicUsize::new(0));
    let pictures: Vec<ReadResult> = std::thread::scope(|scope| {
        let manners = [
            ReadMode::Linearizable,
            ReadMode::Serializable,
            ReadMode::AtRevision,
            ReadMode::InPages,
        ];
        let readers: Vec<_> = manners
            .into_iter()
            .map(|mode| {
                let refused = &refused;
                scope.spawn(move || read_all(server, mode, refused))
            })
            .collect();
        let stop = &stop;
        let compactor = scope.spawn(move || compact_often(&Client::new(server), stop));
        let end = SetAtEnd(stop);
        // The blocks of keys are overwritten in a mixed order.
        let mut block = 0;
        while readers.iter().any(|reader| !reader.is_finished()) {
            block = (block + 301) % BLOCKS;
            history[block].insert(write_block(&client, block));
        }
        drop(end);
        assert!(compactor.join().expect("compactions") > 5, "too few compactions");
        readers.into_iter().flat_map(|reader| reader.join().expect("a reader")).collect()
    });
    for result in &pictures {
        check(result, &history);
    }
    let refused = refused.into_inner();
    let count =
        |mode: &str| pictures.iter().filter(|result| format!("{:?}", result.mode) == mode).count();
    let counts = ["Linearizable", "Serializable", "AtRevision", "InPages"].map(count);
    println!("whole reads of {KEYS} keys {counts:?}, {refused} refused");
    assert!(counts[0] > 0 && counts[1] > 0, "{counts:?}");
    assert_no_panic(&etcd.log());
}

fn key(block: usize, number: usize) -> String {
    format!("long/{block:03}/{number:03}")
}

fn write_block(client: &Client, block: usize) -> i64 {
    let put = |number| PutRequest {
        key: key(block, number).into(),
        value: key(block, number).into(),
        ..PutRequest::default()
    };
    client.put_all((0..TXN_OPS).map(put).collect()).expect("a block")
}

fn compact_often(client: &Client, stop: &AtomicBool) -> usize {
    let (mut compactions, mut round) = (0, 0);
    while !stop.load(Ordering::Relaxed) {
        let newest = client.range(&with_key("none")).expect("a read").header;
        round += 1;
        let kept = if round % 4 == 0 { 0 } else { KEPT_REVISIONS };
        let compacted = client.compact(typed::revision(&newest) - kept);
        compactions += usize::from(compacted.is_ok());
        std::thread::sleep(COMPACT_EVERY);
    }
    compactions
}

/// Reads all keys again and again. A read may fail only because its revision was compacted.
fn read_all(server: SocketAddr, mode: ReadMode, refused: &AtomicUsize) -> Vec<ReadResult> {
    let client = Client::new(server);
    let begun = Instant::now();
    let mut pictures = Vec::new();
    while begun.elapsed() < READ_TIME {
        match read_once(&client, mode) {
            Ok(result) => pictures.push(result),
            Err(failure) => {
                let is_compacted = failure.code == Code::OutOfRange && failure.message == COMPACTED;
                let may_be = matches!(mode, ReadMode::AtRevision | ReadMode::InPages);
                assert!(is_compacted && may_be, "{mode:?}: {failure:?}");
                refused.fetch_add(1, Ordering::Relaxed);
            }
        }
    }
    pictures
}

fn read_once(client: &Client, mode: ReadMode) -> Result<ReadResult, CallError> {
    let all = RangeRequest { key: "long/".into(), range_end: "long0".into(), ..Default::default() };
    let newest = |client: &Client| {
        let reply = client.range(&RangeRequest { count_only: true, ..all.clone() })?;
        assert_eq!(usize::try_from(reply.count), Ok(KEYS), "a count");
        Ok::<i64, CallError>(typed::revision(&reply.header))
    };
    let (request, asked) = match mode {
        ReadMode::Linearizable => (all, None),
        ReadMode::Serializable => (RangeRequest { serializable: true, ..all }, None),
        ReadMode::AtRevision => {
            let revision = newest(client)?;
            (RangeRequest { revision, ..all }, Some(revision))
        }
        ReadMode::InPages => {
            let revision = newest(client)?;
            (RangeRequest { revision, limit: PAGE_KEYS, ..all }, Some(revision))
        }
    };
    let (mut blocks, mut expected, mut request) = (vec![0; BLOCKS], 0, request);
    loop {
        let reply = client.range(&request)?;
        for stored in &reply.kvs {
            let kv = typed::pair(stored);
            let (block, number) = (expected / TXN_OPS, expected % TXN_OPS);
            assert_eq!(kv.key, key(block, number), "{mode:?}");
            assert_eq!(kv.value, kv.key, "{mode:?}");
            if number == 0 {
                blocks[block] = kv.mod_revision;
            }
            assert_eq!(kv.mod_revision, blocks[block], "{mode:?}: half of a transaction");
            expected += 1;
        }
        let left = KEYS - (expected - reply.kvs.len());
        assert_eq!(usize::try_from(reply.count), Ok(left), "{mode:?}: a count");
        assert_eq!(reply.more, expected < KEYS, "{mode:?}: {expected} keys");
        if !reply.more {
            let revision = asked.unwrap_or_else(|| typed::revision(&reply.header));
            return Ok(ReadResult { mode, revision, blocks });
        }
        let last = typed::pair(reply.kvs.last().expect("a page has keys")).key;
        request.key = [&last[..], &[0]].concat().into();
    }
}

/// Checks a read: each block of keys must have the values of the latest transaction that wrote this
/// block before the revision of the read.
fn check(result: &ReadResult, history: &[BTreeSet<i64>]) {
    for (block, found) in result.blocks.iter().enumerate() {
        let newest = history[block].range(..=result.revision).next_back().copied();
        let (mode, revision) = (result.mode, result.revision);
        assert_eq!(Some(*found), newest, "{mode:?} at {revision}: block {block}");
    }
}
