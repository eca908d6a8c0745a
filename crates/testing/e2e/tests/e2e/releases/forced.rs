//! Line 5: `--force-new-cluster` on the directories of three members of ours.

use e2e::{Program, eventually};

use super::contents::{self, Contents};
use super::{SHORT_LOG, on_copy, put, start_with, v2};
use crate::calls::{Caller, PATIENCE};

#[test]
fn one_of_three_members_goes_on_alone() {
    let mut cluster = start_with("release-forced", &[Program::Ours; 3], &SHORT_LOG);
    let written = contents::write(cluster.member(0), "three", true);
    // These reads are linearizable, so every member knows that all entries are committed.
    let all: Vec<Contents> = cluster.members().iter().map(Contents::of).collect();
    assert!(all.iter().all(|it| *it == written), "{all:?}");
    let _ = cluster.member_mut(2).terminate();
    // Go's `--force-new-cluster` drops the entries behind the commit index in the log, which a member
    // writes at a stop or with its next entry. This entry needs the logs of both remaining members,
    // and changes no contents. The stop may have caused an election.
    let caller = Caller::new(cluster.member(0).client());
    eventually("a further entry", PATIENCE, || {
        caller.call("lease/grant", r#"{"TTL":9000}"#).get("ID").cloned()
    });
    cluster.members_mut().iter_mut().for_each(e2e::Etcd::kill9);
    for (number, contents) in all.into_iter().enumerate() {
        let expected = contents.alone(&format!("m{number}"));
        for program in [Program::Ours, Program::GoEtcd351, Program::GoEtcd34] {
            let spec = on_copy(cluster.member(number), program);
            let mut member = spec.clone().set("force-new-cluster", "true").start();
            assert_eq!(Contents::of(&member), expected, "{program:?}");
            put(&Caller::new(member.client()), "alone", "yes");
            assert_eq!(v2(&member, "PUT", "alone", "value=yes").status, 201);
            if program == Program::Ours {
                let after = Contents::of(&member);
                member.kill9();
                assert_eq!(Contents::of(&spec.start()), after, "a later start needs no flag");
            }
        }
    }
}
