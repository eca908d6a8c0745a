//! Two of three members begin a new cluster with their usual flags, and so with the same IDs. Then
//! the third returns with its old data.
//!
//! Source:     docs/decisions/0039.

use e2e::etcd::START_TIMEOUT;
use e2e::{Cluster, Exit, Program};

const OLD: usize = 2;
const NEW: [usize; 2] = [0, 1];
const NEW_PUTS: i64 = 10;
const FLAGS: &[(&str, &str)] =
    &[("heartbeat-interval", "50"), ("election-timeout", "500"), ("snapshot-count", "50")];

fn start(label: &str) -> Cluster {
    Cluster::with_options(label, &[Program::Ours; 3], FLAGS)
}

/// Raises the term by restarting all members `restarts` times, writes keys, and stops the members.
fn age(cluster: &mut Cluster, restarts: usize, puts: i64) {
    for _ in 0..restarts {
        cluster.members_mut().iter_mut().for_each(e2e::Etcd::kill9);
        start_members(cluster, &[0, 1, 2]);
    }
    let client = cluster.connect(OLD);
    for number in 0..puts {
        client.put(format!("old{number}"), "value");
    }
    cluster.member_mut(OLD).terminate();
    for number in NEW {
        cluster.member_mut(number).kill9();
    }
}

fn start_members(cluster: &mut Cluster, numbers: &[usize]) {
    for &number in numbers {
        *cluster.member_mut(number) = cluster.member(number).spec().spawn();
    }
    for &number in numbers {
        cluster.member_mut(number).wait_ready(START_TIMEOUT);
    }
}

/// Starts two members as etch from what `fill` puts into their emptied directories, and writes keys.
fn begin_again(cluster: &mut Cluster, fill: impl Fn(&e2e::Spec)) {
    for number in NEW {
        let spec = cluster.specs()[number].clone().program(Program::Ours);
        std::fs::remove_dir_all(spec.data_dir()).expect("remove data directory");
        fill(&spec);
        *cluster.member_mut(number) = spec.spawn();
    }
    for number in NEW {
        cluster.member_mut(number).wait_ready(START_TIMEOUT);
    }
    for number in 0..NEW_PUTS {
        cluster.connect(0).put(format!("new{number}"), "value");
    }
}

#[track_caller]
fn assert_new_cluster_serves(cluster: &Cluster) {
    for number in NEW {
        let read = || cluster.connect(number).count("new").ok();
        assert_eq!(e2e::eventually("a read", START_TIMEOUT, read), NEW_PUTS);
    }
}

/// The old member must stop and name the choices, and the choice to keep its data must work.
#[track_caller]
fn assert_old_member_stops(cluster: &mut Cluster, old_puts: i64) {
    let old = cluster.specs()[OLD].clone().program(Program::Ours);
    let (exit, log) = old.run_to_end(START_TIMEOUT);
    assert_eq!(exit, Exit::Code(1), "{log}");
    for text in ["is from another cluster", "etcdctl member remove", "--force-new-cluster"] {
        assert!(log.contains(text), "no {text:?} in:\n{log}");
    }
    assert_new_cluster_serves(cluster);

    for number in NEW {
        cluster.member_mut(number).kill9();
    }
    let survivor = old.set("force-new-cluster", "true").start();
    let count = |prefix| survivor.connect().count(prefix).expect("read");
    assert_eq!((count("old"), count("new")), (old_puts, 0));
}

fn check(label: &str, restarts: usize, puts: i64) {
    let mut cluster = start(label);
    age(&mut cluster, restarts, puts);
    begin_again(&mut cluster, |_| {});
    assert_old_member_stops(&mut cluster, puts);
}

#[test]
fn an_old_member_with_a_higher_term_and_a_short_log_stops() {
    check("again-short", 2, 1);
}

#[test]
fn an_old_member_with_a_higher_term_and_a_compacted_log_stops() {
    check("again-compacted", 2, 120);
}

#[test]
fn an_old_member_with_the_same_term_stops() {
    check("again-same", 0, 3);
}

#[test]
fn an_old_member_stops_after_the_others_were_restored_from_a_snapshot() {
    let mut cluster = start("again-restored");
    let snapshot = cluster.directory().join("snapshot.db").display().to_string();
    cluster.member(0).etcdctl().ok(&["snapshot", "save", &snapshot]);
    age(&mut cluster, 1, 120);
    begin_again(&mut cluster, |spec| {
        spec.restore(Program::OurEtcdutl, &["snapshot", "restore", &snapshot])
    });
    assert_old_member_stops(&mut cluster, 120);
}

/// A member that hears of its removal stops, so the old member must not report one.
#[test]
fn a_removal_in_the_old_cluster_stops_no_member_of_the_new_one() {
    // The check refuses a removal in the first seconds of a cluster.
    let flags = [FLAGS, &[("strict-reconfig-check", "false")]].concat();
    let mut cluster = Cluster::with_options("again-removed", &[Program::Ours; 3], &flags);
    cluster.member_mut(0).terminate();
    e2e::eventually("a leader", START_TIMEOUT, || cluster.connect(OLD).count("old").ok());
    let members = cluster.member(OLD).etcdctl().ok(&["member", "list"]);
    let line = members.lines().find(|line| line.contains(", m0,")).expect("m0 is listed");
    let id = line.split(',').next().expect("an ID");
    cluster.member(OLD).etcdctl().ok(&["member", "remove", id]);
    age(&mut cluster, 0, 3);
    begin_again(&mut cluster, |_| {});
    assert_old_member_stops(&mut cluster, 3);
}

#[test]
fn the_hash_of_an_old_member_raises_no_alarm() {
    let flags = [FLAGS, &[("corrupt-check-time", "100ms")]].concat();
    let mut cluster = Cluster::with_options("again-hash", &[Program::Ours; 3], &flags);
    age(&mut cluster, 0, 30);
    begin_again(&mut cluster, |_| {});

    let (exit, log) = cluster.specs()[OLD].run_to_end(START_TIMEOUT);
    assert_eq!(exit, Exit::Code(1), "{log}");
    assert_eq!(cluster.member(0).etcdctl().ok(&["alarm", "list"]), "");
}

/// The old member cannot learn which side has the quorum, because neither has one.
#[test]
fn doctor_names_two_histories() {
    let mut cluster = start("again-doctor");
    age(&mut cluster, 0, 1);
    begin_again(&mut cluster, |_| {});
    cluster.member_mut(1).kill9();

    let _old = cluster.specs()[OLD].spawn();
    cluster.member(0).wait_log("is from another cluster", START_TIMEOUT);
    let doctor = cluster.member(0).etcdctl().run(&["doctor", "-w", "json"]);
    assert!(doctor.stdout.contains("two-histories"), "{doctor:?}");
}

#[cfg(feature = "real")]
mod with_go {
    use super::*;

    /// The member has not seen the Go member start, but only the two of them have a quorum.
    #[test]
    fn a_go_member_that_started_late_is_elected_as_a_last_resort() {
        let programs = [Program::Ours, Program::Ours, Program::GoEtcd37];
        let cluster = Cluster::describe("late-go", &programs, |_, spec| spec.set_all(FLAGS));
        let specs = cluster.specs().to_vec();
        let [mut absent, mut lost] = [0, 1].map(|number| specs[number].spawn());
        absent.wait_ready(START_TIMEOUT);
        absent.terminate();

        let late = specs[2].start();
        lost.kill_and_restart();
        late.connect().put("late", "value");
        lost.kill9();

        assert_eq!(specs[0].start().connect().get("late"), "value");
    }

    fn start_go(label: &str) -> Cluster {
        Cluster::with_options(label, &[Program::GoEtcd34; 3], FLAGS)
    }

    #[test]
    fn old_data_without_a_mark_stops_its_member() {
        let mut cluster = start_go("again-unmarked");
        age(&mut cluster, 2, 120);
        begin_again(&mut cluster, |_| {});
        assert_old_member_stops(&mut cluster, 120);
    }

    /// The old member has the better log by raft's rules, and is the only candidate for a while.
    #[test]
    fn an_old_member_that_runs_go_is_not_elected() {
        // With the default timeouts, the other members have 15 s to elect one of themselves.
        let mut cluster = Cluster::start("again-go", Program::GoEtcd34, 3);
        age(&mut cluster, 2, 120);
        begin_again(&mut cluster, |_| {});

        let leader = cluster.member(0).etcdctl().ok(&["endpoint", "status"]).contains("true");
        let leader = usize::from(!leader);
        cluster.member_mut(leader).kill9();
        let old = cluster.specs()[OLD].spawn();
        e2e::eventually("lost elections", START_TIMEOUT, || {
            let log = old.log();
            assert!(!log.contains("became leader"), "{log}");
            (log.matches("is starting a new election").count() >= 2).then_some(())
        });

        cluster.member_mut(leader).restart();
        assert_new_cluster_serves(&cluster);
    }

    /// All members come from Go's etcd, so the cluster gets its mark only after the migration.
    #[test]
    fn a_migrated_cluster_is_told_from_the_one_before_it() {
        let mut cluster = start("again-migrated");
        age(&mut cluster, 1, 120);
        let old = cluster.directory().join("old");
        std::fs::rename(cluster.specs()[OLD].data_dir(), &old).expect("unmount");

        cluster.start_over(Program::GoEtcd34);
        for number in 0..3 {
            cluster.member_mut(number).terminate();
            *cluster.member_mut(number) =
                cluster.specs()[number].clone().program(Program::Ours).start();
        }
        for number in 0..NEW_PUTS {
            cluster.connect(0).put(format!("new{number}"), "value");
        }

        cluster.member_mut(OLD).terminate();
        std::fs::remove_dir_all(cluster.specs()[OLD].data_dir()).expect("remove data directory");
        std::fs::rename(&old, cluster.specs()[OLD].data_dir()).expect("mount");
        assert_old_member_stops(&mut cluster, 120);
    }
}
