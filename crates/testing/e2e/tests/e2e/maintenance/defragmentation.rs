//! Defragmentation of a running member.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::v3::json::number;
use e2e::{Client, Cluster, Program, SetAtEnd, TIMEOUT, eventually};
use serde_json::{Value, json};

use super::{purge, put_request};

#[test]
fn defragmenting_shrinks_the_file_while_writes_continue() {
    let mut cluster = Cluster::with_options("defragment", &[Program::Ours], &[]);
    let member = cluster.connect(0);
    for number in 0..200 {
        member.ok("kv/put", put_request(&format!("old{number}"), 100_000));
        member.ok("kv/put", put_request(&format!("kept{number}"), 5_000));
    }
    purge(&member);
    let file = cluster.specs()[0].data_dir().join("member/snap/db");
    let size = || file.metadata().expect("the database").len();
    assert!(size() > 20_000_000);
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                member.ok("kv/put", put_request("busy", 10));
            }
        });
        let _done = SetAtEnd(&is_done);
        member.ok("maintenance/defragment", "{}");
    });
    let after = member.status();
    let free = number(&after["dbSize"]) - number(&after["dbSizeInUse"]);
    assert!(size() <= 4 << 20 && free < 1 << 20, "{} bytes: {after}", size());
    let hash = member.ok("maintenance/hash", "{}");
    cluster.member_mut(0).kill_and_restart();
    let member = cluster.connect(0);
    assert_eq!(member.ok("maintenance/hash", "{}")["hash"], hash["hash"]);
    assert_eq!(
        member.ok("kv/range", r#"{"key":`k`,"range_end":`l`,"count_only":true}"#)["count"],
        "200"
    );
}

/// Puts the keys `k00000`, `k00001` and so on, 50 at a time, until the quota refuses or there are
/// `keys_max`. Then deletes every other one, and returns the revision.
fn fill_and_halve(member: &Client, keys_max: usize) -> Value {
    let txn = |operation: &str, numbers: &mut dyn Iterator<Item = usize>, bytes| {
        let request = |number| match bytes {
            0 => format!(r#"{{"key":`k{number:05}`}}"#),
            _ => put_request(&format!("k{number:05}"), bytes),
        };
        let all: Vec<_> =
            numbers.map(|it| format!(r#"{{"{operation}":{}}}"#, request(it))).collect();
        member.call("kv/txn", format!(r#"{{"success":[{}]}}"#, all.join(",")))
    };
    let firsts = (0..keys_max).step_by(50);
    let is_put = |first: &usize| txn("request_put", &mut (*first..first + 50), 700)["code"] != 8;
    let firsts: Vec<_> = firsts.take_while(is_put).collect();
    for first in firsts {
        let deleted = txn("request_delete_range", &mut (first..first + 50).step_by(2), 0);
        assert!(deleted["code"].is_null(), "{deleted}");
    }
    member.status()["header"]["revision"].clone()
}

#[test]
fn a_full_store_accepts_writes_again_after_half_of_its_keys_are_deleted() {
    let options = [("quota-backend-bytes", "2000000"), ("quota-alarm", "manual")];
    // Without `physical`, the defragmentation has to wait for the compaction.
    for physical in [true, false] {
        let cluster = Cluster::with_options("half-empty", &[Program::Ours], &options);
        let member = cluster.connect(0);
        let revision = fill_and_halve(&member, 90_000);
        let full = member.ok("kv/range", r#"{"key":`k`,"range_end":`l`,"count_only":true}"#);
        eventually("the alarm", TIMEOUT, || member.status().get("errors").cloned());
        member.ok("kv/compaction", json!({"revision": revision, "physical": physical}));
        member.ok("maintenance/defragment", "{}");
        let after = member.status();
        assert!(
            number(&after["dbSize"]) < number(&full["count"]) * 900 + 150_000,
            "{after} {full}"
        );
        let id = &after["header"]["member_id"];
        member.ok("maintenance/alarm", json!({"action": 2, "memberID": id, "alarm": 1}));
        member.ok("kv/put", put_request("new", 100_000));
    }
}

#[cfg(feature = "real")]
#[test]
fn a_defragmented_database_is_at_most_ten_percent_larger_than_with_go() {
    let [ours, go] = [Program::Ours, Program::GoEtcd351].map(|program| {
        let mut cluster = Cluster::with_options("as-small-as-go", &[program], &[]);
        let member = cluster.connect(0);
        let revision = fill_and_halve(&member, 3000);
        member.ok("kv/compaction", json!({"revision": revision, "physical": true}));
        member.ok("maintenance/defragment", "{}");
        let size = number(&member.status()["dbSize"]);
        cluster.member_mut(0).kill9();
        // This command runs bbolt's own check of all pages.
        let mut check = std::process::Command::new(Program::GoEtcdutl351.path());
        let db = cluster.specs()[0].data_dir().join("member/snap/db");
        check.args(["snapshot", "status"]).arg(db);
        let checked = e2e::etcdctl::run(check, "", TIMEOUT);
        assert_eq!(checked.exit, e2e::Exit::Code(0), "{checked:?}");
        size
    });
    assert!(ours < go * 11 / 10, "{ours} bytes, with Go {go}");
}
