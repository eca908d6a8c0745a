//! Tests that members stay within little memory, however much is written.

use std::io::{Read as _, Write as _};
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use e2e::mount::{run, with_own_mounts};
use e2e::slow_syncs::SlowSyncs;
use e2e::v3::json::parse;
use e2e::v3::typed;
use e2e::{Client, Cluster, Etcd, Program, TempDir, eventually, http, metrics};
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{RangeRequest, WatchCreateRequest, WatchRequest, WatchResponse};

const MEMORY_KIB: u64 = 256 * 1024;
const VALUE_BYTES: usize = 512 * 1024;
const TIMEOUT: Duration = Duration::from_secs(120);

/// Returns the peak memory of the process, excluding the pages of its binary.
pub(super) fn peak_kib(etcd: &Etcd) -> u64 {
    etcd.process_status("VmHWM:") - etcd.process_status("RssFile:")
}

/// Runs `test` on a machine that seems to have [`MEMORY_KIB`].
pub(crate) fn with_little_memory(test: impl FnOnce() + Send) {
    with_memory(MEMORY_KIB, test);
}

/// Runs `test` on a machine that seems to have this much memory. Nothing enforces that.
pub(super) fn with_memory(kib: u64, test: impl FnOnce() + Send) {
    with_own_mounts(|| {
        let directory = TempDir::new("memory-machine");
        let machine = directory.path().join("meminfo");
        std::fs::write(&machine, format!("MemTotal: {kib} kB\n")).expect("write");
        run(Command::new("mount").arg("--bind").arg(&machine).arg("/proc/meminfo"));
        test();
    });
}

#[test]
fn members_stay_within_256_mib_while_a_follower_catches_up() {
    with_little_memory(|| {
        let mut cluster = Cluster::start("memory", Program::Ours, 3);
        let leader = cluster.wait_leader(TIMEOUT);
        let away = (leader + 1) % 3;
        cluster.member_mut(away).kill9();
        let client = cluster.connect(leader);
        let (value, mut revision) = (Bytes::from(vec![b'x'; VALUE_BYTES]), 0);
        for number in 0..560 {
            let put = || client.try_put(format!("k{}", number % 56), value.clone()).ok();
            revision = eventually("a put", TIMEOUT, put);
            if number % 56 == 0 {
                client.compact(revision).expect("a compaction");
            }
        }
        cluster.member_mut(away).restart();
        let late = cluster.connect(away);
        let request = RangeRequest { key: "k".into(), ..RangeRequest::default() };
        eventually("the follower to catch up", TIMEOUT, || {
            late.range(&request).ok().filter(|it| typed::revision(&it.header) >= revision)
        });
        let peaks: Vec<u64> = cluster.members().iter().map(peak_kib).collect();
        assert!(peaks.iter().all(|peak| *peak < MEMORY_KIB), "{peaks:?} KiB");
    });
}

/// The response exceeds the free memory, and reading it takes longer than a reservation lasts.
#[test]
fn a_watcher_gets_the_previous_values_of_a_large_delete_from_a_slow_disk() {
    const KEYS: usize = 260;
    with_little_memory(|| {
        let mut cluster = Cluster::start("slow-events", Program::Ours, 1);
        let client = cluster.connect(0);
        for number in 0..KEYS {
            client.put(format!("k{number}"), vec![1; VALUE_BYTES]);
        }
        client.ok("kv/deleterange", r#"{"key":`k`,"range_end":`l`}"#);
        let create = WatchCreateRequest {
            key: "k".into(),
            range_end: "l".into(),
            start_revision: client.revision(),
            prev_kv: true,
            ..Default::default()
        };
        cluster.member_mut(0).kill9();
        cluster.member_mut(0).restart();
        let client = cluster.connect(0);
        let _disk = SlowSyncs::with_slow_reads(cluster.member(0).id(), 8);
        let mut watch = client.stream("/etcdserverpb.Watch/Watch", &[]);
        watch.send(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
        assert!(watch.next::<WatchResponse>().created);
        let events = watch.next_within::<WatchResponse>(TIMEOUT).events;
        assert_eq!(events.iter().filter(|event| event.prev_kv.is_some()).count(), KEYS);
    });
}

#[test]
fn a_client_that_leaks_watches_is_limited_and_reported() {
    with_little_memory(|| {
        let cluster = Cluster::start("leak", Program::Ours, 1);
        let member = cluster.member(0);
        let clients = [(); 2].map(|()| member.connect());
        let [mut leaking, mut other] =
            clients.each_ref().map(|it| it.stream("/etcdserverpb.Watch/Watch", &[]));
        let is_created = |stream: &mut e2e::v3::Stream| {
            let create =
                WatchCreateRequest { key: vec![1; VALUE_BYTES].into(), ..Default::default() };
            stream.send(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
            !stream.next::<WatchResponse>().canceled
        };
        let count = (0..400).position(|_| !is_created(&mut leaking));
        assert!(count > Some(63), "{count:?}");
        assert!(is_created(&mut other));
        member.wait_log(r#""resource":"watch-memory","outcome":"rejected""#, TIMEOUT);
        let metrics = metrics::page(member.client());
        assert!(metrics.contains(r#"outcome="rejected",resource="watch-memory",user=""} 1"#));
        let tool = cluster.etcdctl();
        let top = std::thread::spawn(move || tool.ok(&["top"]));
        eventually("top", TIMEOUT, || {
            (!is_created(&mut leaking) && top.is_finished()).then_some(())
        });
        let top = top.join().expect("no panic");
        assert!(top.contains("rejected      watch-memory     127."), "{top}");
        eventually("doctor's note", TIMEOUT, || {
            is_created(&mut leaking);
            let doctor = cluster.etcdctl().run(&["doctor"]);
            let parts = ["healthy: ", "rejected (watch-memory): 127.", "remedy: Cancel unused"];
            parts.iter().all(|it| doctor.stdout.contains(it)).then(|| doctor.success())
        });
    });
}

#[test]
fn stalled_v2_uploads_are_dropped_when_memory_is_short() {
    with_little_memory(|| {
        let cluster = Cluster::start("stalled", Program::Ours, 1);
        let server = cluster.member(0).client();
        let form = format!("value={}", "v".repeat(3 << 20));
        let set = |key| http::form(server, "PUT", &format!("/v2/keys/{key}"), &form).expect("set");
        let stall = |request: String| {
            let mut stream = http::connect(server).expect("connect");
            stream.write_all(request.as_bytes()).expect("send");
            stream
        };
        assert_eq!(set(0).status, 201);
        let head =
            "Host: a\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: 9000000";
        let _senders = [(); 12].map(|()| {
            stall(format!("PUT /v2/keys/a HTTP/1.1\r\n{head}\r\n\r\n{}", &form[..50_000]))
        });
        let has_closed = || {
            cluster
                .member(0)
                .log()
                .contains(r#"request-memory","outcome":"disconnected"#)
                .then_some(())
        };
        eventually("a closed sender", TIMEOUT, || {
            assert_eq!(set(0).status, 200);
            has_closed()
        });
    });
}

#[test]
fn stalled_readers_are_dropped_only_when_memory_is_short() {
    with_little_memory(|| {
        let cluster = Cluster::start("readers", Program::Ours, 1);
        let member = cluster.member(0);
        let writer = member.connect();
        // A list of overwritten values has its own copy of them.
        for key in (0..40).chain(0..40) {
            writer.try_put(format!("{key}"), vec![0; VALUE_BYTES]).expect("put");
        }
        let body = r#"{"key":"AA==","range_end":"AA==","revision":41}"#;
        let mut stalled = Vec::new();
        while !member.log().contains(r#"response-memory","outcome":"disconnected"#) {
            let mut stream = http::connect(member.client()).expect("connect");
            let head = "POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length";
            write!(stream, "{head}: {}\r\n\r\n{body}", body.len()).expect("send");
            let mut status = [0; 12];
            stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
            stream.read_exact(&mut status).expect("the response begins");
            assert_eq!(&status, b"HTTP/1.1 200");
            assert!(peak_kib(member) < MEMORY_KIB);
            stalled.push(stream);
        }
        assert!(stalled.len() > 3, "{}", stalled.len());
    });
}

#[test]
fn idle_connections_keep_no_copy_of_a_large_response() {
    with_little_memory(|| {
        let cluster = Cluster::start("copies", Program::Ours, 1);
        let server = cluster.member(0).client();
        Client::new(server).try_put("k", vec![0; 2 * VALUE_BYTES]).expect("put");
        let get = |_| {
            let mut stream = http::connect(server).expect("connect");
            let head = "POST /v3/kv/range HTTP/1.1\r\nHost: a\r\nContent-Length: 14";
            write!(stream, "{head}\r\n\r\n{{\"key\":\"aw==\"}}").expect("send");
            stream.read_exact(&mut vec![0; 8 * VALUE_BYTES / 3]).expect("read");
            stream
        };
        let _open: Vec<_> = (0..200).map(get).collect();
        let peak = peak_kib(cluster.member(0));
        assert!(peak < MEMORY_KIB, "{peak} KiB");
    });
}

#[test]
fn low_memory_limits_thread_pools_unless_the_cores_flag_is_set() {
    with_little_memory(|| {
        for (variable, flag, cores) in [("3", "0", 3), ("64", "0", 4), ("3", "9", 9)] {
            let sandbox = e2e::Sandbox::new("cores");
            let etcd =
                sandbox.single("m").env("GOMAXPROCS", variable).env("ETCD_CORES", flag).start();
            etcd.wait_log("ready to serve client requests", TIMEOUT);
            let log = etcd.log();
            let line =
                log.lines().find(|it| it.contains("sized the thread pools")).expect("a line");
            assert_eq!(parse(line)["cores"], cores);
        }
    });
}
