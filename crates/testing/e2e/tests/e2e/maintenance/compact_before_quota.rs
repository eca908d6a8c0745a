//! Tests `--compact-before-quota`.

use std::net::SocketAddr;
use std::time::Duration;

use e2e::membership::move_leader;
use e2e::v3::json::{Responses, number};
use e2e::{Client, Cluster, Etcd, Program, TIMEOUT, eventually, metrics};
use proto::etcdserverpb::{PutRequest, WatchResponse};
use serde_json::json;

const MIB: usize = 1 << 20;
const COMPACTED: &str = "compacted the history to stay under the quota";

/// Starts a cluster whose first member leads. Those from `first_with_flag` on get the flag.
fn start(programs: &[Program], first_with_flag: usize, quota: usize) -> Cluster {
    let cluster = Cluster::start_with("quota-compaction", programs, |number, spec| {
        let has_flag = number >= first_with_flag && spec.runs(Program::Ours);
        let spec = spec.set("quota-backend-bytes", quota.to_string());
        // A busy machine must not cause elections, which fail puts.
        let spec = spec.set("heartbeat-interval", "100").set("election-timeout", "2000");
        let spec = spec.set("auto-compaction-retention", "1h");
        if has_flag { spec.set("compact-before-quota", "true") } else { spec }
    });
    move_leader(&cluster.connect_all(), 0);
    cluster
}

fn put_sized(client: &Client, key: &str, bytes: usize) -> Result<(), String> {
    client.try_put(key, vec![7; bytes]).map(drop).map_err(|error| format!("{error:?}"))
}

/// Overwrites one key with `total` bytes. No put may fail, and a watcher must see them all.
fn overwrite(writers: &[SocketAddr], value_bytes: usize, total: usize) {
    let each = total.div_ceil(value_bytes * writers.len());
    let watcher = Client::new(writers[0]);
    let mut watch = watcher.open("watch", r#"{"create_request":{"key":`hot`}}"#);
    assert_eq!(watch.next()["created"], true);
    let Responses::Grpc(mut stream, _) = watch else { panic!("not a gRPC stream") };
    std::thread::scope(|scope| {
        for member in writers {
            scope.spawn(move || {
                let client = Client::new(*member).with_timeout(TIMEOUT);
                for number in 0..each {
                    assert_eq!(put_sized(&client, "hot", value_bytes), Ok(()), "put {number}");
                }
            });
        }
        let mut events = 0;
        while events < each * writers.len() {
            let response: WatchResponse = stream.next_within(TIMEOUT);
            assert!(!response.canceled, "after {events} events: {response:?}");
            events += response.events.len();
        }
    });
    assert!(watcher.ok("maintenance/alarm", "{}")["alarms"].is_null());
}

fn read_at(member: &Client, revision: u64) -> u64 {
    let request = json!({"key": "AA==", "revision": revision});
    number(&member.ok("kv/range", request)["header"]["revision"])
}

#[cfg(feature = "real")]
#[test]
fn writing_twenty_times_the_quota_succeeds_in_a_mixed_cluster() {
    let cluster = start(&[Program::Ours, Program::Ours, Program::GoEtcd37], 0, 16 * MIB);
    let members = cluster.connect_all();
    for leader in [0, 2] {
        move_leader(&members, leader);
        overwrite(&[cluster.member(0).client()], 50_000, 160 * MIB);
    }
    let ours = [0, 1].map(|number| cluster.member(number).client());
    overwrite(&ours.repeat(8), 200_000, 32 * MIB);
}

#[test]
fn followers_compact_if_the_leader_lacks_the_flag() {
    let cluster = start(&[Program::Ours; 3], 1, 8 * MIB);
    let followers = [1, 2].map(|number| cluster.member(number).client());
    overwrite(&followers.repeat(16), 50_000, 16 * MIB);
    overwrite(&followers.repeat(8), MIB / 2, 16 * MIB);
}

#[test]
fn a_member_that_catches_up_raises_no_alarm() {
    let mut cluster = start(&[Program::Ours; 3], 0, 4 * MIB);
    cluster.member_mut(2).kill9();
    overwrite(&[cluster.member(0).client()], 100_000, 48 * MIB);
    cluster.member_mut(2).restart();
    overwrite(&[cluster.member(0).client()], 100_000, 8 * MIB);
    assert!(!cluster.member(2).log().contains("alarm raised"));
}

#[test]
fn quota_compaction_keeps_recent_revisions_and_logs_the_busiest_writer() {
    let cluster = start(&[Program::Ours], 0, 4 * MIB);
    let (server, member) = (cluster.member(0), cluster.connect(0));
    overwrite(&[server.client()], 50_000, 5 * MIB / 2);
    assert!(put_sized(&server.connect(), "hot", 2_000_000).is_err());
    read_at(&member, 1);
    overwrite(&[server.client()], 50_000, 8 * MIB);
    // These revisions take half of the quota.
    read_at(&member, read_at(&member, 0) - 42);
    let line = eventually("the log line", TIMEOUT, || {
        server.log().lines().find(|line| line.contains(COMPACTED)).map(str::to_owned)
    });
    assert!(line.contains("127.") && !line.contains("unknown"), "{line}");
    let metrics = metrics::page(server.client());
    let mut lines = metrics.lines();
    let count = lines.find_map(|it| it.strip_prefix("etcd_server_quota_compactions_total "));
    assert!((1..20).contains(&number(&json!(count))), "{count:?}");
    overwrite(&[server.client(); 4], MIB, 8 * MIB);
}

#[test]
fn a_store_full_of_live_keys_is_compacted_only_after_deletes() {
    let mut cluster = start(&[Program::Ours], 0, 4 * MIB);
    let address = cluster.member(0).client();
    let (client, member) = (Client::new(address), Client::new(address));
    overwrite(&[address], 1000, 10_000);
    let refused = (0..5000).find_map(|it| put_sized(&client, &format!("k{it:04}"), 50_000).err());
    assert!(refused.expect("a full quota").contains("database space exceeded"));
    cluster.member_mut(0).wait_log("fill the quota, so", TIMEOUT);
    read_at(&member, 1);
    // Three quarters of the quota stay live.
    member.ok("kv/deleterange", r#"{"key":`k0060`,"range_end":`l`}"#);
    eventually("space", TIMEOUT, || put_sized(&client, "hot", 1).ok());
    overwrite(&[address], 50_000, 2 * MIB);
}

#[test]
fn writes_resume_after_a_delete_whose_tombstones_nearly_fill_the_quota() {
    let cluster = start(&[Program::Ours], 0, 4 * MIB);
    let address = cluster.member(0).client();
    let (client, member) = (Client::new(address), Client::new(address));
    (0..73).for_each(|it| assert_eq!(put_sized(&client, &format!("{it:053000}"), 1), Ok(())));
    assert!((0..5000).any(|it| put_sized(&client, &format!("0-{it}"), 50_000).is_err()));
    member.ok("kv/deleterange", r#"{"key":`0`,"range_end":`1`}"#);
    eventually("space", TIMEOUT, || put_sized(&client, "hot", 1).ok());
    overwrite(&[address], 10_000, MIB);
}

#[test]
fn enabling_compact_before_quota_clears_an_existing_space_alarm() {
    let mut cluster = start(&[Program::Ours], 1, 4 * MIB);
    let address = cluster.member(0).client();
    let (client, member) = (Client::new(address), Client::new(address));
    assert!((0..5000).any(|_| put_sized(&client, "hot", 50_000).is_err()));
    eventually("the alarm", TIMEOUT, || {
        member.ok("maintenance/alarm", "{}").get("alarms").cloned()
    });
    read_at(&member, 1);
    cluster.member_mut(0).kill9();
    let server = cluster.specs()[0].clone().set("compact-before-quota", "true").start();
    let (client, member) = (server.connect(), server.connect());
    eventually("space", TIMEOUT, || put_sized(&client, "hot", 50_000).ok());
    read_at(&member, read_at(&member, 0) - 30);
}

/// Puts these keys in one transaction.
fn put_keys(client: &Client, keys: impl Iterator<Item = String>, bytes: usize) {
    let put = |key: String| PutRequest {
        key: key.into(),
        value: vec![7; bytes].into(),
        ..Default::default()
    };
    client.put_all(keys.map(put).collect()).expect("a transaction");
}

/// Starts a member whose database is far above its quota of 6 MiB, as after a burst of writes or
/// after the quota was lowered. `live` and `old` are the size of a value and the size of all values,
/// for keys with these prefixes. The keys with the prefix `old` are deleted, but not compacted.
fn start_far_above_quota(live: (usize, usize), old: (usize, usize)) -> (Cluster, Etcd) {
    const BATCH_BYTES: usize = 100_000;

    let mut cluster = start(&[Program::Ours], 0, 64 * MIB);
    let client = cluster.connect(0).with_timeout(TIMEOUT);
    for (prefix, (value_bytes, total_bytes)) in [("live", live), ("old", old)] {
        for batch in 0..total_bytes / BATCH_BYTES {
            let keys = (0..BATCH_BYTES / value_bytes).map(|it| format!("{prefix}/{batch}/{it}"));
            put_keys(&client, keys, value_bytes);
        }
    }
    client.ok("kv/deleterange", r#"{"key":`old/`,"range_end":`old0`}"#);
    client.put("after", "the tombstones");
    client.ok("maintenance/defragment", "{}");
    cluster.member_mut(0).kill9();

    let spec = cluster.specs()[0].clone().set("quota-backend-bytes", (6 * MIB).to_string());
    (cluster, spec.start())
}

#[test]
fn unused_space_in_the_pages_of_the_history_is_not_taken_for_live_data() {
    for (live_value, old_value) in [(50_000, 50_000), (100_000, 1_000), (800, 5_000)] {
        let (_cluster, server) =
            start_far_above_quota((live_value, 4 * MIB), (old_value, 30 * MIB));
        let client = server.connect().with_timeout(TIMEOUT);
        eventually(&format!("space after values of {old_value} bytes"), TIMEOUT, || {
            put_sized(&client, "hot", 1).ok()
        });
    }
}

#[test]
fn the_history_is_kept_if_live_data_fills_the_quota_with_the_unused_space_in_its_pages() {
    let (_cluster, server) = start_far_above_quota((1_000, 5 * MIB), (100_000, 45 * MIB));
    server.wait_log("fill the quota, so", TIMEOUT);
    read_at(&server.connect(), 1);
}

#[test]
fn half_empty_pages_do_not_fill_the_quota() {
    let cluster = start(&[Program::Ours], 0, 4 * MIB);
    let client = cluster.connect(0).with_timeout(TIMEOUT);

    // Half of the keys in each page stay, and the others become history. In the end, the live keys
    // take 58 % of the quota.
    for round in 0..180 {
        let key = |number: usize| match number % 2 {
            0 => format!("live/{round}/{number}"),
            _ => format!("hot/{number}"),
        };
        put_keys(&client, (0..60).map(key), 400);
    }
    assert!(client.ok("maintenance/alarm", "{}")["alarms"].is_null());
}

#[test]
fn puts_that_fit_pass_while_the_history_of_a_large_delete_is_compacted() {
    // With this interval, the compaction takes minutes, as it does for a large store.
    let cluster = Cluster::with_options(
        "quota-delete",
        &[Program::Ours],
        &[
            ("compact-before-quota", "true"),
            ("quota-backend-bytes", &(4 * MIB).to_string()),
            ("compaction-batch-limit", "100"),
            ("compaction-sleep-interval", "2s"),
        ],
    );
    let client = cluster.connect(0);
    for batch in 0..66 {
        put_keys(&client, (0..100).map(|number| format!("k/{batch}/{number:0200}")), 1);
    }
    client.ok("kv/deleterange", r#"{"key":`k/`,"range_end":`k0`}"#);

    // This is the timeout of `etcdctl`.
    let client = client.with_timeout(Duration::from_secs(5));
    eventually("a compaction", TIMEOUT, || {
        assert_eq!(put_sized(&client, "small", 10), Ok(()));
        cluster.member(0).log().contains(COMPACTED).then_some(())
    });
    (0..20).for_each(|_| assert_eq!(put_sized(&client, "small", 10), Ok(())));
}

#[test]
fn doctor_says_how_much_history_is_left_until_the_retention_applies_again() {
    let cluster = start(&[Program::Ours], 0, 4 * MIB);
    let note = || {
        let doctor = cluster.etcdctl().run(&["doctor"]).stdout;
        doctor.split_once("note [short-history]").map(|(_, note)| note.to_owned())
    };
    assert_eq!(note(), None);

    overwrite(&[cluster.member(0).client()], 50_000, 6 * MIB);
    let left = eventually("the note", TIMEOUT, note);
    assert!(left.contains(" revisions since revision ") && left.contains(", or "), "{left}");

    let client = cluster.connect(0);
    client.compact(client.put("last", "v")).expect("a compaction");
    assert_eq!(note(), None);
}
