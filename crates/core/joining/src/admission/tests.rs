//! Admission while every learner slot is taken.

use types::ClusterId;

use super::*;

/// Each letter is a member. Voters: `v` works, `x` is dead, `p` is partitioned, `u` is unstarted.
/// Learners: `S` is a standby, `C` catches up, `M` awaits a manual promotion, `X` is dead.
fn decide(members: &str, wants_vote: bool, waited: Duration) -> &'static str {
    let mut membership = Membership::new(ClusterId(1));
    let newcomer = Identity { id: NodeId(9), name: "new".into(), peer_urls: Vec::new() };
    let mut present = vec![Presence { id: newcomer.id, wants_vote, ..Presence::default() }];
    for (id, kind) in (1..).map(NodeId).zip(members.chars()) {
        let name = if kind == 'u' { String::new() } else { id.to_string() };
        let member = Member { id, name, is_learner: kind.is_uppercase(), ..Member::default() };
        membership.members.insert(id, member);
        present.extend((!"xX".contains(kind)).then(|| Presence {
            id,
            is_automatic: kind != 'M',
            is_standby: kind == 'S',
            connected: (1..9).map(NodeId).filter(|_| kind != 'p').collect(),
            ..Presence::default()
        }));
    }
    match next_change(&membership, &newcomer, &present, waited) {
        Ok(Change::Add(member)) if member.is_learner => "learner",
        Ok(Change::Add(_)) => "voter",
        Ok(Change::Remove(id)) => panic!("{members}: removes {id}"),
        Err(obstacle) if obstacle.is_timed() => "soon",
        Err(_) => "waits",
    }
}

#[test]
fn a_new_member_skips_the_learner_stage_only_if_quorum_stays_safe() {
    for (clusters, expected) in [
        ("v vv vvv", ["learner", "learner"]),
        ("vvS vvM vvvxS", ["voter", "voter"]),
        ("vvC vvX vvvS vvvX vvvM vvvvxS", ["soon", "voter"]),
        ("vvvC vS vX vvxS vvuS vvpS", ["waits", "waits"]),
    ] {
        for members in clusters.split(' ') {
            let found = [Duration::ZERO, SILENCE].map(|waited| decide(members, true, waited));
            assert_eq!(found, expected, "{members}");
            assert_ne!(decide(members, false, SILENCE), "voter", "a standby joins {members}");
        }
    }
}
