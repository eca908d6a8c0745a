//! `doctor` tells a failing snapshot from a partition. Mounting needs root.

use e2e::mount::{Mount, with_own_mounts};
use e2e::{Cluster, Operator, Program, TIMEOUT};

use super::expect;

#[test]
fn a_follower_without_room_for_a_snapshot_is_not_called_partitioned() {
    with_own_mounts(|| {
        let options = [("snapshot-count", "5"), ("snapshot-catchup-entries", "1")];
        let mut site =
            Operator::of(Cluster::with_options("no-room", &[Program::Ours; 3], &options));
        let endpoints = site.cluster.endpoints();
        let _ = site.cluster.member_mut(2).terminate();
        site.ok("head -c 1400000 /dev/urandom > value");
        site.ok("for i in $(seq 4); do retry via $M0 get k && via $M0 put large$i < value; done");
        site.ok("for i in $(seq 20); do via $M0 put k $i; done");

        // The volume has room for the follower's own database, but not for the leader's.
        site.ok("mv ../m2.etcd/member/snap snap");
        let snap = site.cluster.specs()[2].data_dir().join("member/snap");
        let volume = Mount::new(&snap, "size=4m");
        site.ok("cp -a snap/. ../m2.etcd/member/snap");
        *site.cluster.member_mut(2) = site.cluster.specs()[2].spawn();
        site.cluster.member(2).wait_log("database snapshot was not saved", TIMEOUT);

        let verdict = expect(&endpoints, &[], 1, &["snapshot-failing"]);
        let findings = verdict["findings"].to_string();
        assert!(
            findings.contains("No space left") && !findings.contains("partition"),
            "{findings}"
        );

        volume.remount("size=100m");
        expect(&endpoints, &[], 0, &[]);
        site.cluster.member_mut(2).kill9();
    });
}
