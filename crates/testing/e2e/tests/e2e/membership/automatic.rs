//! `--initial-cluster-state=auto`: members always start with the same settings.

use e2e::{Authority, Cluster, Etcd, Exit, Program, Spec, TIMEOUT, TempDir, eventually, http};

use super::commands::{assert_works, etcdctl, restart_as};
use crate::tls::peers::{issue, secure};

/// Writes a file beside the data directories, and names it in a setting.
fn with_file(spec: Spec, option: &str, text: &str) -> Spec {
    let path = spec.data_dir().with_extension(option);
    std::fs::write(&path, text).expect("write");
    spec.set(option, path.to_string_lossy())
}

pub(super) fn automatic(spec: Spec) -> Spec {
    with_file(spec, "join-secret-file", "0123456789abcdef\n").set("initial-cluster-state", "auto")
}

pub(super) fn start(label: &str, count: usize, adjust: impl Fn(Spec) -> Spec) -> Cluster {
    Cluster::start_with(label, &vec![Program::Ours; count], |_, spec| adjust(automatic(spec)))
}

pub(super) fn wipe(member: &mut Etcd) {
    member.kill9();
    std::fs::remove_dir_all(member.spec().data_dir()).expect("remove");
}

pub(super) fn respawn(member: &mut Etcd) {
    *member = member.spec().spawn();
}

/// Waits until `/readyz` has a text, which is `ok` for a voter that has a leader.
#[track_caller]
pub(super) fn wait_readyz(member: &Etcd, text: &str) -> String {
    let has_text = |it: &String| if text == "ok" { it == "ok\n" } else { it.contains(text) };
    let body = eventually(text, TIMEOUT, || {
        Some(http::get(member.client(), "/readyz").ok()?.body).filter(has_text)
    });
    assert_eq!(http::get(member.client(), "/livez").expect("livez").status, 200);
    body
}

#[track_caller]
pub(super) fn assert_whole(cluster: &Cluster, flags: &str) {
    for member in cluster.members() {
        wait_readyz(member, "ok");
        assert_eq!(etcdctl(member, &format!("get kept{flags}")), "kept\nyes\n");
    }
    let list = etcdctl(cluster.member(0), &format!("member list{flags}"));
    assert_eq!(list.lines().count(), cluster.members().len(), "{list}");
}

#[test]
fn a_cluster_forms_only_when_all_members_respond_and_agree() {
    let cluster = Cluster::describe("auto-all", &[Program::Ours; 3], |_, spec| automatic(spec));
    let (mut members, third) =
        ([0, 1].map(|it| cluster.specs()[it].spawn()), || cluster.specs()[2].clone());
    wait_readyz(&members[0], "none has data; m2: request to");
    let longer = format!(
        "{},m9={}",
        third().setting("initial-cluster").expect("a list"),
        e2e::etcd::peer_url(cluster.addresses().claim())
    );
    for (spec, text) in [
        (
            third().set("initial-cluster-token", "other"),
            "m2: it has a different --initial-cluster-token",
        ),
        (third().set("initial-cluster", longer), "m2 has a different --name or --initial-cluster"),
    ] {
        let mut wrong = spec.spawn();
        wait_readyz(&members[0], text);
        wrong.terminate();
    }
    let mut wrong = with_file(third(), "join-secret-file", "another secret, long enough").spawn();
    wait_readyz(&wrong, "or --join-secret-file");
    wrong.terminate();
    let _third = automatic(third()).spawn();
    members.iter_mut().for_each(|member| member.wait_ready(TIMEOUT));
    assert_works(&members);
}

#[test]
fn the_join_secret_changes_without_a_restart() {
    let mut cluster = start("auto-rotation", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    let rotate = |member: &Etcd| {
        let _ = with_file(member.spec().clone(), "join-secret-file", "a new secret, long enough");
        member.wait_log("read renewed files", TIMEOUT);
    };
    cluster.members()[..2].iter().for_each(rotate);
    wipe(cluster.member_mut(2));
    respawn(cluster.member_mut(2));
    wait_readyz(cluster.member(2), "or --join-secret-file");
    rotate(cluster.member(2));
    assert_whole(&cluster, "");
}

#[test]
fn a_wiped_member_rejoins_with_tls_and_auth() {
    let directory = TempDir::new("auto-ca");
    let authority = Authority::new(directory.path(), "ca");
    let mut cluster = start("auto-lost", 3, |spec| {
        let spec = secure(spec.clone(), &issue(&authority, &spec), &authority.ca);
        with_file(spec.unset("join-secret-file"), "root-password-file", "pw\r\n")
            .set("bcrypt-cost", "4")
    });
    etcdctl(cluster.member(0), "put kept yes --user=root:pw");
    let before = etcdctl(cluster.member(0), "member list --user=root:pw");
    for number in 0..3 {
        wipe(cluster.member_mut(number));
        cluster.member_mut(number).restart();
        let anonymous = cluster.member(number).etcdctl();
        assert!(
            anonymous
                .run(&["get", "kept", "--consistency=s"])
                .stderr
                .contains("user name is empty")
        );
        assert_whole(&cluster, " --user=root:pw");
        cluster.members().iter().for_each(|it| drop(etcdctl(it, "put kept yes --user=root:pw")));
    }
    let after = etcdctl(cluster.member(0), "member list --user=root:pw");
    assert!(before.lines().all(|row| !after.contains(row)), "{before}{after}");
}

#[test]
fn a_newcomer_cannot_replace_a_live_member_or_join_a_manual_cluster() {
    for (state, text) in
        [("auto", "is alive"), ("new", "does not run with --initial-cluster-state=auto")]
    {
        let mut cluster = start("auto-refused", 2, |spec| spec.set("initial-cluster-state", state));
        let (before, spec) =
            (etcdctl(cluster.member(0), "member list"), cluster.describe_joiner(Program::Ours).1);
        let list = format!(
            "m0=http://{},m1={}",
            cluster.member(0).peer(),
            spec.setting("listen-peer-urls").expect("a URL")
        );
        let spec = automatic(spec)
            .set("name", "m1")
            .set("initial-cluster", list)
            .set("initial-cluster-token", "auto-refused");
        wait_readyz(&spec.spawn(), text);
        assert_eq!(etcdctl(cluster.member(0), "member list"), before);
    }
}

#[test]
fn retired_members_rejoin_only_after_a_restart_and_without_old_data() {
    let mut cluster = start("auto-retire", 3, |spec| spec.set("strict-reconfig-check", "false"));
    etcdctl(cluster.member(0), "put kept yes");
    cluster.member_mut(2).terminate();
    let tool = cluster.etcdctl();
    assert!(
        tool.run(&["member", "retire", "m1"]).stderr.contains("of the 2 voters that would remain")
    );
    assert!(tool.ok(&["member", "retire", "m1", "m2", "m3"]).contains("the cluster has 1"));
    wait_readyz(cluster.member(1), "was removed from the cluster");
    assert_eq!(etcdctl(cluster.member(0), "member list").lines().count(), 1);
    cluster.member_mut(1).terminate();
    cluster.members_mut()[1..].iter_mut().for_each(respawn);
    assert_whole(&cluster, "");
    for spec in &cluster.specs()[1..] {
        assert!(spec.data_dir().join("auto/retired-1/snap/db").exists());
    }
}

#[test]
fn recovery_from_a_lost_majority_requires_an_explicit_flag() {
    let mut cluster = start("auto-majority", 5, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    assert_whole(&cluster, "");
    cluster.members_mut()[..3].iter_mut().for_each(wipe);
    cluster.members_mut()[..3].iter_mut().for_each(respawn);
    let advice = [0, 4].map(|it| wait_readyz(cluster.member(it), "m4 with --recover-from="));
    cluster.member(3).wait_log("the majority has lost its data", TIMEOUT);
    let id = advice[0].split("m4 with --recover-from=").nth(1).and_then(|it| it.split(' ').next());
    let spec = cluster.specs()[4].clone().set("recover-from", id.expect("an ID"));
    for _ in 0..2 {
        restart_as(&mut cluster, 4, &spec);
        assert_whole(&cluster, "");
    }
    assert!(!spec.data_dir().join("auto/retired-2").exists());
}

#[test]
fn the_archive_restore_flag_controls_whether_wiped_members_restore() {
    let archive = TempDir::new("auto-store");
    let url = format!("file://{}", archive.path().display());
    let mut cluster = start("auto-archive", 3, |spec| spec.set("archive-url", &url));
    etcdctl(cluster.member(0), "put kept yes");
    let start_empty = |cluster: &mut Cluster, mode: &str| {
        cluster.members_mut().iter_mut().for_each(wipe);
        for member in cluster.members_mut() {
            *member = member.spec().clone().set("archive-restore", mode).spawn();
        }
    };
    let histories =
        || std::fs::read_dir(archive.path()).expect("list").map(|it| it.expect("an entry").path());
    etcdctl(cluster.member(0), "archive base");
    let wanted: Vec<_> = histories().collect();

    start_empty(&mut cluster, "wait");
    cluster
        .members()
        .iter()
        .for_each(|it| drop(wait_readyz(it, "restart with --archive-restore=auto")));

    start_empty(&mut cluster, "never");
    assert_eq!(etcdctl(cluster.member(2), "get kept"), "");
    etcdctl(cluster.member(0), "archive base");

    start_empty(&mut cluster, "auto");
    wait_readyz(cluster.member(1), "several histories are candidates");
    for path in histories().filter(|it| !wanted.contains(it)) {
        std::fs::rename(&path, cluster.directory().path().join(path.file_name().expect("a name")))
            .expect("move");
    }
    assert_whole(&cluster, "");
    let hash = |it| etcdctl(it, "endpoint hashkv").split(", ").nth(1).expect("a hash").to_owned();
    assert!(cluster.members().iter().all(|it| hash(it) == hash(cluster.member(0))));
}

#[test]
fn a_member_that_joins_by_snapshot_starts_no_second_archive_history() {
    let archive = TempDir::new("auto-stray");
    let mut cluster = start("auto-snapshot", 3, |spec| {
        let spec = spec.set("archive-url", format!("file://{}", archive.path().display()));
        spec.set("snapshot-count", "2")
            .set("snapshot-catchup-entries", "1")
            .set("election-timeout", "2000")
    });
    (0..20).for_each(|_| drop(etcdctl(cluster.member(0), "put kept yes")));
    etcdctl(cluster.member(0), "archive base");
    let histories = || std::fs::read_dir(archive.path()).expect("list").count();
    let (before, follower) = (histories(), (cluster.wait_leader(TIMEOUT) + 1) % 3);
    wipe(cluster.member_mut(follower));
    respawn(cluster.member_mut(follower));
    assert_whole(&cluster, "");
    assert_eq!(histories(), before);
}

#[test]
fn unsafe_settings_are_rejected() {
    let cluster = Cluster::describe("auto-settings", &[Program::Ours], |_, spec| automatic(spec));
    let spec = || cluster.specs()[0].clone();
    for (spec, text) in [
        (spec().unset("join-secret-file"), "needs a way to authorise members"),
        (spec().set("join-secret-file", "/dev/null"), "16 to 1024 bytes"),
        (spec().set("wal-dir", "wal"), "remove --wal-dir"),
        (spec().set("force-new-cluster", "true"), "use --recover-from"),
        (spec().set("recover-from", "m0"), "expected a member ID"),
        (spec().set("archive-restore", "auto"), "needs --archive-url"),
        (with_file(spec(), "root-password-file", "pw \n"), "remove the whitespace"),
    ] {
        let (exit, log) = spec.run_to_end(TIMEOUT);
        assert!(exit != Exit::Code(0) && log.contains(text), "{text}: {log}");
    }
}

#[test]
fn a_snapshot_is_restored_into_directories_of_which_only_member_was_deleted() {
    let mut cluster = start("auto-restore-in-place", 3, |spec| spec);
    etcdctl(cluster.member(0), "put kept yes");
    let snapshot = cluster.directory().join("snapshot.db").display().to_string();
    etcdctl(cluster.member(0), &format!("snapshot save {snapshot}"));
    etcdctl(cluster.member(0), "put kept no");

    for member in cluster.members_mut() {
        member.kill9();
        std::fs::remove_dir_all(member.spec().data_dir().join("member")).expect("remove");
        let flags = member.spec().restore_flags();
        let arguments = ["snapshot", "restore", &snapshot].into_iter();
        let arguments = Vec::from_iter(arguments.chain(flags.iter().map(String::as_str)));
        e2e::Etcdctl::offline(Program::OurEtcdutl).ok(&arguments);
    }
    cluster.members_mut().iter_mut().for_each(respawn);
    assert_whole(&cluster, "");
}
