//! Tests `--force-new-cluster` with data directories of a cluster that had three members.

use e2e::{Cluster, Etcd, Program, Spec};

use super::client_view::ClientView;
use super::load;
use super::site::{CHECKPOINTS, FORCED, Site};

/// Removes the list of members from the data to compare, because `--force-new-cluster` leaves only
/// one member.
fn without_members(mut client_view: ClientView) -> ClientView {
    client_view.members.take();
    client_view
}

/// Describes a server that starts with `--force-new-cluster` and a copy of the data directory of
/// one member of `cluster`.
fn forced(cluster: &Cluster, number: usize, program: Program) -> Spec {
    let spec = cluster.member(number).spec().clone().program(program);
    let dir = spec.data_dir();
    let copy = cluster.directory().join(format!("{number}-{program:?}"));
    e2e::tempdir::copy_tree(&dir, &copy);
    FORCED
        .iter()
        .fold(spec, |spec, (option, value)| spec.set(option, *value))
        .set("data-dir", copy.to_string_lossy())
        .set("enable-v2", "true")
}

#[track_caller]
fn assert_alone(server: &Etcd, tag: &str, expected: &ClientView) {
    let client_view = ClientView::of(server, tag);
    let members = client_view.members.as_array().expect("a list of members");
    assert_eq!(members.len(), 1, "{members:?}");
    assert_eq!(members[0]["clientURLs"][0], server.client_url());
    assert_eq!(&without_members(client_view), expected);
}

#[test]
fn one_of_three_members_goes_on_alone() {
    let mut cluster = Cluster::start_with("forced", &[Program::Ours; 3], |_, spec| {
        let spec = spec.set("enable-v2", "true");
        CHECKPOINTS.iter().fold(spec, |spec, (option, value)| spec.set(option, *value))
    });
    load::both(cluster.member(0), "three");
    // The data is read with linearizable reads. A member responds to them only after it has applied
    // all log entries, so no member lacks entries when it is killed.
    let pictures: Vec<ClientView> =
        cluster.members().iter().map(|member| ClientView::of(member, "three")).collect();
    assert_eq!(pictures[1], pictures[0]);
    assert_eq!(pictures[2], pictures[0]);
    let expected = without_members(pictures.into_iter().next().expect("three pictures"));
    expected.assert_full();
    cluster.member_mut(2).terminate();
    for number in 0..2 {
        cluster.member_mut(number).kill9();
    }
    for number in 0..3 {
        for program in [Program::Ours, Program::GoEtcd351, Program::GoEtcd34] {
            let mut server = forced(&cluster, number, program).start();
            assert_alone(&server, "three", &expected);
            load::v3(&server, &["put", "alone", "yes"]);
            load::v2(&server, "PUT", "/v2/keys/alone", "value=yes");
            if program == Program::Ours {
                check_later_start(&mut server);
            }
            server.terminate();
        }
    }
}

/// Checks that a server that was started with `--force-new-cluster` starts again without this flag,
/// even after a kill.
#[track_caller]
fn check_later_start(server: &mut Etcd) {
    let after = ClientView::of(server, "three");
    server.kill9();
    *server = server.spec().clone().unset("force-new-cluster").start();
    assert_eq!(ClientView::of(server, "three"), after);
}

/// Go's tool copies all rows of a snapshot into the restored directory, including those of our v2
/// store. The v2 rows belong to the old cluster, so our server must ignore them.
#[test]
fn a_snapshot_restored_by_go_is_opened() {
    let site = Site::new("restored");
    let dir = site.path("dir");
    let mut ours = site.start(Program::Ours, &dir, &CHECKPOINTS);
    load::both(&ours, "snap");
    let before = ClientView::of(&ours, "snap");
    ours.terminate();
    let peer = format!("http://{}", ours.peer());
    let restored = site.path("restored");
    let mut restore = std::process::Command::new(Program::GoEtcdutl351.path());
    restore
        .args(["snapshot", "restore", "--skip-hash-check", "--name=m0"])
        .arg(dir.join("member/snap/db"))
        .arg(format!("--data-dir={}", restored.display()))
        .arg(format!("--initial-cluster=m0={peer}"))
        .arg(format!("--initial-advertise-peer-urls={peer}"))
        .arg("--initial-cluster-token=another");
    let _ = e2e::etcdctl::run(restore, "", e2e::etcd::STOP_PATIENCE).success();
    let mut ours = site.start(Program::Ours, &restored, &CHECKPOINTS);
    let empty = e2e::http::get(ours.client(), "/v2/keys/snap").expect("GET");
    assert_eq!(empty.status, 404, "v2 data is not part of a snapshot: {empty:?}");
    load::v2(&ours, "PUT", "/v2/keys/snap/_hidden", "value=new");
    let after = ClientView::of(&ours, "snap");
    assert_eq!((&after.kvs, &after.hashes), (&before.kvs, &before.hashes));
    assert_ne!(after.members[0]["ID"], before.members[0]["ID"]);
    ours.terminate();
    let mut go = site.start(Program::GoEtcd351, &restored, &[]);
    assert_eq!(ClientView::of(&go, "snap"), after);
    go.terminate();
}
