//! Tests v3 keys and values that contain every possible byte. They are used as keys, range ends,
//! prefixes and watched ranges.

use std::collections::BTreeMap;

use e2e::logs::assert_no_panic;
use e2e::v3::Stream;
use e2e::v3::typed::{self, WATCH, prefix_end};
use e2e::{Client, Sandbox};
use proto::etcdserverpb::{DeleteRangeRequest, RangeRequest, WatchResponse};

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

/// Returns keys of one to three bytes. Every possible byte occurs in them in the first, a middle
/// and the last position.
fn odd_keys() -> Vec<Vec<u8>> {
    let of = |byte: u8| {
        [vec![byte], vec![byte, byte], vec![b'p', byte], vec![byte, b'p'], vec![b'p', byte, 0xff]]
    };
    let mut keys: Vec<Vec<u8>> = (0..=0xff).flat_map(of).collect();
    keys.extend([vec![0xff; 3], vec![0; 3], vec![0xff, 0], vec![0, 0xff]]);
    keys.sort();
    keys.dedup();
    keys
}

/// Returns a value that contains the bytes of its key and then all possible bytes.
fn value_of(key: &[u8]) -> Vec<u8> {
    let mut value: Vec<u8> = (0..=0xff).collect();
    value.extend(key);
    value
}

/// Returns ranges of keys as `(key, end)`.
fn ranges() -> Vec<(Vec<u8>, Vec<u8>)> {
    let prefix = |prefix: Vec<u8>| {
        let end = prefix_end(&prefix);
        (prefix, end)
    };
    let mut ranges: Vec<_> = (0..=0xff).map(|byte| prefix(vec![byte])).collect();
    ranges.extend([0, 1, 0x7f, 0x80, 0xfe, 0xff].map(|byte| prefix(vec![b'p', byte])));
    ranges.extend([0, 1, 0x7f, 0x80, 0xfe, 0xff].map(|byte| (vec![byte], Vec::new())));
    ranges.extend([
        (vec![0xff], vec![0]),
        (vec![0], vec![0]),
        (vec![0x7f], vec![0x80, 0]),
        (vec![0xff], vec![0xff, 0xff]),
        (vec![0, 0], vec![0, 1]),
        (vec![0xff, 0xff, 0xff], vec![0xff, 0xff, 0xff, 0]),
    ]);
    ranges
}

fn is_in((key, end): &(Vec<u8>, Vec<u8>), found: &[u8]) -> bool {
    match end.as_slice() {
        [] => found == key,
        [0] => found >= key.as_slice(),
        end => found >= key.as_slice() && found < end,
    }
}

#[test]
fn keys_values_and_range_ends_may_contain_any_byte() {
    let sandbox = Sandbox::new("odd-keys");
    let etcd = sandbox.single("o").start();
    let client = etcd.connect();
    let ranges = ranges();
    let mut watches = watch_all(&client, &ranges);
    let mut model = Model::new();
    for key in odd_keys() {
        client.try_put(key.clone(), value_of(&key)).unwrap_or_else(|e| panic!("{key:?}: {e:?}"));
        model.insert(key.clone(), value_of(&key));
    }
    for range in &ranges {
        let (key, range_end) = (range.0.clone().into(), range.1.clone().into());
        let request = RangeRequest { key, range_end, ..RangeRequest::default() };
        let reply = client.range(&request).unwrap_or_else(|e| panic!("{range:?}: {e:?}"));
        let found: Model =
            reply.kvs.iter().map(typed::pair).map(|kv| (kv.key.into(), kv.value.into())).collect();
        let expected: Model = model
            .iter()
            .filter(|(key, _)| is_in(range, key))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        assert_eq!(found, expected, "{range:?}");
        assert_eq!(reply.count, i64::try_from(expected.len()).expect("few"));
    }
    check_events(&mut watches, &ranges, &model.keys().cloned().collect::<Vec<_>>());
    // All keys with the same first byte are deleted together, from the highest byte to the lowest.
    for byte in (0..=0xff).rev() {
        let (key, range_end) = (vec![byte], prefix_end(&[byte]));
        let request = DeleteRangeRequest {
            key: key.clone().into(),
            range_end: range_end.clone().into(),
            ..DeleteRangeRequest::default()
        };
        let reply = client.delete(&request).expect("delete");
        let expected = model.keys().filter(|found| is_in(&(key.clone(), range_end.clone()), found));
        assert_eq!(reply.deleted, i64::try_from(expected.count()).expect("few"), "{byte}");
        model.retain(|found, _| !is_in(&(key.clone(), range_end.clone()), found));
    }
    check_events(&mut watches, &ranges, &{
        let mut keys = odd_keys();
        // The events must arrive in the order of the deletions: in descending order of the first
        // byte, and for equal first bytes in the order of the keys.
        keys.sort_by(|a, b| b[0].cmp(&a[0]).then_with(|| a.cmp(b)));
        keys
    });
    assert_no_panic(&etcd.log());
}

/// Opens one watch stream with a watcher for each range. The ID of each watcher is the position of
/// its range in `ranges`.
fn watch_all(client: &Client, ranges: &[(Vec<u8>, Vec<u8>)]) -> Stream {
    let mut stream = client.stream(WATCH, &[]);
    for (number, (key, end)) in ranges.iter().enumerate() {
        stream.send(&typed::create(key.clone(), end.clone(), 0));
        let created: WatchResponse = stream.next();
        assert!(created.created && !created.canceled, "{key:?} {end:?}: {created:?}");
        assert_eq!(created.watch_id, i64::try_from(number).expect("few"));
    }
    stream
}

/// Checks that each watcher receives the events for those of `keys` that are in its range, in the
/// order of `keys`.
#[track_caller]
fn check_events(stream: &mut Stream, ranges: &[(Vec<u8>, Vec<u8>)], keys: &[Vec<u8>]) {
    let mut expected: Vec<Vec<&Vec<u8>>> = ranges
        .iter()
        .map(|range| keys.iter().filter(|key| is_in(range, key)).rev().collect())
        .collect();
    while expected.iter().any(|keys| !keys.is_empty()) {
        let response: WatchResponse = stream.next();
        let watcher = usize::try_from(response.watch_id).expect("one of ours");
        for event in &response.events {
            let kv = typed::pair(event.kv.as_ref().expect("a pair"));
            let next = expected[watcher].pop();
            assert_eq!(next.map(Vec::as_slice), Some(kv.key.as_ref()), "{:?}", ranges[watcher]);
        }
    }
}
