//! `etcdctl doctor` checks Go's etcd by its API and metrics.

use std::sync::atomic::{AtomicBool, Ordering};

use e2e::slow_syncs::SlowSyncs;
use e2e::wait::SetAtEnd;
use e2e::{Authority, Client, Cluster, Etcdctl, Program, TIMEOUT, TempDir, eventually};
use serde_json::json;

use super::{STEADY_LEADER, start_with, versions};
use crate::observability::doctor::expect;

fn under_load<T>(client: &Client, work: impl FnOnce() -> T) -> T {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = SetAtEnd(&is_done);
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                client.call("kv/put", r#"{"key":`k`}"#);
            }
        });
        work()
    })
}

for_releases!(doctor_reports_failures_in_a_go_cluster);
fn doctor_reports_failures_in_a_go_cluster(program: Program) {
    let mut cluster = start_with("doctor-go", &[program; 3], &[STEADY_LEADER]);
    let (endpoints, leader) = (cluster.endpoints(), cluster.wait_leader(TIMEOUT));
    let [victim, other] = [1, 2].map(|step| (leader + step) % 3);
    let (client, name) = (cluster.connect(leader), format!("m{victim}"));
    under_load(&client, || {
        let text = Etcdctl::ours(endpoints[..1].to_vec()).run(&["doctor"]).success();
        assert!(text.starts_with("healthy: 3 of 3") && text.contains("1 may fail"), "{text}");
        let _slow = SlowSyncs::begin(cluster.member(victim).id(), 150);
        expect(&endpoints, &[], 1, &["slow-disk"]);
    });

    cluster.member_mut(victim).kill9();
    let spec = cluster.specs()[victim].clone();
    std::fs::remove_dir_all(spec.data_dir()).expect("wipe the member");
    let alone = format!("{name}=http://{}", cluster.member(victim).peer());
    let _wiped = spec.set("initial-cluster", alone).start();
    let verdict = expect(&endpoints, &[], 2, &["foreign"]);
    assert_eq!(verdict["findings"][0]["members"], json!([name]));
    assert_eq!(verdict["quorum"], json!({"voters": 3, "active": 2, "needed": 2, "may_fail": 0}));

    client.ok("maintenance/alarm", json!({"action": "ACTIVATE", "alarm": "NOSPACE"}));
    cluster.member_mut(other).kill9();
    expect(&endpoints, &[], 2, &["no-quorum", "down", "no-space"]);
}

/// Starts a cluster that writes nothing more by itself, and returns it with its leader.
fn start_idle(program: Program) -> (Cluster, usize) {
    let cluster = start_with("doctor-idle", &[program; 3], &[STEADY_LEADER]);
    if program == Program::GoEtcd37 {
        // Its last write after a start is the storage version.
        let is_settled = |member| versions(member)["storage"] == "3.7.0";
        let members = cluster.members();
        eventually("the storage version", TIMEOUT, || members.iter().all(is_settled).then_some(()));
    }
    expect(&cluster.endpoints(), &[], 0, &[]);
    let leader = cluster.wait_leader(TIMEOUT);
    (cluster, leader)
}

fn hang_disk(cluster: &Cluster, member: usize) -> SlowSyncs {
    SlowSyncs::begin(cluster.member(member % 3).id(), 60_000)
}

#[test]
fn hanging_disks_are_found_in_an_idle_cluster() {
    for (program, count, code, kind) in
        [(Program::Ours, 1, 1, "lag"), (Program::GoEtcd37, 3, 2, "stalled")]
    {
        let (cluster, leader) = start_idle(program);
        let _hanging = Vec::from_iter((1..=count).map(|step| hang_disk(&cluster, leader + step)));
        assert_eq!(expect(&cluster.endpoints(), &[], code, &[kind])["quorum"]["may_fail"], 0);
    }
}

#[test]
fn doctor_reports_stalled_disks_even_while_a_member_is_down() {
    let (mut cluster, leader) = start_idle(Program::GoEtcd37);
    cluster.member_mut((leader + 1) % 3).kill9();
    let _hanging = [leader, leader + 2].map(|member| hang_disk(&cluster, member));
    expect(&cluster.endpoints(), &[], 2, &["stalled", "down"]);
}

#[test]
fn a_member_forced_into_its_own_cluster_is_reported_as_critical() {
    for program in [Program::Ours, Program::GoEtcd351] {
        let mut cluster = start_with("doctor-split", &[program; 3], &[]);
        let mut endpoints = cluster.endpoints();
        cluster.member_mut(0).kill9();
        let hidden = format!("http://{}:2390", cluster.member(0).peer().ip());
        let spec = cluster.specs()[0].clone().set("listen-peer-urls", &hidden);
        let spec = spec.set("initial-advertise-peer-urls", hidden);
        let _alone = spec.set("force-new-cluster", "true").start();
        let kind = if program == Program::Ours { "foreign-endpoint" } else { "foreign" };
        for _ in 0..2 {
            assert_eq!(expect(&endpoints, &[], 2, &[kind])["quorum"]["voters"], 3);
            endpoints.reverse();
        }
    }
}

#[test]
fn doctor_checks_go_members_when_given_only_an_etch_endpoint() {
    let programs = [Program::Ours, Program::GoEtcd351, Program::GoEtcd351];
    let cluster = start_with("doctor-mixed", &programs, &[STEADY_LEADER]);
    assert_eq!(expect(&cluster.endpoints()[..1], &[], 0, &[])["quorum"]["may_fail"], 1);
    let inside = cluster.connect(0).ok("etch/members", "{}");
    assert_eq!(inside["findings"][0]["kind"], "unchecked", "{inside}");
    assert!(inside["quorum"]["may_fail"].is_null(), "{inside}");
}

#[test]
fn the_certificate_of_a_go_member_is_read_from_the_handshake() {
    let directory = TempDir::new("doctor-certificate");
    let identity = Authority::new(directory.path(), "ca")
        .issue("old", &["localhost"], |it| it.not_after = rcgen::date_time_ymd(2020, 1, 1));
    let mut cluster = Cluster::describe("doctor-tls", &[Program::GoEtcd37], |_, spec| {
        let url = spec.setting("listen-client-urls").expect("a URL").replace("http:", "https:");
        spec.set("listen-client-urls", &url)
            .set("advertise-client-urls", &url)
            .set("cert-file", identity.cert.to_string_lossy())
            .set("key-file", identity.key.to_string_lossy())
    });
    cluster.spawn_all();
    let url = cluster.specs()[0].setting("listen-client-urls").expect("a URL").to_owned();
    expect(&[url], &["--insecure-skip-tls-verify"], 2, &["certificate-expired"]);
}
