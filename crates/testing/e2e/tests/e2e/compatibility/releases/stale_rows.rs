//! Directories of Go's 3.5.1 after changes of its members.
//!
//! Releases 3.5.0 to 3.5.19 never update an existing row in the bucket `members` of the database.
//! After a learner is promoted, its row still says that it is a learner. After peer URLs are
//! changed, the row still contains the old ones. The correct data is in the log and in `.snap`
//! files.

use e2e::{Program, TIMEOUT};
use serde_json::json;

use super::contents::{self, Contents};
use super::{SHORT_LOG, id_of, join, on_copy, put_after_election, start_with, swap};

#[test]
fn outdated_member_rows_of_go_3_5_1_are_ignored() {
    let mut cluster = start_with("release-stale", &[Program::GoEtcd351; 2], &SHORT_LOG);
    contents::write(cluster.member(0), "founders", true);
    join(&mut cluster, 0, Program::GoEtcd351);
    let members = cluster.connect_all();
    let host = cluster.hosts()[1];
    let urls = [2380, 2390].map(|port| format!("http://{host}:{port}"));
    members[0].ok("cluster/member/update", json!({"ID": id_of(&members[1]), "peerURLs": urls}));

    swap(cluster.member_mut(2), Program::Ours);
    let expected = contents::write(cluster.member(2), "mixed", true);
    let listed = expected.members.to_string();
    assert!(!listed.contains("isLearner") && listed.contains(&urls[1]), "{listed}");
    assert_eq!(Contents::of(cluster.member(0)), expected);
    let alone = Contents::of(cluster.member(1)).alone("m1");
    for member in cluster.members_mut() {
        member.terminate();
    }
    let forced = on_copy(cluster.member(1), Program::Ours).set("force-new-cluster", "true");
    assert_eq!(Contents::of(&forced.start()), alone);

    for member in cluster.members_mut() {
        *member = member.spec().clone().program(Program::Ours).spawn();
    }
    for member in cluster.members_mut() {
        member.wait_ready(TIMEOUT);
        assert_eq!(Contents::of(member), expected);
    }
    // Now there is no quorum without the vote of the promoted learner.
    cluster.member_mut(0).kill9();
    put_after_election(&members[1], "two", "vote");
}
