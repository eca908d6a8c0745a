//! Tables of valid and refused changes, and the results of changes.

use super::*;

fn member(id: u64, url: &str) -> Member {
    Member { id: NodeId(id), peer_urls: vec![url.to_owned()], ..Member::default() }
}

fn learner(id: u64, url: &str) -> Member {
    Member { is_learner: true, ..member(id, url) }
}

/// Members 1 and 2 are voters, 3 is a learner, 9 was removed.
fn membership() -> Membership {
    let mut membership = Membership::new(ClusterId(1));
    for voter in [member(1, "http://a:1"), member(2, "http://b:1")] {
        let _ = membership.apply(&Change::AddVoter(voter));
    }
    let _ = membership.apply(&Change::AddLearner(learner(3, "http://c:1")));
    membership.removed.insert(NodeId(9));
    membership.check_invariants();
    membership
}

fn conf_change(change_type: ConfChangeType, node_id: u64, context: &[u8]) -> ConfChange {
    ConfChange { id: 77, change_type, node_id, context: Bytes::copy_from_slice(context) }
}

fn add(member: &Member) -> ConfChange {
    let kind =
        if member.is_learner { ConfChangeType::AddLearnerNode } else { ConfChangeType::AddNode };
    conf_change(kind, member.id.0, &json::conf_change_context(member, false))
}

fn promote(id: u64) -> ConfChange {
    let member = Member { id: NodeId(id), ..Member::default() };
    conf_change(ConfChangeType::AddNode, id, &json::conf_change_context(&member, true))
}

fn update(member: &Member) -> ConfChange {
    conf_change(ConfChangeType::UpdateNode, member.id.0, &json::conf_change_context(member, false))
}

fn remove(id: u64) -> ConfChange {
    conf_change(ConfChangeType::RemoveNode, id, b"")
}

#[test]
fn valid_conf_changes_are_accepted_and_invalid_ones_get_specific_errors() {
    use MembershipError as E;
    let moved = |member: Member| Ok(Change::UpdatePeerUrls(member.id, member.peer_urls));
    let cases = [
        (add(&member(4, "http://d:1")), Ok(Change::AddVoter(member(4, "http://d:1")))),
        (add(&member(1, "http://d:1")), Err(E::IdExists)),
        (add(&member(3, "http://d:1")), Err(E::IdExists)),
        (add(&member(4, "http://b:1")), Err(E::PeerUrlExists)),
        (add(&member(4, "http://c:1")), Err(E::PeerUrlExists)),
        (add(&member(9, "http://d:1")), Err(E::IdRemoved)),
        (add(&learner(4, "http://d:1")), Err(E::TooManyLearners)),
        (add(&learner(4, "http://a:1")), Err(E::PeerUrlExists)),
        (add(&learner(1, "http://a:1")), Err(E::IdExists)),
        (promote(3), Ok(Change::Promote(NodeId(3)))),
        (promote(1), Err(E::NotLearner)),
        (promote(4), Err(E::IdNotFound)),
        (promote(9), Err(E::IdRemoved)),
        (remove(1), Ok(Change::Remove(NodeId(1)))),
        (remove(3), Ok(Change::Remove(NodeId(3)))),
        (remove(4), Err(E::IdNotFound)),
        (remove(9), Err(E::IdRemoved)),
        (update(&member(1, "http://e:1")), moved(member(1, "http://e:1"))),
        (update(&member(1, "http://a:1")), moved(member(1, "http://a:1"))),
        (update(&member(1, "http://b:1")), Err(E::PeerUrlExists)),
        (update(&member(4, "http://e:1")), Err(E::IdNotFound)),
        (update(&member(9, "http://e:1")), Err(E::IdRemoved)),
        (conf_change(ConfChangeType::AddNode, 4, b"{"), Err(E::BadContext)),
        (conf_change(ConfChangeType::AddNode, 4, b""), Err(E::BadContext)),
        (conf_change(ConfChangeType::AddNode, 4, br#"{"id":5,"peerURLs":[]}"#), Err(E::BadContext)),
        (conf_change(ConfChangeType::UpdateNode, 1, b"x"), Err(E::BadContext)),
        (conf_change(ConfChangeType::RemoveNode, 0, b""), Ok(Change::None)),
    ];
    let membership = membership();
    for (change, expected) in cases {
        assert_eq!(membership.validate(&change), expected, "{change:?}");
    }
}

#[test]
fn raising_max_learners_allows_a_second_learner() {
    let mut membership = membership();
    membership.max_learners = 2;
    assert!(membership.validate(&add(&learner(4, "http://d:1"))).is_ok());
}

#[test]
fn rows_written_by_membership_changes_restore_the_same_membership() {
    let mut membership = membership();
    let mut rows = membership.to_rows();
    let changes = [
        Change::AddVoter(member(4, "http://d:1")),
        Change::Promote(NodeId(3)),
        Change::UpdatePeerUrls(NodeId(1), vec!["http://x:1".to_owned(), "http://y:1".to_owned()]),
        Change::Remove(NodeId(2)),
        Change::None,
    ];
    for change in &changes {
        rows.extend(membership.apply(change));
        membership.check_invariants();
    }
    rows.extend(membership.set_attributes(NodeId(4), "four", &["http://d:2".to_owned()]));
    rows.extend(membership.set_version(ClusterVersion::new(3, 4)));
    assert!(membership.set_attributes(NodeId(2), "late", &[]).is_empty());

    let mut mirror = BTreeMap::new();
    for Op { bucket, key, value } in rows {
        match value {
            Some(value) => mirror.insert((bucket, key), value),
            None => mirror.remove(&(bucket, key)),
        };
    }
    let pairs = mirror.into_iter().map(|((bucket, key), value)| (bucket, key, value));
    assert_eq!(Membership::from_rows(ClusterId(1), pairs).unwrap(), membership);
    assert_eq!(membership.voters().count(), 3);
    assert_eq!(membership.members[&NodeId(4)].name, "four");
}

/// Observed with etcd 3.4.23: after `member update` of a learner, the other members treat the
/// learner as a voter.
#[test]
fn a_member_update_from_etcd_3_4_clears_the_learner_flag() {
    let mut membership = membership();
    let go_entry = update(&member(3, "http://z:1"));
    let change = membership.validate(&go_entry).unwrap();
    let expected = Change::OverwriteRaftAttributes {
        id: NodeId(3),
        peer_urls: vec!["http://z:1".to_owned()],
        is_learner: false,
    };
    assert_eq!(change, expected);
    let _ = membership.apply(&change);
    assert_eq!(membership.validate(&promote(3)), Err(MembershipError::NotLearner));
}

#[test]
fn a_member_update_from_etch_or_etcd_3_6_keeps_the_learner_flag() {
    let urls = ["http://z:1".to_owned()];
    let kept = Ok(Change::UpdatePeerUrls(NodeId(3), urls.to_vec()));
    let mut membership = membership();
    let ours =
        conf_change(ConfChangeType::UpdateNode, 3, &membership.update_context(NodeId(3), &urls));
    assert_eq!(membership.validate(&ours), kept);
    let _ = membership.set_version(ClusterVersion::new(3, 6));
    assert_eq!(membership.validate(&update(&member(3, "http://z:1"))), kept);
}

#[test]
fn each_membership_error_maps_to_the_matching_etcd_error() {
    use types::EtcdError;
    let cases = [
        (MembershipError::IdRemoved, EtcdError::MemberNotFound),
        (MembershipError::IdNotFound, EtcdError::MemberNotFound),
        (MembershipError::IdExists, EtcdError::MemberExist),
        (MembershipError::PeerUrlExists, EtcdError::PeerURLExist),
        (MembershipError::TooManyLearners, EtcdError::TooManyLearners),
        (MembershipError::NotLearner, EtcdError::MemberNotLearner),
        (MembershipError::BadContext, EtcdError::MemberBadURLs),
    ];
    for (error, expected) in cases {
        assert_eq!(error.to_etcd_error(), expected);
        assert!(error.to_string().starts_with("membership: "));
    }
}
