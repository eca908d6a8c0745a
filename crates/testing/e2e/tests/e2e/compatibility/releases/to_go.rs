//! Go's 3.4 and 3.5 start on a directory that ours has bootstrapped. Later
//! releases need `etcdutl migrate` for that, which `directories` tests.

use std::sync::atomic::{AtomicUsize, Ordering};

use e2e::v3::json::number;
use e2e::{Etcd, Program, TIMEOUT, eventually, http};
use proto::etcdserverpb::{PutRequest, PutResponse};

use super::contents::{self, Contents};
use super::{SHORT_LOG, on_copy, start_with, swap, v2};

const GO: [Program; 2] = [Program::GoEtcd34, Program::GoEtcd351];

for_releases!(data_survives_switching_to_go_and_back: go_34 = GoEtcd34, go_35 = GoEtcd351);

#[test]
fn go_reads_a_new_stopped_or_crashed_etch_directory() {
    let mut cluster = start_with("release-to-go", &[Program::Ours], &[]);
    let ours = cluster.member_mut(0);
    // Without a `.snap` file, Go replays the whole log, although the database has its effects.
    let early = contents::write(ours, "early", true);
    ours.kill9();
    assert_eq!(count_files(ours, "snap"), 0);
    assert_go_serves(ours, &early);

    *ours = ours.spec().clone().set_all(&SHORT_LOG).start();
    let stopped = contents::write(ours, "stopped", true);
    let _ = ours.terminate();
    assert!(count_files(ours, "snap") > 0);
    assert_go_serves(ours, &stopped);

    ours.restart();
    let before = contents::write(ours, "killed", true);
    ours.connect().put("last", "words");
    ours.kill9();
    let killed = Contents::of(&on_copy(ours, Program::Ours).start());
    assert_eq!((killed.revision, &killed.v2), (before.revision + 1, &before.v2));
    assert_go_serves(ours, &killed);
}

#[track_caller]
fn assert_go_serves(ours: &Etcd, expected: &Contents) {
    for program in GO {
        let go = on_copy(ours, program).set("force-new-cluster", "true").start();
        assert_eq!(&Contents::of(&go), expected, "{program:?}");
        go.connect().put("go", "on");
        assert_eq!(v2(&go, "PUT", "go", "value=on").status, 201);
    }
}

fn data_survives_switching_to_go_and_back(go: Program) {
    let mut cluster = start_with("release-round-trip", &[Program::Ours], &SHORT_LOG);
    let member = cluster.member_mut(0);
    contents::write(member, "ours", true);
    swap(member, go);
    contents::write(member, "go", true);
    member.connect().ok("maintenance/defragment", "{}");
    member.connect().put("after", "defrag");
    let of_go = Contents::of(member);
    swap(member, Program::Ours);
    assert_eq!(Contents::of(member), of_go);
    let of_ours = contents::write(member, "back", true);
    member.kill_and_restart();
    let _ = member.terminate();
    *member = member.spec().clone().program(go).unset("snapshot-count").start();
    assert_eq!(Contents::of(member), of_ours);

    // Ours keeps v2 keys in the database, with the log index up to which they are valid. While
    // clients write only v2 keys, Go's 3.4 leaves the database alone, and those rows become old.
    for number in 0..20 {
        assert!(v2(member, "PUT", &format!("back/list/e{number}"), "value=of+go").status < 300);
    }
    let only_v2 = Contents::of(member);
    for _ in 0..2 {
        member.kill9();
        swap(member, Program::Ours);
        assert_eq!(Contents::of(member), only_v2);
    }
}

#[test]
fn go_and_etch_recover_the_same_data_after_a_crash() {
    const WRITES_MIN: usize = 30;
    let mut cluster = start_with("release-busy", &[Program::Ours], &SHORT_LOG);
    let ours = cluster.member_mut(0);
    contents::write(ours, "quiet", true);
    let (server, client) = (ours.client(), ours.connect());
    let counts = [AtomicUsize::new(0), AtomicUsize::new(0)];
    let write = |count: &AtomicUsize, write: &dyn Fn(usize) -> bool| {
        while write(count.load(Ordering::Relaxed)) {
            count.fetch_add(1, Ordering::Relaxed);
        }
    };
    let v3_write =
        |it| client.call("kv/put", format!(r#"{{"key":`busy/{it:06}`}}"#))["code"].is_null();
    let v2_write = |it| {
        let reply = http::form(server, "PUT", &format!("/v2/keys/busy/{it}"), "value=v");
        reply.is_ok_and(|reply| reply.status == 201)
    };
    std::thread::scope(|scope| {
        scope.spawn(|| write(&counts[0], &v3_write));
        scope.spawn(|| write(&counts[1], &v2_write));
        let is_enough = |count: &AtomicUsize| count.load(Ordering::Relaxed) >= WRITES_MIN;
        let is_busy = e2e::until(TIMEOUT, || counts.iter().all(is_enough).then_some(()));
        ours.kill9();
        is_busy.expect("writes through both APIs");
    });
    let [v3_count, v2_count] = counts.map(AtomicUsize::into_inner);
    let found = [Program::Ours, GO[0], GO[1]].map(|program| {
        let member = on_copy(ours, program).start();
        let range = format!(r#"{{"key":`busy/`,"range_end":`busy/{v3_count:06}`}}"#);
        let read = member.connect().ok("kv/range", range);
        assert_eq!(number(&read["count"]), v3_count as u64, "{program:?}");
        let has = |it| v2(&member, "GET", &format!("busy/{it}"), "").status == 200;
        assert!((0..v2_count).all(has), "{program:?}");
        Contents::of(&member)
    });
    assert!(found.iter().all(|it| *it == found[0]), "{found:?}");
}

/// Each program writes more than a segment of the log holds, so the other must read several files.
#[test]
fn go_and_etch_read_each_others_multi_segment_wals() {
    let mut cluster = start_with("release-cut", &[Program::Ours], &[("snapshot-count", "20")]);
    let member = cluster.member_mut(0);
    let value = "0123456789abcdef".repeat(90_000).into();
    let large = PutRequest { key: "large".into(), value, ..PutRequest::default() };
    for (tag, next) in [("ours", Program::GoEtcd351), ("go", Program::Ours)] {
        let (client, segments) = (member.connect(), count_files(member, "wal"));
        eventually("another segment", 5 * TIMEOUT, || {
            let _: PutResponse = client.unary("/etcdserverpb.KV/Put", &large).expect("a write");
            (count_files(member, "wal") > segments).then_some(())
        });
        member.connect().put("large", "no longer");
        let expected = contents::write(member, tag, true);
        swap(member, next);
        assert_eq!(Contents::of(member), expected, "{next:?}");
    }
}

/// Counts the files with the extension `kind` in the directory of that name.
fn count_files(member: &Etcd, kind: &str) -> usize {
    let files = member.spec().data_dir().join("member").join(kind).read_dir().expect("a directory");
    files.flatten().filter(|file| file.path().extension().is_some_and(|it| it == kind)).count()
}
