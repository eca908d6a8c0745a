//! Tests members whose raft log has lost acknowledged entries. Such a member must report the loss
//! and must not vote. Then it either gets the entries again or stops.
//!
//! Uses:       real directories of members. The directory of a member is replaced by an older copy
//!             of itself or, with Go's tools, by a restored snapshot.
//! Source:     docs/internals/simulation.md, "Faults".

#[cfg(feature = "real")]
mod go_leader;
#[cfg(feature = "real")]
mod restored;

use std::time::Duration;

use e2e::etcd::START_TIMEOUT;
use e2e::tempdir::copy_tree;
use e2e::{Cluster, Program};

const PUTS: i64 = 5;
const LOSS_MESSAGE: &str = "this member has lost log entries that it had acknowledged";

/// Replaces the directory of a stopped member by the copy that was made earlier.
fn put_back(cluster: &Cluster, number: usize) {
    let data_dir = cluster.specs()[number].data_dir();
    std::fs::remove_dir_all(&data_dir).expect("remove data directory");
    copy_tree(&cluster.directory().join(format!("copy-{number}")), &data_dir);
}

/// Starts three members, writes one key that all of them get, and copies their directories.
fn start(label: &str) -> Cluster {
    let mut cluster = Cluster::start(label, Program::Ours, 3);
    cluster.connect(0).put("old", "value");
    for number in 0..3 {
        cluster.member_mut(number).terminate();
        let copy = cluster.directory().join(format!("copy-{number}"));
        copy_tree(&cluster.specs()[number].data_dir(), &copy);
        cluster.member_mut(number).restart();
    }
    cluster
}

#[track_caller]
fn assert_all_there(cluster: &Cluster) {
    for member in cluster.members() {
        let found = e2e::eventually("a read", START_TIMEOUT, || member.connect().count("new").ok());
        assert_eq!(found, PUTS, "acknowledged writes are lost");
    }
}

/// One member is down, and a second one restarts with an older copy of its directory. Some
/// acknowledged entries are now only on the third member, and must not be lost.
#[test]
fn no_write_is_lost_when_one_follower_lags_and_another_loses_entries() {
    let mut cluster = start("lost-vote");
    let leader = cluster.wait_leader(START_TIMEOUT);
    let (old, late) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.member_mut(late).kill9();
    for number in 0..PUTS {
        cluster.connect(leader).put(format!("new{number}"), "value");
    }
    cluster.member_mut(old).kill9();
    put_back(&cluster, old);
    let specs = cluster.specs().to_vec();
    for number in [late, old] {
        *cluster.member_mut(number) = specs[number].spawn();
    }
    for number in [late, old] {
        cluster.member_mut(number).wait_ready(START_TIMEOUT);
    }
    assert_all_there(&cluster);
}

/// A member restarts with an older copy of its directory while the cluster is idle and keeps its
/// leader. The member must still report the missing log entries, and must soon get them again.
#[test]
fn an_idle_leader_resends_entries_that_a_follower_lost() {
    let mut cluster = start("lost-idle");
    let leader = cluster.wait_leader(START_TIMEOUT);
    for number in 0..PUTS {
        cluster.connect(leader).put(format!("new{number}"), "value");
    }
    let old = (leader + 1) % 3;
    // This read makes sure that the member has all entries. If some had not arrived yet, the older
    // copy of the directory might not lack any entry that the member had acknowledged.
    assert_eq!(cluster.connect(old).count("new").expect("read"), PUTS);
    cluster.member_mut(old).kill9();
    put_back(&cluster, old);
    cluster.member_mut(old).restart();
    cluster.member(old).wait_log(LOSS_MESSAGE, Duration::from_secs(10));
    cluster.member(old).wait_log("has recovered its lost log entries", Duration::from_secs(10));
    assert_eq!(cluster.leader(), Some(leader), "no election was needed");
    assert_all_there(&cluster);
}

/// The leader stops and restarts with an older copy of its directory.
#[test]
fn no_write_is_lost_when_the_leader_restarts_with_an_old_log() {
    let mut cluster = start("lost-leader");
    let leader = cluster.wait_leader(START_TIMEOUT);
    for number in 0..PUTS {
        cluster.connect(leader).put(format!("new{number}"), "value");
    }
    cluster.member_mut(leader).kill9();
    put_back(&cluster, leader);
    cluster.member_mut(leader).restart();
    assert_all_there(&cluster);
}

/// Two members have lost log entries that the third member knows to be committed. The third member
/// must stop and keep these entries. Its log output must say which entries only this member has.
#[test]
fn a_member_exits_with_its_data_intact_if_the_majority_lost_entries() {
    let mut cluster = start("lost-last");
    let leader = cluster.wait_leader(START_TIMEOUT);
    for number in 0..PUTS {
        cluster.connect(leader).put(format!("new{number}"), "value");
    }
    let (b, c) = ((leader + 1) % 3, (leader + 2) % 3);
    for number in [leader, b, c] {
        cluster.member_mut(number).kill9();
    }
    for number in [b, c] {
        put_back(&cluster, number);
        *cluster.member_mut(number) = cluster.specs()[number].spawn();
    }
    for number in [b, c] {
        cluster.member_mut(number).wait_ready(START_TIMEOUT);
    }
    let (exit, log) = cluster.specs()[leader].run_to_end(START_TIMEOUT);
    assert_eq!(exit, e2e::Exit::Code(1), "{log}");
    for text in ["have lost committed log entries", "etcdctl member remove", "--force-new-cluster"]
    {
        assert!(log.contains(text), "no {text:?} in:\n{log}");
    }
    // The data directory of the third member still has the entries.
    let alone = cluster.specs()[leader].clone().set("force-new-cluster", "true");
    for number in [b, c] {
        cluster.member_mut(number).kill9();
    }
    let survivor = alone.start();
    assert_eq!(survivor.connect().count("new").expect("read"), PUTS);
}
