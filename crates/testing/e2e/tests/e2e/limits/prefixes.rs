//! Tests `etcdctl limit`, and how a full store names its cause.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::etcd::START_TIMEOUT;
use e2e::v3::json::parse;
use e2e::v3::typed::{TXN_OPS, prefix_end, with_key};
use e2e::{Api, Client, Cluster, Etcdctl, Program, SetAtEnd, eventually, metrics};
use nix::sys::signal::Signal;
use prost::Message as _;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(60);
const FREQUENT_SNAPSHOTS: [(&str, &str); 2] =
    [("snapshot-count", "5"), ("snapshot-catchup-entries", "1")];

#[track_caller]
fn run(etcdctl: &Etcdctl, line: &str) -> String {
    etcdctl.ok(&Vec::from_iter(line.split(' ')))
}

fn put(key: String, bytes: usize) -> PutRequest {
    PutRequest { key: key.into(), value: vec![b'v'; bytes].into(), ..PutRequest::default() }
}

fn delete(key: &str, is_prefix: bool) -> DeleteRangeRequest {
    let range_end = if is_prefix { prefix_end(key.as_bytes()) } else { Vec::new() };
    DeleteRangeRequest { key: key.to_owned().into(), range_end: range_end.into(), prev_kv: false }
}

fn txn(requests: impl IntoIterator<Item = Request>) -> TxnRequest {
    let success = requests.into_iter().map(|request| RequestOp { request: Some(request) });
    TxnRequest { success: success.collect(), ..TxnRequest::default() }
}

#[track_caller]
fn assert_full(client: &Client, key: &str, bytes: usize, prefix: &str) {
    let error = client.try_put(key, vec![b'v'; bytes]).expect_err("a refusal");
    assert!(error.message.contains(&format!("prefix size exceeded: \"{prefix}\"")), "{error:?}");
}

#[test]
fn a_size_refuses_only_growth_and_all_covering_limits_apply() {
    let cluster = Cluster::start("prefix-size", Program::Ours, 1);
    let (client, etcdctl) = (cluster.connect(0), Etcdctl::ours(cluster.endpoints()));
    client.put("/a/old", [0; 6000]);
    run(&etcdctl, "limit set /a/ --size 10kB");
    run(&etcdctl, "limit set /a/b/ --size 1kB");

    assert_full(&client, "/a/new", 5000, "/a/");
    assert_full(&client, "/a/b/new", 2000, "/a/b/");
    assert!(client.put_all(vec![put("/other".into(), 1), put("/a/new".into(), 5000)]).is_err());
    assert_eq!(client.count("/").unwrap(), 1);
    client.put("/a", [0; 50_000]);

    // A transaction's deletes make room, but not with the keys that it puts again.
    let replace = |deleted: DeleteRangeRequest, keys: &[&str]| {
        let puts = keys.iter().map(|key| Request::RequestPut(put((*key).into(), 6000)));
        client.txn(&txn([Request::RequestDeleteRange(deleted)].into_iter().chain(puts))).is_ok()
    };
    assert!(replace(delete("/a/old", false), &["/a/new"]));
    assert!(replace(delete("/a/n", true), &["/a/old"]));
    let from_key = DeleteRangeRequest { range_end: vec![0].into(), ..delete("/a/", false) };
    assert!(!replace(from_key, &["/a/old", "/a/new"]));

    // A prefix that is already above its limit can be rewritten and cleaned up, and no more.
    run(&etcdctl, "limit set /a/ --size 1kB");
    assert_full(&client, "/a/old", 6001, "/a/");
    assert!(!replace(delete("/a/old", false), &["/a/new"]));
    client.put("/a/old", [1; 6000]);
    client.put("/a/old", "short");
    client.put("/a/more", [0; 500]);

    run(&etcdctl, "limit remove /a/");
    client.put("/a/large", [0; 50_000]);
    assert_full(&client, "/a/b/new", 2000, "/a/b/");
}

#[test]
fn concurrent_writes_use_all_of_a_size_and_no_more() {
    let cluster = Cluster::start("prefix-concurrent", Program::Ours, 1);
    let client = cluster.connect(0);
    run(&Etcdctl::ours(cluster.endpoints()), "limit set /a/ --size 150kB");
    client.put("/a/old", vec![0; 45_000]);

    // The overwrites that are in flight take no room from the new keys.
    let (client, has_ended) = (&client, &AtomicBool::new(false));
    std::thread::scope(|scope| {
        let _ending = SetAtEnd(has_ended);
        for _ in 0..4 {
            scope.spawn(|| {
                while !has_ended.load(Ordering::Relaxed) {
                    client.put("/a/old", vec![1; 45_000]);
                }
            });
        }
        eventually("the overwrites run", TIMEOUT, || (client.revision() > 10).then_some(()));
        for number in 0..8 {
            client.put(format!("/a/first-{number}"), [0; 10_000]);
        }

        let add = |number| {
            scope.spawn(move || client.try_put(format!("/a/{number}"), [0; 10_000]).is_ok())
        };
        let writers = Vec::from_iter((0..30).map(add));
        assert_eq!(writers.into_iter().map(|it| usize::from(it.join().unwrap())).sum::<usize>(), 2);
    });
}

#[test]
fn concurrent_transactions_get_credit_for_one_delete_only_once() {
    let cluster = Cluster::start("prefix-credit", Program::Ours, 1);
    let client = &cluster.connect(0);
    run(&Etcdctl::ours(cluster.endpoints()), "limit set /a/ --size 3kB");

    for _ in 0..10 {
        client.put("/a/old", [0; 2000]);
        std::thread::scope(|scope| {
            for number in 0..20 {
                let rename = txn([
                    Request::RequestDeleteRange(delete("/a/old", false)),
                    Request::RequestPut(put(format!("/a/{number}"), 2000)),
                ]);
                scope.spawn(move || client.txn(&rename).is_ok());
            }
        });
        assert_eq!(client.delete(&delete("/a/", true)).unwrap().deleted, 1);
    }
}

#[test]
fn concurrent_changes_leave_one_limit_and_those_that_lose_say_so() {
    let cluster = Cluster::start("prefix-changes", Program::Ours, 1);
    let etcdctl = &Etcdctl::ours(cluster.endpoints());
    for _ in 0..10 {
        run(etcdctl, "limit set /a/ --rate 1B/s --size 1");
        let [rate, size] = std::thread::scope(|scope| {
            let set = |flag| scope.spawn(move || etcdctl.run(&["limit", "set", "/a/", flag]));
            ["--rate=2B/s", "--size=2"].map(set).map(|it| it.join().unwrap().stderr)
        });

        let limit = &parse(&run(etcdctl, "limit list -w json"))[0];
        for (field, error) in [("rate", rate), ("size", size)] {
            assert!(limit[field].is_u64(), "{limit}");
            assert!(limit[field] == 2 || error.contains("at the same time"), "{limit} {error}");
        }
    }
}

#[test]
fn a_rate_counts_kept_values_and_its_waiters_do_not_hold_up_the_parent() {
    let cluster = Cluster::start("prefix-nested", Program::Ours, 1);
    let (client, etcdctl) = (&cluster.connect(0), Etcdctl::ours(cluster.endpoints()));
    client.put("/n/c/k", vec![0; 40_000]);
    run(&etcdctl, "limit set /n/ --rate 100kB/s");
    run(&etcdctl, "limit set /n/c/ --rate 10kB/s");
    client.put("/n/a", vec![0; 150_000]);

    let keep = PutRequest { ignore_value: true, ..put("/n/c/k".into(), 0) };
    std::thread::scope(|scope| {
        let writers = Vec::from_iter(
            (0..10).map(|_| scope.spawn(|| client.put_all(vec![keep.clone()]).is_ok())),
        );
        metrics::wait_for(
            cluster.member(0).client(),
            "etcd_prefix_waiting_writes{prefix=\"/n/c/\"} 1",
        );
        run(&etcdctl, "--command-timeout=3s put /n/b v");
        assert!(writers.into_iter().map(|it| usize::from(it.join().unwrap())).sum::<usize>() <= 3);
    });

    // The debt does not outlast its rate.
    run(&etcdctl, "limit set /n/c/ --rate 1GB/s");
    run(&etcdctl, "--command-timeout=2s put /n/c/b v");
}

#[test]
fn a_transaction_that_waits_for_one_prefix_takes_nothing_from_another() {
    let cluster = Cluster::start("prefix-siblings", Program::Ours, 1);
    let (client, etcdctl) = (cluster.connect(0), Etcdctl::ours(cluster.endpoints()));
    run(&etcdctl, "limit set /a/ --rate 10kB/s");
    run(&etcdctl, "limit set /b/ --rate 100kB/s");
    client.put("/b/huge", vec![0; 500_000]);

    std::thread::scope(|scope| {
        let both =
            scope.spawn(|| client.put_all(vec![put("/a/t".into(), 60_000), put("/b/t".into(), 1)]));
        metrics::wait_for(
            cluster.member(0).client(),
            "etcd_prefix_waiting_writes{prefix=\"/b/\"} 1",
        );
        assert!(client.put("/a/alone", "v") < both.join().unwrap().unwrap());
    });
}

#[test]
fn a_member_that_catches_up_does_not_hold_the_backlog_against_the_writers() {
    let mut cluster = Cluster::start("prefix-backlog", Program::Ours, 3);
    let leader = cluster.wait_leader(START_TIMEOUT);
    let follower = (leader + 1) % 3;
    run(&Etcdctl::ours(cluster.endpoints()), "limit set /p/ --rate 50kB/s");
    cluster.connect(follower).put("/p/k", "v");

    cluster.member_mut(follower).signal(Signal::SIGSTOP);
    for _ in 0..25 {
        cluster.connect(leader).put("/p/k", [0; 10_000]);
        e2e::wait::simulate_latency(Duration::from_millis(250));
    }
    cluster.member_mut(follower).signal(Signal::SIGCONT);
    cluster.wait_applied();

    // Charged as new, the backlog would be a debt of four seconds.
    run(&cluster.member(follower).etcdctl(), "--command-timeout=3s put /p/k v");
}

#[test]
fn du_history_counts_a_busy_key_as_live_once() {
    let cluster = Cluster::start("du-busy", Program::Ours, 1);
    let (client, has_ended) = (cluster.connect(0), AtomicBool::new(false));
    let rewrite = || {
        client
            .put_all((0..TXN_OPS).map(|number| put(format!("/h/{number}"), 1000)).collect())
            .unwrap()
    };
    rewrite();

    std::thread::scope(|scope| {
        let _ending = SetAtEnd(&has_ended);
        scope.spawn(|| {
            for _ in (0..1000).take_while(|_| !has_ended.load(Ordering::Relaxed)) {
                rewrite();
            }
        });
        for _ in 0..3 {
            let space = parse(&run(&Etcdctl::ours(cluster.endpoints()), "du --history -w json"));
            assert!((128_000..200_000).contains(&space["live_bytes"].as_u64().unwrap()), "{space}");
        }
    });
}

#[test]
fn the_counted_size_agrees_with_the_keys_after_each_kind_of_change() {
    let options = [("value-memory-bytes", "100000")];
    let mut cluster = Cluster::with_options("prefix-count", &[Program::Ours], &options);
    let prefixes = ["/a/", "/a/1"];
    for prefix in prefixes {
        run(&Etcdctl::ours(cluster.endpoints()), &format!("limit set {prefix} --size 1GB"));
    }
    let check = |cluster: &Cluster| {
        for prefix in prefixes {
            let stored: usize =
                cluster.connect(0).list(prefix).iter().map(|pair| pair.encoded_len()).sum();
            let name = format!("etcd_prefix_live_bytes{{prefix=\"{prefix}\"}}");
            assert_eq!(
                metrics::value::<usize>(cluster.member(0).client(), &name),
                stored,
                "{prefix}"
            );
        }
    };

    let (client, mut random) = (cluster.connect(0), StdRng::seed_from_u64(1));
    for _ in 0..100 {
        let key = format!("/a/{}", random.random_range(0..30));
        match random.random_range(0..8) {
            0 => drop(client.delete(&delete(&key, true)).unwrap()),
            1 => {
                let lease = client.grant(60).unwrap();
                client.put_with_lease(&key, lease).unwrap();
                client.revoke(lease).unwrap();
            }
            _ => drop(client.put(&key, vec![0; random.random_range(0..20_000)])),
        }
        check(&cluster);
    }

    // These deletes are so large that their events come after their entries.
    for batch in 0..200 {
        client
            .put_all(
                (0..TXN_OPS)
                    .map(|number| put(format!("/a/{}/{batch}/{number}", batch % 2), 10))
                    .collect(),
            )
            .unwrap();
    }
    client.delete(&delete("/a/1", true)).unwrap();
    client.put("/a/1/199/0", "again");
    check(&cluster);
    cluster.member_mut(0).kill_and_restart();
    check(&cluster);
    cluster.connect(0).delete(&delete("/a/", true)).unwrap();
    check(&cluster);
}

#[test]
fn a_rate_delays_only_its_prefix_and_refuses_what_would_time_out() {
    let cluster = Cluster::start("prefix-rate", Program::Ours, 1);
    let (client, etcdctl) = (cluster.connect(0), Etcdctl::ours(cluster.endpoints()));
    run(&etcdctl, "limit set /slow/ --rate 10kB/s");

    // A full bucket admits any one write, which leaves a debt of four seconds.
    let began = Instant::now();
    client.put("/slow/huge", vec![0; 1_000_000]);
    let refused = etcdctl.run(&["--command-timeout=1s", "put", "/slow/refused", "v"]);
    assert!(refused.stderr.contains("prefix rate exceeded: \"/slow/\""), "{}", refused.stderr);

    let revision = std::thread::scope(|scope| {
        let waiting = scope.spawn(|| {
            client.put_all(vec![put("/fast/with".into(), 1), put("/slow/waits".into(), 1)])
        });
        metrics::wait_for(
            cluster.member(0).client(),
            "etcd_prefix_waiting_writes{prefix=\"/slow/\"} 1",
        );

        // These share the connection of the waiting transaction, and overtake it.
        client.put("/fast/alone", "v");
        client.delete(&delete("/slow/huge", false)).unwrap();
        waiting.join().unwrap().unwrap()
    });
    assert_eq!(revision, 5);
    assert!(began.elapsed() >= Duration::from_secs(4));
    assert_eq!(client.count("/slow/").unwrap(), 1);
}

#[test]
fn a_limited_flood_through_all_members_costs_the_others_neither_a_write_nor_its_undo() {
    const RETENTION: Duration = Duration::from_secs(3);
    let options = [
        ("quota-backend-bytes", "8000000"),
        ("auto-compaction-retention", "3s"),
        ("compact-before-quota", "true"),
    ];
    let mut cluster = Cluster::with_options("prefix-flood", &[Program::Ours; 3], &options);
    let etcdctl = Etcdctl::ours(cluster.endpoints());
    run(&etcdctl, "limit set /ml/ --rate 200kB/s");

    let (has_ended, began) = (AtomicBool::new(false), Instant::now());
    let flooded: usize = std::thread::scope(|scope| {
        let ending = SetAtEnd(&has_ended);
        let flood = |client: Client| {
            let has_ended = &has_ended;
            scope.spawn(move || {
                let attempts = (0..).take_while(|_| !has_ended.load(Ordering::Relaxed));
                attempts
                    .filter(|_: &u64| client.try_put("/ml/model", vec![0; 100_000]).is_ok())
                    .count()
            })
        };
        let floods = Vec::from_iter(cluster.connect_all().into_iter().map(flood));

        let leader = cluster.wait_leader(START_TIMEOUT);
        let client = cluster.connect((leader + 1) % 3);
        let write_and_undo = |time: Duration| {
            let (end, mut earlier) = (Instant::now() + time, client.put("/pay/price", "v"));
            while Instant::now() < end {
                let revision = client.put("/pay/price", "v");
                client
                    .range(&RangeRequest { revision: earlier, ..with_key("/pay/price") })
                    .unwrap();
                earlier = revision;
                e2e::wait::simulate_latency(Duration::from_millis(20));
            }
        };

        write_and_undo(RETENTION * 2);
        let verdict = etcdctl.run(&["doctor"]).stdout;
        assert!(verdict.contains("\"/ml/\" holds back 127."), "{verdict}");

        cluster.member_mut(leader).kill9();
        cluster.wait_leader(START_TIMEOUT);
        cluster.member_mut(leader).restart();
        write_and_undo(RETENTION * 2);

        drop(ending);
        floods.into_iter().map(|flood| flood.join().unwrap()).sum()
    });

    // Two writes a second, a burst for each start, and one write in flight at each member.
    let allowed = 2 * began.elapsed().as_secs() + 12;
    assert!((12..=allowed).contains(&(flooded as u64)), "{flooded} of {allowed}");
    for member in cluster.members() {
        assert_eq!(
            metrics::value::<u64>(member.client(), "etcd_server_quota_compactions_total"),
            0
        );
    }
}

#[test]
fn a_nearly_full_store_names_the_prefix_and_the_writer_but_only_to_root() {
    let options = [("quota-backend-bytes", "8000000"), ("bcrypt-cost", "4")];
    let cluster = Cluster::with_options("quota-cause", &[Program::Ours], &options);
    let root = cluster.connect(0).enable_auth();
    for (team, keys, revisions) in [("pay", 5, 1), ("ml", 1, 62)] {
        root.add_user(team);
        let client = root.login(team);
        for number in 0..keys * revisions {
            client.put(format!("{team}/{}", number % keys), vec![0; 100_000]);
        }
    }
    let etcdctl = Etcdctl::ours(cluster.endpoints());
    let as_user = |user: &str, line: &str| {
        let login = format!("--user={user}:{user}-password");
        etcdctl.run(&Vec::from_iter(line.split(' ').chain([&*login]))).stdout
    };

    cluster.member(0).wait_log(r#"\"ml/0\" took 9"#, TIMEOUT);
    eventually("doctor names the writer", TIMEOUT, || {
        as_user("root", "doctor").contains("ml@127.").then_some(())
    });
    let verdict = as_user("pay", "doctor");
    assert!(verdict.contains("[quota]") && !verdict.contains("ml/"), "{verdict}");

    let space = parse(&as_user("root", "du --history -w json"));
    let [ml, pay] = [&space["parts"][0], &space["parts"][1]];
    assert_eq!(
        (&ml["prefix"], &ml["revisions"], &pay["old_bytes"]),
        (&"ml/".into(), &62.into(), &0.into())
    );
    let bytes = |value: &Value| value.as_u64().unwrap();
    assert_eq!(bytes(&ml["live_bytes"]) / 10_000, 10);
    assert!(
        (95..=100).contains(&(bytes(&space["bytes"]) * 100 / bytes(&space["quota_used_bytes"]))),
        "{space}"
    );

    let writers = parse(&as_user("root", "du --history --by-writer -w json"));
    assert_eq!(writers["parts"][0]["bytes"], ml["bytes"]);
}

#[test]
fn a_store_that_v2_fills_blames_no_v3_key() {
    let cluster =
        Cluster::with_options("quota-v2", &[Program::Ours], &[("quota-backend-bytes", "2000000")]);
    cluster.connect(0).put("/tiny", "v");
    let etcdctl = Etcdctl::new(Program::OurEtcdctl, Api::V2, cluster.endpoints());
    for number in 0..17 {
        etcdctl.ok(&["set", &format!("/big/{number}"), &"v".repeat(100_000)]);
    }
    cluster.member(0).wait_log("v3 keys took only 0% of the database", TIMEOUT);
}

#[test]
fn limits_survive_a_restore_and_stay_out_of_deletes_prunes_and_mirrors() {
    let mut cluster = Cluster::start("prefix-kept", Program::Ours, 1);
    let mirror = Cluster::start("prefix-mirror", Program::Ours, 1);
    let etcdctl = Etcdctl::ours(cluster.endpoints());
    run(&etcdctl, "limit set /a/ --size 1kB");

    etcdctl.ok(&["del", "", "--prefix"]);
    let _ = etcdctl
        .run_with_input(&["apply", "/", "-", "--prune", "--yes", "--allow-root"], "k: v")
        .success();
    let _ = etcdctl
        .run_with_input(&["auth", "apply", "-", "--prune", "--yes"], "roles: {r: []}\nusers: {}")
        .success();
    assert!(!run(&etcdctl, "auth export").contains("limit"));

    let shell = e2e::Shell::new(
        cluster.directory().join("shell"),
        Program::OurEtcdctl,
        &cluster.endpoints()[0],
    );
    let _copying = shell.start(&format!("etcdctl make-mirror {}", mirror.endpoints()[0]));
    eventually("the mirror has the key", TIMEOUT, || {
        (mirror.connect(0).get("/k") == "v").then_some(())
    });
    assert_eq!(mirror.connect(0).count("").unwrap(), 1);
    mirror.connect(0).put("/a/large", [0; 2000]);

    let snapshot = cluster.directory().join("snapshot.db").display().to_string();
    etcdctl.ok(&["snapshot", "save", &snapshot]);
    cluster.member_mut(0).kill9();
    cluster.specs()[0].restore(Program::OurEtcdutl, &["snapshot", "restore", &snapshot]);
    cluster.member_mut(0).restart();
    assert_full(&cluster.connect(0), "/a/large", 2000, "/a/");
}

#[test]
fn limits_pass_through_a_go_leaders_snapshot_and_a_rollback() {
    let programs = [Program::GoEtcd37, Program::GoEtcd37, Program::Ours];
    let mut cluster = Cluster::with_options("prefix-go", &programs, &FREQUENT_SNAPSHOTS);
    cluster.member_mut(2).terminate();
    cluster.wait_leader(START_TIMEOUT);

    // Go's members store the limit, and enforce nothing.
    let set = Etcdctl::ours(cluster.endpoints()[..1].to_vec())
        .run(&["limit", "set", "/a/", "--size", "1kB"]);
    assert!(set.stderr.contains("stored, but not enforced by m0, m1"), "{}", set.stderr);
    assert_eq!(set.exit, e2e::Exit::Code(1));
    for number in 0..50 {
        cluster.connect(0).put(format!("/a/{number}"), [0; 100]);
    }
    cluster.member_mut(2).restart();
    assert_full(&cluster.connect(2), "/a/new", 1, "/a/");
    metrics::wait_for(cluster.member(2).client(), "etcd_network_snapshot_receive_success");

    for program in [Program::GoEtcd37, Program::Ours] {
        cluster.member_mut(2).terminate();
        *cluster.member_mut(2) = cluster.member(2).spec().clone().program(program).start();
        assert_eq!(cluster.connect(2).count("/a/").unwrap(), 50);
    }
    assert_full(&cluster.connect(2), "/a/new", 1, "/a/");
}
