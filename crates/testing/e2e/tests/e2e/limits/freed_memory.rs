//! Tests that a member holds no more memory than it needs.

use std::time::Duration;

use e2e::{Sandbox, eventually};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{RangeRequest, RequestOp, TxnRequest};

const VALUE_KIB: usize = 512;
/// The number of times that one reply contains the value.
const COPIES: usize = 100;
/// Enough work for the member to look at its memory afterwards, however fast it is.
const REPLIES: usize = 4;
/// Less than the 10 s after which an unused thread ends, which makes the allocator return memory too.
const TIMEOUT: Duration = Duration::from_secs(7);

#[test]
fn an_idle_member_returns_the_memory_of_a_large_response() {
    let sandbox = Sandbox::new("freed");
    let etcd = sandbox.single("f").start();
    let pages = std::fs::read_to_string(format!("/proc/{}/smaps_rollup", etcd.id())).expect("sums");
    let huge = pages.lines().find_map(|line| line.strip_prefix("AnonHugePages:"));
    assert_eq!(huge.map(str::trim), Some("0 kB"), "a small member has no huge pages");
    let client = etcd.connect();
    let revision = client.try_put("k", vec![b'v'; VALUE_KIB * 1024]).expect("a put");
    // Only old values are copied for a reply.
    client.put("k", "new");
    let before_kib = etcd.process_status("VmRSS:");
    let reply_kib = (COPIES * VALUE_KIB) as u64;

    let get = Request::RequestRange(RangeRequest {
        key: "k".into(),
        revision,
        ..RangeRequest::default()
    });
    let success = vec![RequestOp { request: Some(get) }; COPIES];
    let request = TxnRequest { success, ..TxnRequest::default() };
    for _ in 0..REPLIES {
        client.txn(&request).expect("a transaction");
    }
    assert!(etcd.process_status("VmHWM:") > before_kib + reply_kib / 2, "the reply took no memory");
    eventually("the memory is returned", TIMEOUT, || {
        (etcd.process_status("VmRSS:") < before_kib + reply_kib / 4).then_some(())
    });
}

#[test]
fn huge_pages_are_used_only_while_loading_a_large_database() {
    let has_huge_pages = std::fs::exists("/sys/kernel/mm/transparent_hugepage").expect("sysfs");
    let sandbox = Sandbox::new("huge");
    let mut etcd = sandbox.single("h").start();
    for (database_mib, is_large) in [(127, false), (128, true)] {
        etcd.terminate();
        let path = etcd.spec().data_dir().join("member/snap/db");
        let database = std::fs::File::options().write(true).open(path).expect("the database");
        database.set_len(database_mib << 20).expect("a longer file");
        etcd.restart();
        let maps = std::fs::read_to_string(format!("/proc/{}/smaps", etcd.id())).expect("maps");
        let was_advised = maps.lines().any(|it| it.starts_with("VmFlags:") && it.contains(" hg"));
        assert_eq!(was_advised, is_large && has_huge_pages, "{database_mib} MiB");
        assert_eq!(etcd.process_status("THP_enabled:"), 0, "{database_mib} MiB");
    }
}
