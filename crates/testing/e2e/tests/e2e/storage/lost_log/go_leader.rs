//! Tests a member that restarts with an older copy of its directory, in a cluster whose leader is
//! Go's etcd.

use std::time::Duration;

use e2e::etcd::START_TIMEOUT;
use e2e::tempdir::copy_tree;
use e2e::{Cluster, Program};

use super::{LOSS_MESSAGE, PUTS, assert_all_there, put_back};

/// After a start, our members ask the leader whether their log lacks entries, but Go's leader does
/// not support this request. Until the next term, Go's leader also assumes that a member still has
/// all entries that it had acknowledged, even if it has lost them.
#[test]
fn a_go_leader_resends_entries_that_a_follower_lost() {
    let programs = [Program::GoEtcd351, Program::GoEtcd351, Program::Ours];
    let mut cluster = Cluster::start_with("lost-go", &programs, |_, spec| spec);
    cluster.connect(0).put("old", "value");
    // If the member to stop is the leader, another member becomes the leader.
    cluster.member_mut(2).terminate();
    let copy = cluster.directory().join("copy-2");
    copy_tree(&cluster.specs()[2].data_dir(), &copy);
    cluster.member_mut(2).restart();
    for number in 0..PUTS {
        let write = || cluster.connect(0).try_put(format!("new{number}"), "value").ok();
        e2e::eventually("a write", START_TIMEOUT, write);
    }
    assert_eq!(cluster.connect(2).count("new").expect("read"), PUTS);
    assert_ne!(cluster.wait_leader(START_TIMEOUT), 2);
    cluster.member_mut(2).kill9();
    put_back(&cluster, 2);
    cluster.member_mut(2).restart();
    cluster.member(2).wait_log(LOSS_MESSAGE, Duration::from_secs(10));
    cluster.member(2).wait_log("has recovered its lost log entries", START_TIMEOUT);
    assert_all_there(&cluster);
}
