//! Tests the v3 client library that `etcdctl` uses: while members are killed, and together with
//! Go's `etcdctl`.
//!
//! Invariants: a watch returns every change exactly once, a lease lives as long as a client renews
//!             it, and a lock has one holder at a time.
//! Source:     etcd's v3 API.

use std::future::Future;

use e2e::{Cluster, Program, TIMEOUT};
use etch_client::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest, WatchCreateRequest};
use etch_client::{Client, Config, Election, Lock, Session, Watcher, prefix_end};

/// The value of the last write to a watched key.
const LAST: &[u8] = b"last";

fn client(cluster: &Cluster) -> Client {
    let client = Client::new(Config::new(cluster.endpoints())).expect("a client");
    client.with_time_limit(Some(TIMEOUT))
}

fn run<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Runtime::new().expect("threads for the client");
    runtime.block_on(async { tokio::time::timeout(TIMEOUT * 2, work).await.expect("an end") })
}

/// Reads events until one of them has the value `LAST`. Returns the revisions of all changes.
async fn revisions(mut watcher: Watcher) -> Vec<i64> {
    let mut revisions = Vec::new();
    loop {
        let response = watcher.next().await.expect("the watch goes on");
        for pair in response.events.iter().filter_map(|event| event.kv.as_ref()) {
            revisions.push(pair.mod_revision);
            if pair.value == LAST {
                return revisions;
            }
        }
    }
}

/// Kills each member once, so that the member to which the watch is connected is killed too.
#[test]
fn a_watch_survives_killed_members() {
    let mut cluster = Cluster::start("etcdctl-watch", Program::Ours, 3);
    run(async {
        let client = client(&cluster);
        let watch = || {
            let request =
                WatchCreateRequest { key: "k".into(), start_revision: 1, ..Default::default() };
            client.watch(request)
        };
        let put = |value: Vec<u8>| {
            client.put(PutRequest { key: "k".into(), value: value.into(), ..Default::default() })
        };
        let seen = tokio::spawn(revisions(watch()));
        for member in 0..3 {
            for number in 0..20_u8 {
                // A put can fail because its member was killed. It does not matter whether the
                // cluster has executed such a put.
                let _ = put(vec![number]).await;
            }
            cluster.member_mut(member).kill9();
            for number in 0..20_u8 {
                let _ = put(vec![number]).await;
            }
            cluster.member_mut(member).restart();
        }
        while put(LAST.to_vec()).await.is_err() {}
        let seen = seen.await.expect("no panic");
        assert!(seen.len() > 60, "{}", seen.len());
        // A second watch, which no kill interrupts, must return the same changes from the
        // beginning.
        assert_eq!(seen, revisions(watch()).await);
    });
}

#[test]
fn a_lease_survives_killed_members() {
    let mut cluster = Cluster::start("etcdctl-lease", Program::Ours, 3);
    run(async {
        let client = client(&cluster);
        let request = LeaseGrantRequest { ttl: 300, id: 0 };
        let id = client.lease_grant(request).await.expect("a lease").id;
        let mut keep_alive = client.keep_alive(id);
        assert_eq!(keep_alive.renew().await.expect("renewed").ttl, 300);
        for member in 0..3 {
            cluster.member_mut(member).kill9();
            assert_eq!(keep_alive.renew().await.expect("renewed").ttl, 300);
            cluster.member_mut(member).restart();
        }
    });
}

/// Waits until `count` sessions hold the lock `name` or wait for it.
async fn wait_for_sessions(client: &Client, name: &str, count: i64) {
    let (key, range_end) = (format!("{name}/"), prefix_end(format!("{name}/").as_bytes()));
    let request = RangeRequest {
        key: key.clone().into(),
        range_end: range_end.clone().into(),
        count_only: true,
        ..RangeRequest::default()
    };
    let changes = WatchCreateRequest {
        key: key.into(),
        range_end: range_end.into(),
        ..WatchCreateRequest::default()
    };
    let mut changes = client.watch(changes);
    loop {
        // The first response confirms the watch. Each later response reports a change, after which
        // the sessions are counted again.
        let _ = changes.next().await.expect("a response");
        if client.range(request.clone()).await.expect("a response").count == count {
            return;
        }
    }
}

/// The `etcdctl` that competes with our client library for a lock: Go's with feature `real`,
/// otherwise ours.
fn other() -> Program {
    if cfg!(feature = "real") { Program::GoEtcdctl351 } else { Program::OurEtcdctl }
}

#[test]
fn the_client_and_etcdctl_wait_for_each_others_lock() {
    let cluster = Cluster::start("etcdctl-lock", Program::Ours, 1);
    let etcdctl = e2e::Etcdctl::new(other(), e2e::Api::V3, cluster.endpoints());
    let start = |arguments: &[&str]| {
        let mut command = etcdctl.command(arguments);
        command.stdout(std::process::Stdio::piped()).spawn().expect("etcdctl starts")
    };
    run(async {
        let client = client(&cluster);
        let session = Session::new(&client, 60).await.expect("a session");
        let lock = Lock::acquire(&session, "l").await.expect("the lock");
        let mut waiting = start(&["lock", "l", "echo", "mine"]);
        wait_for_sessions(&client, "l", 2).await;
        assert!(waiting.try_wait().expect("its state").is_none());
        lock.release().await.expect("released");
        assert_eq!(waiting.wait_with_output().expect("its end").stdout, b"mine\n");

        // Now `etcdctl` gets the lock first, and our session waits for it. `etcdctl` holds the lock
        // until the file `mark` exists.
        let script = "until test -e \"$0\"; do sleep 0.02; done";
        let mark = cluster.directory().join("mark");
        let mut holder = start(&["lock", "l", "--", "sh", "-c", script, &mark.to_string_lossy()]);
        wait_for_sessions(&client, "l", 1).await;
        let (lock, ()) = tokio::join!(Lock::acquire(&session, "l"), async {
            wait_for_sessions(&client, "l", 2).await;
            assert!(holder.try_wait().expect("its state").is_none());
            std::fs::write(&mark, "").expect("write the mark");
        });
        assert!(holder.wait().expect("its end").success());
        lock.expect("the lock").release().await.expect("released");
    });
}

#[test]
fn etcdctl_wins_an_election_only_after_the_client_resigns() {
    let cluster = Cluster::start("etcdctl-elect", Program::Ours, 1);
    let etcdctl = e2e::Etcdctl::new(other(), e2e::Api::V3, cluster.endpoints());
    run(async {
        let client = client(&cluster);
        let session = Session::new(&client, 60).await.expect("a session");
        let election = Election::campaign(&session, "e", b"me").await.expect("elected");
        let log = cluster.directory().join("elect");
        let mut rival = e2e::Process::spawn("elect", etcdctl.command(&["elect", "e", "you"]), &log);
        wait_for_sessions(&client, "e", 2).await;
        assert_eq!(rival.log(), "");
        election.resign().await.expect("resigned");
        e2e::eventually("the rival leads", TIMEOUT, || {
            rival.log().ends_with("you\n").then_some(())
        });
        rival.signal(nix::sys::signal::Signal::SIGINT);
        assert_eq!(rival.wait(TIMEOUT), e2e::Exit::Code(0));
        wait_for_sessions(&client, "e", 0).await;
    });
}
