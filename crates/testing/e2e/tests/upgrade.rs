//! Tests clusters that mix this build with the previous release of etch, which `.ci/full` builds.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use e2e::v3::Client;
use e2e::{Api, Cluster, Etcd, Etcdctl, Exit, Program, SetAtEnd, Spec, eventually};
use prost::Message as _;
use proto::etcdserverpb as pb;
use proto::mvccpb::KeyValue;

const TIMEOUT: Duration = Duration::from_secs(120);
/// Enough writers and writes for the previous release to switch to its replication for high load.
const WRITERS: usize = 12;
const WRITES_PER_PHASE: usize = 600;

/// The revision of each acknowledged put, by key.
type Acknowledged = Mutex<BTreeMap<Bytes, i64>>;

#[test]
fn a_rolling_upgrade_and_rollback_under_load_lose_nothing() {
    upgrade_and_roll_back(&mut start("upgrade", &[Program::PreviousEtch; 3], |spec| spec));
}

#[test]
fn a_rolling_upgrade_and_rollback_with_auth_and_an_archive_lose_nothing() {
    let mut cluster = start("upgrade-auth", &[Program::PreviousEtch; 3], |spec| {
        let url = format!("file://{}", spec.data_dir().with_file_name("archive").display());
        spec.set("archive-url", url).set("bcrypt-cost", "4")
    });
    cluster.connect(0).enable_auth().add_user("ann");

    let acknowledged = upgrade_and_roll_back(&mut cluster);

    for member in cluster.connect_all() {
        assert!(member.try_put("ann/k", "v").is_err(), "auth is still on");
        assert!(member.login("ann").try_put("load/k", "v").is_err(), "ann's role still limits her");
        member.login("ann").put("ann/k", "v");
    }

    // The archive was written by both releases in turn, and must be one unbroken history.
    let archive = cluster.specs()[0].setting("archive-url").expect("a URL");
    let list = ["get", "--prefix", "load/", "--keys-only", "--from", archive];
    eventually("all writes in the archive", TIMEOUT, || {
        let listed = Etcdctl::offline(Program::OurEtcdctl).run(&list).stdout;
        let keys = BTreeSet::from_iter(listed.lines().map(str::as_bytes));
        acknowledged.keys().all(|key| keys.contains(&key[..])).then_some(())
    });
    Etcdctl::offline(Program::OurEtcdutl).ok(&["archive", "verify", archive, "--restore"]);
}

#[test]
fn a_rolling_upgrade_and_rollback_with_automatic_membership_lose_nothing() {
    upgrade_and_roll_back(&mut start("upgrade-auto", &[Program::PreviousEtch; 3], automatic));
}

#[test]
fn each_release_replaces_a_lost_volume_under_a_leader_of_the_other() {
    let programs = [Program::PreviousEtch, Program::Ours, Program::Ours];
    let mut cluster = start("upgrade-volumes", &programs, automatic);
    for (leader, lost) in [(0, 1), (1, 0)] {
        move_leader(&cluster, leader);
        let member = cluster.member_mut(lost);
        member.kill9();
        std::fs::remove_dir_all(member.spec().data_dir()).expect("remove");
        member.restart();
        eventually("three voters", TIMEOUT, || {
            let list = Etcdctl::ours(cluster.endpoints()).run(&["member", "list"]).stdout;
            (list.matches(", false").count() == 3).then_some(())
        });
        etcdctl(&cluster, "put works yes");
    }
}

fn automatic(spec: Spec) -> Spec {
    let secret = spec.data_dir().with_extension("secret");
    std::fs::write(&secret, "0123456789abcdef").expect("write");
    spec.set("initial-cluster-state", "auto").set("join-secret-file", secret.to_string_lossy())
}

/// Returns the revision of each acknowledged put, by key.
fn upgrade_and_roll_back(cluster: &mut Cluster) -> BTreeMap<Bytes, i64> {
    let servers: Vec<_> = cluster.members().iter().map(Etcd::client).collect();
    let acknowledged = &Acknowledged::default();
    let is_done = &AtomicBool::new(false);
    let count = || acknowledged.lock().expect("no writer panics").len();
    let run_phase = |cluster: &Cluster, leader| {
        move_leader(cluster, leader);
        let goal = count() + WRITES_PER_PHASE;
        eventually("more writes", TIMEOUT, || (count() >= goal).then_some(()));
    };
    std::thread::scope(|scope| {
        let _stop = SetAtEnd(is_done);
        for (writer, &server) in servers.iter().cycle().take(WRITERS).enumerate() {
            scope.spawn(move || write(writer, server, acknowledged, is_done));
        }
        for program in [Program::Ours, Program::PreviousEtch] {
            for number in 0..3 {
                // Each release leads in each mix of releases, and takes over files after a stop and
                // after a kill.
                run_phase(cluster, number);
                let member = cluster.member_mut(number);
                if number == 1 {
                    member.kill9();
                } else {
                    member.terminate();
                }
                *member = member.spec().clone().program(program).start();
                run_phase(cluster, number);
            }
            assert_consistent(cluster, acknowledged);
        }
    });
    assert_consistent(cluster, acknowledged);
    println!("{} acknowledged writes", count());
    std::mem::take(&mut acknowledged.lock().expect("no writer panics"))
}

#[test]
fn an_empty_compacted_store_raises_no_corruption_alarm_across_releases() {
    let mut cluster = start("upgrade-hashes", &[Program::PreviousEtch, Program::Ours], |spec| spec);
    for line in ["put a 1", "put a 2", "compaction 3 --physical", "del a"] {
        etcdctl(&cluster, line);
    }
    for leader in [0, 1] {
        cluster.member_mut(leader).terminate();
        cluster.member_mut(leader).restart();
        move_leader(&cluster, leader);
        eventually("two checks", TIMEOUT, || {
            cluster.member(leader).log().matches("finished peer corruption check").nth(1).map(drop)
        });
        assert_eq!(etcdctl(&cluster, "alarm list"), "");
    }
}

#[test]
fn this_and_the_previous_release_can_append_to_the_same_archive() {
    const PUBLIC: &str = "age1j9zyzz3u0h0j2r3ekkuvt2fv6h556dp7sj5dn6y3zecmpekr0vkskzxr9f";
    const SECRET: &str =
        "AGE-SECRET-KEY-129YCMATHRYA2FHFU0FXU24J5PXRLPNVKM0XP7EECH4U3CX23A4QQU6CD6T";
    for recipient in ["", PUBLIC] {
        let mut cluster =
            Cluster::start_with("upgrade-archive", &[Program::PreviousEtch], |_, spec| {
                let url = format!("file://{}", spec.data_dir().with_file_name("archive").display());
                spec.set("archive-url", url).set("archive-recipient", recipient)
            });
        let mut shell = e2e::Shell::new(
            cluster.directory().join("home"),
            Program::OurEtcdctl,
            &cluster.endpoints()[0],
        );
        shell.export("ARCHIVE", cluster.specs()[0].setting("archive-url").expect("a URL"));
        let run = |line: &str| e2e::etcdctl::run(shell.command(line), "", TIMEOUT).stdout;
        let wait_safe = |revision: u64| {
            let text = format!("revision {revision} of");
            eventually(&text, TIMEOUT, || {
                run("etcdctl archive status").contains(&text).then_some(())
            });
        };
        wait_safe(1);
        for (revision, next) in (2..).zip([Program::Ours, Program::PreviousEtch, Program::Ours]) {
            run(&format!("echo {SECRET} > key; etcdctl put k {revision}"));
            wait_safe(revision);
            for past in 2..=revision {
                assert_eq!(
                    run(&format!("etcdctl get k --rev {past} --from $ARCHIVE --identity key")),
                    format!("k\n{past}\n")
                );
            }
            let member = cluster.member_mut(0);
            member.terminate();
            *member = member.spec().clone().program(next).start();
        }
        assert_eq!(run("ls ../archive").lines().count(), 1);
    }
}

fn start(label: &str, programs: &[Program], adjust: fn(Spec) -> Spec) -> Cluster {
    Cluster::start_with(label, programs, |_, spec| {
        adjust(spec)
            .set("snapshot-count", "1000")
            .set("snapshot-catchup-entries", "100")
            .set("election-timeout", "3000")
            .set("corrupt-check-time", "1s")
            .set("feature-gates", "InitialCorruptCheck=true")
    })
}

/// Puts a new key with each request, because a failed put may still take effect.
fn write(writer: usize, server: SocketAddr, acknowledged: &Acknowledged, is_done: &AtomicBool) {
    let mut client = Client::new(server);
    let mut number = 0;
    eventually("the end of the test", 10 * TIMEOUT, || {
        number += 1;
        let key = Bytes::from(format!("load/{writer}/{number}"));
        let put = pb::PutRequest { key: key.clone(), value: key.clone(), ..Default::default() };
        if let Ok(response) = client.unary::<pb::PutResponse>("/etcdserverpb.KV/Put", &put) {
            let revision = response.header.expect("a header").revision;
            acknowledged.lock().expect("no writer panics").insert(key, revision);
        } else {
            // A token does not outlive its member's process.
            client = as_root(&client);
        }
        is_done.load(Ordering::Relaxed).then_some(())
    });
}

/// Returns a client on the same connection that is logged in as root. It is anonymous if auth is
/// off, or if the member is down.
fn as_root(client: &Client) -> Client {
    let request = pb::AuthenticateRequest { name: "root".into(), password: "root-password".into() };
    let login = client.with_token(None).unary("/etcdserverpb.Auth/Authenticate", &request);
    let token = login.ok().map(|login: pb::AuthenticateResponse| login.token);
    client.with_token(token.as_deref())
}

/// Asserts that every member has every acknowledged put at its revision, and the same hash.
fn assert_consistent(cluster: &Cluster, acknowledged: &Acknowledged) {
    let expected = acknowledged.lock().expect("no writer panics").clone();
    let revision = *expected.values().max().expect("a write");
    let mut hashes = Vec::new();
    for member in cluster.members() {
        let client = as_root(&member.connect());
        let all = pb::RangeRequest {
            key: "load/".into(),
            range_end: "load0".into(),
            keys_only: true,
            ..Default::default()
        };
        let range: pb::RangeResponse = client.unary("/etcdserverpb.KV/Range", &all).expect("keys");
        let pairs = range.kvs.into_iter().map(|it| KeyValue::decode(&*it.0).expect("a pair"));
        let found: BTreeMap<_, _> = pairs.map(|it| (it.key, it.mod_revision)).collect();
        for (key, revision) in &expected {
            assert_eq!(found.get(key), Some(revision), "{key:?} on {}", member.client());
        }
        let request = pb::HashKvRequest { revision };
        let hash = client.unary::<pb::HashKvResponse>("/etcdserverpb.Maintenance/HashKV", &request);
        hashes.push(hash.expect("a hash").hash);
    }
    assert_eq!(hashes, [hashes[0]; 3]);
    assert_eq!(etcdctl(cluster, "alarm list"), "");
}

fn move_leader(cluster: &Cluster, to: usize) {
    let client = |number| as_root(&cluster.connect(number));
    let status = client(to)
        .unary::<pb::StatusResponse>("/etcdserverpb.Maintenance/Status", &pb::StatusRequest {});
    let target_id = status.expect("a status").header.expect("a header").member_id;
    eventually("the new leader", TIMEOUT, || {
        let path = "/etcdserverpb.Maintenance/MoveLeader";
        let request = pb::MoveLeaderRequest { target_id };
        client(cluster.leader()?).unary::<pb::MoveLeaderResponse>(path, &request).ok()
    });
}

fn etcdctl(cluster: &Cluster, line: &str) -> String {
    let arguments: Vec<_> =
        line.split(' ').chain(["--command-timeout=60s", "--user=root:root-password"]).collect();
    let result = Etcdctl::new(Program::OurEtcdctl, Api::V3, cluster.endpoints()).run(&arguments);
    assert_eq!(result.exit, Exit::Code(0), "{line}: {}", result.stderr);
    result.stdout
}
