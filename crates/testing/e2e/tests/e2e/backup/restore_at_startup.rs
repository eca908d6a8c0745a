//! Members with `--initial-cluster-state=auto` lose their volumes, and are restored by flags alone.

use e2e::{Etcd, Operator, Program, TIMEOUT};

fn site(label: &str) -> Operator {
    let mut site = Operator::archiving(label, &[Program::Ours; 3], |spec| {
        let secret = spec.data_dir().with_extension("secret");
        std::fs::write(&secret, "0123456789abcdef").expect("write");
        std::fs::create_dir_all(spec.data_dir().with_file_name("archive")).expect("create");
        spec.set("initial-cluster-state", "auto").set("join-secret-file", secret.to_string_lossy())
    });
    site.wait_archived();
    site.ok("etcdctl put /k old");
    site
}

/// Starts all members empty. `NAME` in a value stands for the member's data directory.
fn lose_all(site: &mut Operator, flags: &[(&str, &str)]) {
    site.cluster.members_mut().iter_mut().for_each(Etcd::kill9);
    for (number, spec) in site.cluster.specs().to_vec().into_iter().enumerate() {
        let directory = spec.data_dir().to_string_lossy().into_owned();
        std::fs::remove_dir_all(&directory).expect("remove");
        let spec = flags.iter().fold(spec, |spec, (name, value)| {
            spec.set(name, value.trim().replace("NAME", &directory))
        });
        *site.cluster.member_mut(number) = spec.spawn();
    }
}

/// Checks the value on all members, and that the archive restores a later write.
#[track_caller]
fn assert_restored(site: &mut Operator, value: &str) {
    for number in 0..3 {
        site.cluster.member_mut(number).wait_ready(TIMEOUT);
        assert_eq!(site.ok(&format!("retry via $M{number} get /k")), format!("/k\n{value}\n"));
    }
    site.ok("etcdctl put /k newest");
    site.wait_archived();
    site.ok("etcdctl archive status && etcdutl archive verify $ARCHIVE --restore");
    assert_eq!(site.ok("etcdctl get /k --from $ARCHIVE"), "/k\nnewest\n");
}

#[test]
fn archive_restore_time_is_applied_only_once() {
    let mut site = site("loss-time");
    let (time, history) = (site.ok("now"), site.json("etcdctl archive status")["history"].clone());
    site.ok("etcdctl put /k wrong");
    site.wait_archived();
    let flags = [("archive-restore", "auto"), ("archive-restore-time", &time)];
    lose_all(&mut site, &flags);
    assert_restored(&mut site, "old");
    site.restart(|spec| spec);
    site.cluster.member(0).wait_log("--archive-restore-time is ignored", TIMEOUT);
    lose_all(&mut site, &flags);
    site.cluster.member(1).wait_log("was restored before", TIMEOUT);
    lose_all(&mut site, &flags[..1]);
    assert_restored(&mut site, "newest");
    lose_all(&mut site, &[("archive-restore-history", history.as_str().expect("a history"))]);
    assert_restored(&mut site, "wrong");
}

#[test]
fn members_with_different_snapshot_files_all_restore_the_same_snapshot() {
    let mut site = site("loss-snapshot");
    site.ok(
        "via $M0 get /k && via $M0 snapshot save ../m0.etcd.db && cp ../m0.etcd.db ../m1.etcd.db",
    );
    site.ok("via $M0 put /k wrong && via $M0 snapshot save ../m2.etcd.db");
    site.wait_archived();
    lose_all(&mut site, &[("restore-snapshot", "NAME.db")]);
    assert_restored(&mut site, "old");
}

#[cfg(feature = "real")]
#[test]
fn a_go_snapshot_is_restored_a_second_time_only_on_request() {
    let mut site = site("loss-go");
    let go = e2e::Cluster::start_with("loss-go-source", &[Program::GoEtcd34], |_, spec| spec);
    site.ok(&format!("go={}; via $go put /k go && via $go snapshot save go.db", go.endpoints()[0]));
    let file = site.ok("echo $PWD/go.db");
    let flags = [("restore-snapshot", &*file), ("archive-restore", "never")];
    lose_all(&mut site, &flags[..1]);
    assert_restored(&mut site, "go");
    lose_all(&mut site, &flags[..1]);
    site.cluster.member(0).wait_log("was restored before", TIMEOUT);
    lose_all(&mut site, &flags);
    assert_restored(&mut site, "go");
    assert!(site.ok("etcdctl get /k -w fields").contains("2000000003"));
}

#[test]
fn recovering_from_a_lagging_member_discards_the_writes_it_missed() {
    let mut site = site("loss-recover");
    let id = site.ok("via $M0 get /k > /dev/null; etcdctl member list | grep m0 | cut -d, -f1");
    let _ = site.cluster.member_mut(0).terminate();
    site.ok("retry via $M1 put /k lost");
    site.wait_archived();
    site.cluster.members_mut()[1..].iter_mut().for_each(Etcd::kill9);
    site.ok("rm -r ../m[12].etcd");
    for member in site.cluster.members_mut() {
        *member = member.spec().clone().set("recover-from", id.trim()).spawn();
    }
    assert_restored(&mut site, "old");
}

#[test]
fn an_earlier_test_restore_does_not_block_the_real_one() {
    let mut site = site("loss-drill");
    site.ok("via $M0 get /k && via $M0 snapshot save s.db && etcdutl snapshot restore s.db --data-dir ../drill.etcd");
    let spec = site.cluster.describe_outsider("drill");
    let mut drill = spec.set("archive-url", site.ok("printf %s $ARCHIVE")).start();
    site.ok(&format!("retry via {} archive base", drill.client_url()));
    drill.kill9();
    site.wait_archived();
    let file = site.ok("echo $PWD/s.db");
    lose_all(&mut site, &[("restore-snapshot", &file)]);
    site.cluster.member_mut(0).wait_ready(TIMEOUT);
    assert_eq!(site.ok("retry via $M0 get /k"), "/k\nold\n");
}
