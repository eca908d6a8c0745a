//! Tests requests whose responses are about as large as a member's memory, or larger.

use std::time::{Duration, Instant};

use e2e::v3::typed::{self, WATCH, with_prefix};
use e2e::{Client, Cluster, Etcd, Program, eventually};
use nix::sys::signal::Signal;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
    WatchCreateRequest, WatchRequest, WatchResponse,
};

use super::memory::{peak_kib, with_memory};

const MEMORY_KIB: u64 = 128 * 1024;
/// Together the values take a quarter more than the memory.
const KEYS: usize = 320;
const VALUE_BYTES: usize = 512 * 1024;
const TIMEOUT: Duration = Duration::from_secs(60);
const WAS_APPLIED: &str = "response is too large, ask for fewer keys; the write was applied";

/// Writes the keys `k000` to `k319`, and returns a client that waits long enough for all of them.
fn fill(member: &Etcd) -> Client {
    let client = member.connect().with_timeout(TIMEOUT);
    for number in 0..KEYS {
        let put = || client.try_put(format!("k{number:03}"), vec![1; VALUE_BYTES]).ok();
        eventually("a put", TIMEOUT, put);
    }
    client
}

fn txn(operations: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = operations.into_iter().map(|request| RequestOp { request: Some(request) });
    TxnRequest { success: success.collect(), ..TxnRequest::default() }
}

fn put(key: &'static str) -> Request {
    Request::RequestPut(PutRequest { key: key.into(), value: "v".into(), ..PutRequest::default() })
}

/// Returns a transaction that writes the first `count` keys again with their values.
fn keep_values(count: usize) -> TxnRequest {
    txn((0..count).map(|number| {
        let key = format!("k{number:03}").into();
        Request::RequestPut(PutRequest { key, ignore_value: true, ..PutRequest::default() })
    }))
}

fn delete(prefix: &str, prev_kv: bool) -> DeleteRangeRequest {
    let RangeRequest { key, range_end, .. } = with_prefix(prefix);
    DeleteRangeRequest { key, range_end, prev_kv }
}

#[track_caller]
fn assert_within_memory(member: &Etcd) {
    assert!(peak_kib(member) < MEMORY_KIB, "{} KiB", peak_kib(member));
}

#[test]
fn a_write_whose_response_cannot_fit_is_applied_by_all_members_and_exhausts_none() {
    with_memory(MEMORY_KIB, || {
        let programs = [Program::Ours, Program::Ours, Program::GoEtcd37];
        let mut cluster =
            Cluster::with_options("large-responses", &programs, &[("election-timeout", "3000")]);
        let client = fill(cluster.member(0));

        let error = client.txn(&txn([put("marker"), Request::RequestRange(with_prefix("k"))]));
        assert!(error.expect_err("no room").message.ends_with(WAS_APPLIED));
        assert_eq!(client.get("marker"), "v");

        // These responses fit, although their values are on disk.
        let list = txn([put("k310"), Request::RequestRange(with_prefix("k31")), put("k311")]);
        let Some(Response::ResponseRange(listed)) =
            client.txn(&list).expect("a transaction").responses.remove(1).response
        else {
            panic!("no list");
        };
        let sizes = listed.kvs.iter().map(|pair| typed::pair(pair).value.len());
        assert!(sizes.eq([1].into_iter().chain([VALUE_BYTES; 9])));
        assert_eq!(client.delete(&delete("k30", true)).expect("a delete").prev_kvs.len(), 10);

        let error = client.delete(&delete("k", true));
        assert!(error.expect_err("no room").message.ends_with(WAS_APPLIED));
        assert_eq!(client.count("k"), Ok(0));

        cluster.wait_applied();
        cluster.members()[..2].iter().for_each(assert_within_memory);
        cluster.member_mut(1).kill_and_restart();
        cluster.wait_applied();
        assert_within_memory(cluster.member(1));

        let hash = |member: &Client| member.ok("maintenance/hashkv", "{}")["hash"].clone();
        let hashes = Vec::from_iter(cluster.connect_all().iter().map(hash));
        assert!(hashes[0].is_number() && hashes.iter().all(|it| *it == hashes[0]), "{hashes:?}");
    });
}

#[test]
fn a_revision_that_cannot_fit_ends_only_the_watchers_that_need_all_of_it() {
    let create = |watch_id, key: &'static str, end: &'static str, prev_kv, start_revision| {
        let (key, range_end) = (key.into(), end.into());
        let create = WatchCreateRequest {
            key,
            range_end,
            watch_id,
            prev_kv,
            start_revision,
            ..Default::default()
        };
        WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
    };
    with_memory(MEMORY_KIB, || {
        let cluster = Cluster::start("large-revision", Program::Ours, 1);
        let client = fill(cluster.member(0));
        let deleted_at = client.revision() + 1;

        for is_live in [true, false] {
            let mut stream = client.stream(WATCH, &[]);
            for (id, key, end, prev_kv) in [
                (1, "k", "l", true),
                (2, "k300", "", true),
                (3, "k", "l", false),
                (4, "z", "", true),
            ] {
                stream.send(&create(id, key, end, prev_kv, deleted_at));
            }
            let mut next = || stream.next_within::<WatchResponse>(TIMEOUT);
            let mut responses = Vec::new();
            if is_live {
                (0..4).for_each(|_| assert!(next().created));
                client.delete(&delete("k", false)).expect("a delete");
                client.put("z", "v");
            }
            responses.extend(std::iter::repeat_with(next).filter(|it| !it.created).take(4));
            responses.sort_by_key(|response| response.watch_id);

            let [ended, one_key, all_keys, other] = &responses[..] else { unreachable!() };
            assert_eq!((ended.canceled, ended.compact_revision), (true, deleted_at + 1));
            assert!(
                ended.cancel_reason.contains("do not fit into the member's memory"),
                "{ended:?}"
            );
            let previous = one_key.events[0].prev_kv.as_ref().map(typed::pair).expect("a pair");
            assert_eq!(previous.value.len(), VALUE_BYTES);
            assert_eq!((all_keys.events.len(), other.events.len()), (KEYS, 1));
        }
        assert_within_memory(cluster.member(0));

        // Go's client gives up instead of reconnecting.
        let go = cluster.etcdctl().program(Program::GoEtcdctl37);
        let from = format!("--rev={deleted_at}");
        let watched = go.run(&["watch", "--prefix", "--prev-kv", &from, "k"]);
        assert!(watched.stderr.contains("required revision has been compacted"), "{watched:?}");
    });
}

#[test]
fn a_stream_finds_out_only_once_that_a_revision_cannot_fit() {
    const WATCHERS: usize = 60;
    with_memory(MEMORY_KIB, || {
        let cluster = Cluster::start("nearly-fits", Program::Ours, 1);
        let client = fill(cluster.member(0));

        // These values are less than the limit, so the member first waits some seconds for memory to
        // become free. If it did so for each watcher, the stream would be silent for minutes.
        let (key, range_end) = ("k000".into(), "k245".into());
        let range = DeleteRangeRequest { key, range_end, prev_kv: false };
        let create = WatchCreateRequest {
            key: range.key.clone(),
            range_end: range.range_end.clone(),
            prev_kv: true,
            ..Default::default()
        };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let mut stream = client.stream(WATCH, &[]);
        for _ in 0..WATCHERS {
            stream.send(&create);
            assert!(stream.next_within::<WatchResponse>(TIMEOUT).created);
        }

        client.delete(&range).expect("a delete");
        let began = Instant::now();
        for _ in 0..WATCHERS {
            assert!(stream.next_within::<WatchResponse>(TIMEOUT).canceled);
            assert!(began.elapsed() < TIMEOUT);
        }
    });
}

#[test]
fn a_small_response_is_not_rejected_for_the_size_of_what_it_looks_at() {
    with_memory(MEMORY_KIB, || {
        let cluster = Cluster::start("small-responses", Program::Ours, 1);
        let client = fill(cluster.member(0));
        let all = with_prefix("k");

        let (sort_order, sort_target) = (SortOrder::Descend.into(), SortTarget::Value.into());
        let largest = RangeRequest { sort_order, sort_target, limit: 1, ..all.clone() };
        assert_eq!(client.range(&largest).expect("the largest value").kvs.len(), 1);

        let (key, range_end) = (all.key.clone(), all.range_end.clone());
        let result = CompareResult::Greater.into();
        let is_not_empty = Compare {
            key,
            range_end,
            result,
            target: CompareTarget::Value.into(),
            target_union: Some(TargetUnion::Value("".into())),
        };
        let check = TxnRequest { compare: vec![is_not_empty], ..TxnRequest::default() };
        assert!(client.txn(&check).expect("a comparison").succeeded);

        let failure = txn([Request::RequestRange(all.clone())]).success;
        assert!(
            client.txn(&TxnRequest { failure, ..txn([put("marker")]) }).expect("a put").succeeded
        );

        let revision = client.revision();
        client.delete(&delete("k", false)).expect("a delete");
        let old_keys = RangeRequest { revision, keys_only: true, ..all };
        assert_eq!(client.range(&old_keys).expect("the old keys").kvs.len(), KEYS);
        assert_within_memory(cluster.member(0));
    });
}

#[test]
fn a_transaction_that_would_write_more_than_the_memory_again_is_rejected_before_it_is_applied() {
    with_memory(MEMORY_KIB, || {
        let cluster =
            Cluster::with_options("kept-values", &[Program::Ours], &[("max-txn-ops", "400")]);
        let client = fill(cluster.member(0));
        let revision = client.revision();

        let error = client.txn(&keep_values(KEYS)).expect_err("no room");
        assert_eq!(error.message, "etcdserver: request is too large");
        client.txn(&keep_values(20)).expect("these values fit");
        assert_eq!(client.revision(), revision + 1);

        // Only the branch that runs counts, at any depth.
        let if_exists = |key: &'static str| {
            let exists = Compare {
                key: key.into(),
                result: CompareResult::Greater.into(),
                target: CompareTarget::Version.into(),
                target_union: Some(TargetUnion::Version(0)),
                ..Compare::default()
            };
            let failure = txn([put("marker")]).success;
            TxnRequest { compare: vec![exists], failure, ..keep_values(KEYS) }
        };
        let nested = |inner| txn([Request::RequestTxn(inner)]);
        for request in [if_exists("missing"), nested(if_exists("missing"))] {
            client.txn(&request).expect("the small branch fits");
        }
        for request in [if_exists("k000"), nested(if_exists("k000"))] {
            assert_eq!(client.txn(&request).expect_err("no room").message, error.message);
        }

        // A transaction that would write nothing gets its own error.
        let missing_key = client.txn(&keep_values(KEYS + 1)).expect_err("no such key");
        assert_eq!(missing_key.message, "etcdserver: key not found");
        client.ok(
            "maintenance/alarm",
            r#"{"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}"#,
        );
        for count in [KEYS, KEYS + 1] {
            let no_space = client.txn(&keep_values(count)).expect_err("an alarm");
            assert_eq!(no_space.message, "etcdserver: mvcc: database space exceeded");
        }
        assert_eq!(client.revision(), revision + 3);
        assert_within_memory(cluster.member(0));
    });
}

/// Fills the store and runs `then` on the leader while a follower is paused. Returns the error that
/// this follower has for a transaction that writes all values again.
fn error_of_lagging_follower(then: impl FnOnce(&Client) + Send) -> String {
    let mut message = String::new();
    with_memory(MEMORY_KIB, || {
        let options = [("max-txn-ops", "400"), ("election-timeout", "3000"), ("bcrypt-cost", "4")];
        let mut cluster = Cluster::with_options("lagging", &[Program::Ours; 3], &options);
        let leader = cluster.wait_leader(TIMEOUT);
        let follower = (leader + 1) % 3;
        let behind = cluster.connect(follower).with_timeout(TIMEOUT);
        behind.put("marker", "v");

        cluster.member_mut(follower).signal(Signal::SIGSTOP);
        then(&fill(cluster.member(leader)));
        cluster.member_mut(follower).signal(Signal::SIGCONT);
        message = behind.txn(&keep_values(KEYS)).expect_err("not applied").message;
    });
    message
}

/// The follower may take too long to catch up. The transaction is then not proposed either.
const TIMED_OUT: &str = "etcdserver: request timed out";

#[test]
fn a_follower_that_lacks_the_values_does_not_let_such_a_transaction_through() {
    let error = error_of_lagging_follower(|_| {});
    assert!([TIMED_OUT, "etcdserver: request is too large"].contains(&error.as_str()), "{error}");
}

#[test]
fn such_a_rejection_tells_nothing_to_a_client_that_has_lost_its_access_meanwhile() {
    let error = error_of_lagging_follower(|leader| drop(leader.enable_auth()));
    assert!(!error.contains("too large"), "{error}");
}
