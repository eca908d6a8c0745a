//! Tests clusters, directories and snapshots of all releases of Go's etcd from 3.4 to 3.7.
//!
//! Owns:       nothing that outlives a single test.
//! Uses:       the test harness; the servers of all four releases.
//! Never:      reads a file itself: the other program starts on it, and must return the same.
//! Invariants: no member ends unless a test stops or removes it.

/// Defines a module with one test for each release.
macro_rules! for_releases {
    ($test:ident: $($name:ident = $program:ident),+) => {
        mod $test {
            $(#[test]
            fn $name() {
                super::$test(e2e::Program::$program);
            })+
        }
    };
    ($test:ident) => {
        for_releases!($test: go_34 = GoEtcd34, go_35 = GoEtcd351, go_36 = GoEtcd36, go_37 = GoEtcd37);
    };
}

mod archives;
mod auth;
mod cluster_version;
mod contents;
mod directories;
mod doctor;
mod downgrade;
mod file_locks;
mod force_new_cluster;
mod from_go;
mod hashes;
mod joining;
mod leaders;
mod leases;
mod load;
mod members;
mod migration;
mod new_clusters;
mod snapshots;
mod stale_rows;
mod to_go;
mod transactions;
mod trial;

use e2e::v3::json::parse;
use e2e::{Client, Cluster, Etcd, Etcdctl, Finished, Program, Spec, TIMEOUT, eventually, http};
use serde_json::{Value, json};

/// Settings with which a member saves snapshots often, and keeps little of its log. Go's 3.4 and
/// 3.5 ignore the second one, and keep 5000 entries until their next start.
const SHORT_LOG: [(&str, &str); 2] =
    [("snapshot-count", "100"), ("snapshot-catchup-entries", "10")];
/// The setting for tests in which the leader must not change by itself, even on a busy machine.
const STEADY_LEADER: (&str, &str) = ("election-timeout", "3000");

/// Returns the release as `etcdutl` and `downgrade` name it.
fn name_of(program: Program) -> &'static str {
    match program {
        Program::GoEtcd34 => "3.4",
        Program::GoEtcd351 => "3.5",
        Program::GoEtcd36 => "3.6",
        Program::GoEtcd37 => "3.7",
        _ => "etch",
    }
}

fn has_v2(program: Program) -> bool {
    !matches!(program, Program::GoEtcd36 | Program::GoEtcd37)
}

/// Changes the program of a member, with the v2 API if it has one.
fn with_program(spec: &Spec, program: Program) -> Spec {
    let spec = spec.clone().program(program);
    if has_v2(program) { spec.set("enable-v2", "true") } else { spec.unset("enable-v2") }
}

/// Starts a new cluster that accepts membership changes immediately.
fn start_with(label: &str, programs: &[Program], options: &[(&str, &str)]) -> Cluster {
    Cluster::start_with(label, programs, |number, spec| {
        let spec = spec.set("bcrypt-cost", "4").set("strict-reconfig-check", "false");
        with_program(&spec, programs[number]).set_all(options)
    })
}

/// Describes `program` at the addresses of a stopped member, on a copy of its directory.
fn on_copy(member: &Etcd, program: Program) -> Spec {
    let directory = member.spec().data_dir();
    let mut names = (0..).map(|number| directory.with_extension(format!("copy-{number}")));
    let copy = names.find(|name| !name.exists()).expect("a free name");
    e2e::tempdir::copy_tree(&directory, &copy);
    with_program(member.spec(), program).set("data-dir", copy.to_string_lossy())
}

/// Starts a cluster of one release, and waits until it has that release as its cluster version.
fn start_settled(label: &str, program: Program, count: usize) -> Cluster {
    let cluster = start_with(label, &vec![program; count], &[]);
    cluster.members().iter().for_each(|member| wait_cluster_version(member, name_of(program)));
    cluster
}

fn versions(member: &Etcd) -> Value {
    parse(&http::get(member.client(), "/version").expect("a reply").body)
}

#[track_caller]
fn wait_cluster_version(member: &Etcd, minor: &str) {
    eventually(&format!("cluster version {minor}"), TIMEOUT, || {
        (versions(member)["etcdcluster"] == format!("{minor}.0")).then_some(())
    });
}

/// Stops a member, and starts another program on its directory.
#[track_caller]
fn swap(member: &mut Etcd, program: Program) {
    let _ = member.terminate();
    *member = with_program(member.spec(), program).start();
}

/// Adds a learner through a member, and returns its ID and its description.
#[track_caller]
fn add_learner(cluster: &mut Cluster, through: usize, program: Program) -> (Value, Spec) {
    add_member(cluster, through, program, true)
}

#[track_caller]
fn add_member(
    cluster: &mut Cluster,
    through: usize,
    program: Program,
    is_learner: bool,
) -> (Value, Spec) {
    let (peer, spec) = cluster.describe_joiner(program);
    let request = json!({"peerURLs": [peer], "isLearner": is_learner});
    let added = cluster.connect(through).ok("cluster/member/add", request);
    let members = added["members"].as_array().expect("members");
    let entry = |member: &Value| {
        let name = member["name"].as_str().or(spec.setting("name")).expect("a name");
        format!("{name}={}", member["peerURLs"][0].as_str().expect("a URL"))
    };
    let initial = members.iter().map(entry).collect::<Vec<_>>().join(",");
    // A joining member asks any other member for the list of members.
    for member in cluster.members_mut().iter_mut().filter_map(running) {
        eventually("all to know the new member", TIMEOUT, || {
            http::get(member.peer(), "/members").ok()?.body.contains(&peer).then_some(())
        });
    }
    (added["member"]["ID"].clone(), with_program(&spec, program).set("initial-cluster", initial))
}

fn running(member: &mut Etcd) -> Option<&Etcd> {
    member.exit().is_none().then_some(member)
}

/// Lets a member join as a learner, and promotes it. Returns its ID.
#[track_caller]
fn join(cluster: &mut Cluster, through: usize, program: Program) -> Value {
    let (id, spec) = add_learner(cluster, through, program);
    cluster.join(&spec);
    promote(cluster, through, &id);
    id
}

/// Promotes the member that has joined last.
#[track_caller]
fn promote(cluster: &mut Cluster, through: usize, id: &Value) {
    let client = cluster.connect(through);
    eventually("the promotion", TIMEOUT, || {
        client.call("cluster/member/promote", json!({ "ID": id })).get("members").cloned()
    });
    cluster.members_mut().last_mut().expect("the new member").wait_ready(TIMEOUT);
}

/// Returns clients of the members with these numbers.
fn clients(cluster: &Cluster, numbers: &[usize]) -> Vec<Client> {
    numbers.iter().map(|number| cluster.connect(*number)).collect()
}

fn id_of(member: &Client) -> Value {
    member.status()["header"]["member_id"].take()
}

/// Repeats a write until the member has a leader that takes it.
#[track_caller]
fn put_after_election(member: &Client, key: &str, value: &str) {
    eventually("a write", TIMEOUT, || member.try_put(key, value).ok());
}

fn v2(member: &Etcd, method: &str, key: &str, form: &str) -> http::Response {
    http::form(member.client(), method, &format!("/v2/keys/{key}"), form).expect("a reply")
}

/// Asserts that all members have the same history up to the present revision.
#[track_caller]
fn assert_equal_hashes(members: &[Client]) {
    let revision = members.iter().map(Client::revision).min();
    let hash =
        |it: &Client| it.ok("maintenance/hashkv", json!({ "revision": revision }))["hash"].clone();
    let hashes: Vec<Value> = members.iter().map(hash).collect();
    assert!(hashes.iter().all(|hash| hash.is_u64() && *hash == hashes[0]), "{hashes:?}");
}

fn etcdutl(arguments: &[&str]) -> Finished {
    Etcdctl::offline(Program::OurEtcdutl).run(arguments)
}
