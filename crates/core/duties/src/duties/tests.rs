use super::*;

fn version(text: &str) -> Option<ClusterVersion> {
    ClusterVersion::parse(text)
}

fn at(cluster: Option<ClusterVersion>) -> Versions {
    Versions { cluster, ..Versions::default() }
}

fn leader(v2_enabled: bool) -> Duties {
    let mut duties = Duties::new(Settings { v2_enabled, v2_expires: true });
    assert_eq!(duties.step(Input::BecameLeader { term: Term(2) }), []);
    duties
}

fn tick(duties: &mut Duties, now_ms: u64) -> usize {
    duties.step(Input::Tick { now_ms }).len()
}

#[test]
fn a_new_leader_polls_member_versions_immediately_and_every_four_seconds() {
    let mut duties = leader(true);
    let asked: Vec<usize> =
        [100, 101, 4_099, 4_100, 4_101].map(|now| tick(&mut duties, now)).to_vec();
    assert_eq!(asked, [1, 0, 0, 1, 0]);
}

#[test]
fn a_non_leader_polls_no_versions_and_proposes_nothing() {
    let mut duties = Duties::new(Settings { v2_enabled: true, v2_expires: true });
    let seen = || Input::ClusterVersionsSeen(vec![Some("3.5.1".to_owned())]);
    let clock = || Input::V2Clock { now_ms: 0, unix_ns: 1, has_ttl: true, has_expired: true };
    for input in [Input::Tick { now_ms: 0 }, seen(), clock()] {
        assert_eq!(duties.step(input), []);
    }
    let mut deposed = leader(true);
    assert_eq!(deposed.step(Input::LostLeadership), []);
    for input in [Input::Tick { now_ms: 0 }, seen(), clock()] {
        assert_eq!(deposed.step(input), []);
    }
}

#[test]
fn a_cluster_version_is_proposed_only_while_unset_or_provisional() {
    let up = |text: &str| Some(text.to_owned());
    // A test case: whether v2 is enabled, the current cluster version, the server versions of the
    // members, and the expected proposal.
    type Case<'a> = (bool, Option<&'a str>, &'a [Option<String>], Option<&'a str>);
    let cases: &[Case<'_>] = &[
        (true, None, &[up("3.5.33")], Some("3.4.0")),
        (true, None, &[up("3.5.33"), None, None], Some("3.4.0")),
        (true, None, &[up("3.5.33"), up("3.3.27")], Some("3.3.0")),
        (true, None, &[], Some("3.4.0")),
        (true, None, &[up("nonsense")], Some("3.4.0")),
        (false, None, &[up("3.5.33"), up("3.5.1")], Some("3.5.0")),
        (false, None, &[up("3.5.33"), None], Some("3.4.0")),
        (true, Some("3.4.0"), &[up("3.5.33")], None),
        (false, Some("3.4.0"), &[up("3.5.33")], None),
        (true, Some("3.5.0"), &[up("3.5.33")], None),
        (true, Some("3.6.0"), &[up("3.7.1")], None),
        // The temporary version that a Go leader sets is raised to the lowest version that we set,
        // but not higher.
        (true, Some("3.0.0"), &[up("3.5.33"), up("3.5.1")], Some("3.4.0")),
        (true, Some("3.0.0"), &[up("3.5.33"), None], None),
        (false, Some("3.0.0"), &[up("3.5.33"), up("3.5.1")], Some("3.5.0")),
    ];
    for (v2_enabled, current, seen, expected) in cases {
        let mut duties = leader(*v2_enabled);
        let current = current.and_then(version);
        let _ = duties.step(Input::Versions(at(current)));
        let actions = duties.step(Input::ClusterVersionsSeen(seen.to_vec()));
        let expected: Vec<Action> = expected
            .and_then(version)
            .map(|next| Action::Propose {
                term: Term(2),
                proposal: set_cluster_version(next, at(current)),
            })
            .into_iter()
            .collect();
        assert_eq!(actions, expected, "{v2_enabled} {current:?} {seen:?}");
        let asks = tick(&mut duties, 0) == 1;
        assert_eq!(asks, may_change(current), "no requests once the version is set");
    }
}

#[test]
fn a_downgrade_lowers_the_version_and_ends_when_all_members_have_it() {
    let (mut duties, target) = (leader(true), ClusterVersion::V3_6);
    let proposes = |proposal| [Action::Propose { term: Term(2), proposal }];
    let seen = |other: Option<&str>| {
        Input::ClusterVersionsSeen(vec![Some("3.6.14".to_owned()), other.map(str::to_owned)])
    };
    let _ = duties.step(Input::Versions(at(version("3.7.0"))));
    let lower = set_cluster_version(target, at(version("3.7.0")));
    assert_eq!(duties.step(Input::Downgrade(Some(target))), proposes(lower));
    assert_eq!(duties.step(seen(Some("3.6.1"))), [], "the cluster version is still higher");
    let _ = duties.step(Input::Versions(at(Some(target))));
    assert_eq!(duties.step(Input::Downgrade(Some(target))), []);
    assert_eq!(duties.step(Input::Tick { now_ms: 0 }), [Action::AskVersions]);
    assert_eq!(duties.step(seen(None)), []);
    assert_eq!(duties.step(seen(Some("3.7.1"))), []);
    assert_eq!(duties.step(seen(Some("3.6.1"))), proposes(end_downgrade()));
}

#[test]
fn a_downgrade_to_3_4_ends_only_while_all_members_run_etch() {
    let target = ClusterVersion::V3_4;
    for (other, go, ends) in [
        (Some("3.5.33"), None, true),
        (None, None, false),
        (Some("3.5.1"), version("3.5.0"), false),
        // The leader may see this version before it has recorded the member's new release.
        (Some("3.4.23"), None, false),
    ] {
        let mut duties = leader(true);
        let versions = Versions { oldest_go: go, newest_go: go, ..at(Some(target)) };
        let _ = duties.step(Input::Versions(versions));
        let _ = duties.step(Input::Downgrade(Some(target)));

        let seen = vec![Some("3.5.33".to_owned()), other.map(str::to_owned)];
        let actions = duties.step(Input::ClusterVersionsSeen(seen));
        assert_eq!(!actions.is_empty(), ends, "{other:?}");
    }
}

#[test]
fn a_downgrade_to_3_4_lowers_the_version_only_when_no_member_may_run_go_3_5() {
    for (oldest_go, has_unknown, lowers) in [
        (None, false, true),
        (None, true, false),
        (version("3.5.0"), false, false),
        (version("3.6.0"), false, true),
    ] {
        let mut duties = leader(true);
        let versions =
            Versions { cluster: version("3.5.0"), oldest_go, newest_go: oldest_go, has_unknown };
        let _ = duties.step(Input::Versions(versions));

        let actions = duties.step(Input::Downgrade(Some(ClusterVersion::V3_4)));
        assert_eq!(!actions.is_empty(), lowers, "{versions:?}");
    }
}

#[test]
fn an_expired_v2_key_triggers_a_sync_immediately() {
    let clock =
        |now_ms, has_expired| Input::V2Clock { now_ms, unix_ns: 1, has_ttl: true, has_expired };
    let mut duties = leader(true);
    assert_eq!(duties.step(clock(0, false)).len(), 1);
    assert_eq!(duties.step(clock(100, false)), []);
    assert_eq!(duties.step(clock(200, true)).len(), 1);
}

#[test]
fn a_v2_sync_is_proposed_only_while_keys_can_expire() {
    let clock =
        |now_ms, has_ttl| Input::V2Clock { now_ms, unix_ns: 77, has_ttl, has_expired: false };
    let mut duties = leader(true);
    assert_eq!(duties.step(clock(0, false)), []);
    let expected = V2Request { method: "SYNC".to_owned(), time: 77, ..V2Request::default() };
    assert_eq!(
        duties.step(clock(10, true)),
        [Action::Propose { term: Term(2), proposal: Proposal::V2(expected) }]
    );
    assert_eq!(duties.step(clock(459, true)), []);
    assert_eq!(duties.step(clock(460, true)).len(), 1);
    assert_eq!(duties.step(clock(470, true)), []);
    assert_eq!(duties.step(Input::V2Synced { was_full: false }), []);
    assert_eq!(duties.step(clock(470, true)), []);
    assert_eq!(duties.step(Input::V2Synced { was_full: true }), []);
    assert_eq!(duties.step(clock(470, true)).len(), 1);
    let mut other = leader(false);
    assert_eq!(other.step(clock(0, true)).len(), 1, "other members may serve v2");
    for versions in [at(version("3.6.0")), Versions { newest_go: version("3.6.0"), ..at(None) }] {
        let _ = other.step(Input::Versions(versions));
        assert_eq!(other.step(clock(9_000, true)), []);
    }
    let mut tool = Duties::new(Settings { v2_enabled: true, v2_expires: false });
    let _ = tool.step(Input::BecameLeader { term: Term(2) });
    assert_eq!(tool.step(clock(0, true)), []);
}

#[test]
fn the_v2_expiry_batch_size_doubles_while_batches_are_full() {
    let mut duties = leader(true);
    let mut sizes = Vec::new();
    for was_full in [true, true, true, true, true, false, true] {
        sizes.push(duties.v2_batch_size());
        let _ = duties.step(Input::V2Synced { was_full });
    }
    assert_eq!(sizes, [64, 128, 256, 512, 1024, 1024, 64]);
    assert_eq!(duties.v2_batch_size(), 128);
    let _ = duties.step(Input::BecameLeader { term: Term(3) });
    assert_eq!(duties.v2_batch_size(), 64);
}
