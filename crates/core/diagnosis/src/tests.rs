//! Thresholds, and states that are hard to bring about in a real cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use proto::etch::{ArchiveProgress, Certificate, MemberState, MembersResponse};
use types::{LogIndex, Term};

use crate::{Examination, Follower, Observation, Report, timeouts_show_stall};

/// Members with IDs from 1, of which the first one leads.
struct Scene {
    cluster: MembersResponse,
    observed: BTreeMap<u64, Observation>,
}

impl Scene {
    fn healthy(size: u64, index: u64) -> Self {
        let index = LogIndex(index);
        let member = |id| MemberState { id, name: format!("m{id}"), ..MemberState::default() };
        let observe = |id| {
            let followers = (1..=size).map(|id| Follower { id, matched: index, is_silent: false });
            let report = Report {
                id,
                leader: 1,
                commit: index,
                applied: index,
                connected: Some((1..=size).filter(|other| *other != id).collect()),
                followers: followers.filter(|_| id == 1).collect(),
                ..Report::default()
            };
            (
                id,
                Observation {
                    report: Some(report),
                    clock_offset_ms: Some(0..=1),
                    ..Observation::default()
                },
            )
        };
        let cluster = MembersResponse {
            members: (1..=size).map(member).collect(),
            ..MembersResponse::default()
        };
        Self { cluster, observed: (1..=size).map(observe).collect() }
    }

    fn observation(&mut self, id: u64) -> &mut Observation {
        self.observed.get_mut(&id).unwrap()
    }

    fn report(&mut self, id: u64) -> &mut Report {
        self.observation(id).report.as_mut().unwrap()
    }

    fn expire_in(&mut self, days: i64) {
        let certificate = Certificate { ends_unix_ms: days * 86_400_000, ..Certificate::default() };
        self.cluster.members.iter_mut().for_each(|it| it.certificates.push(certificate.clone()));
    }

    fn serve_client_for(&mut self, days: i64) {
        let certificate = Certificate { ends_unix_ms: days * 86_400_000, ..Certificate::default() };
        for member in &mut self.cluster.members {
            member.client_certificates.push(certificate.clone());
        }
    }

    fn archive_with_lag(&mut self, ms: i64) {
        let progress =
            ArchiveProgress { safe_unix_ms: 1, unix_ms: 1 + ms, ..ArchiveProgress::default() };
        self.cluster.members[0].archive = Some(progress);
    }

    fn secede(&mut self, id: u64) {
        let followers = vec![Follower { id, ..Follower::default() }];
        *self.report(id) = Report { id, leader: id, term: Term(9), followers, ..Report::default() };
        (1..id).for_each(|other| self.cut(other, id));
    }

    fn cut(&mut self, from: u64, to: u64) {
        self.report(from).connected.as_mut().unwrap().retain(|id| *id != to);
    }

    /// Returns the kinds of the findings, and how many members may fail.
    fn verdict(&mut self) -> (String, u32) {
        let (mut examination, mut now) = (Examination::default(), Duration::ZERO);
        while let Some(interval) = examination.assess(&mut self.cluster, &self.observed, now) {
            now += interval;
        }
        let kinds: Vec<_> = self.cluster.findings.iter().map(|it| it.kind.as_str()).collect();
        (kinds.join(" "), self.cluster.quorum.unwrap().may_fail)
    }
}

#[track_caller]
fn check(change: fn(&mut Scene), kinds: &str, may_fail: u32) {
    let mut scene = Scene::healthy(3, 100);
    change(&mut scene);
    assert_eq!(scene.verdict(), (kinds.to_owned(), may_fail));
}

fn restore(scene: &mut Scene, fingerprints: [u64; 3]) {
    for (id, fingerprint) in (1..).zip(fingerprints) {
        scene.report(id).snapshot_fingerprint = fingerprint;
    }
}

#[test]
fn each_cluster_problem_is_reported_as_its_own_finding() {
    check(|it| it.expire_in(31), "", 1);
    check(|it| it.expire_in(29), "certificate-expiring", 1);
    check(|it| it.expire_in(-1), "certificate-expired", 0);
    check(|it| it.serve_client_for(1), "client-certificate-expiring", 1);
    check(|it| it.serve_client_for(-1), "client-certificate-expired", 1);
    check(|it| it.archive_with_lag(59_000), "", 1);
    check(|it| it.archive_with_lag(61_000), "archive-behind", 1);
    check(|it| it.report(2).has_archive = true, "no-archive-writer", 1);
    check(|it| it.observation(3).clock_offset_ms = Some(900..=5_000), "", 1);
    check(|it| it.observation(3).clock_offset_ms = Some(1_100..=1_200), "clock-skew", 1);
    check(|it| it.report(1).followers[2].is_silent = true, "isolated", 0);
    check(|it| it.report(3).leader = 0, "isolated", 0);
    check(|it| it.report(1).leader = 0, "no-leader", 0);
    check(|it| it.report(3).applied = LogIndex(99), "lag", 0);
    check(|it| it.report(3).is_damaged = true, "damaged", 0);
    check(|it| restore(it, [7, 7, 0]), "", 1);
    check(|it| restore(it, [7, 7, 8]), "different-snapshots", 0);
    check(|it| it.report(3).panics = 1, "panicked", 1);
    check(|it| it.report(3).unready = Some(String::new()), "unready", 0);
    check(|it| it.report(3).has_open_v2 = true, "open-v2", 1);
    check(|it| it.report(3).key_memory_percent = 80, "key-memory", 1);
    check(|it| it.report(3).held_prefixes.push(crate::HeldPrefix::default()), "prefix-limited", 1);
    check(|it| it.report(3).skips_syncs = true, "no-fsync", 1);
    check(|it| it.report(3).forces_new_cluster = true, "force-new-cluster", 1);
    check(|it| it.report(3).rivals = vec![1, 2], "two-histories", 0);
    check(|it| it.report(3).id = 7, "unchecked", 0);
    check(|it| it.observed.clear(), "unchecked unchecked unchecked", 0);
    check(|it| it.secede(3), "foreign", 0);
}

#[test]
fn a_failed_snapshot_explains_only_the_lag_that_it_causes() {
    /// Member 3 has applied `applied`, and `reporter` knows that snapshot 90 did not reach it.
    fn fail(scene: &mut Scene, reporter: u64, applied: u64) -> &mut Scene {
        let failure = crate::SnapshotFailure { to: 3, index: LogIndex(90), error: String::new() };
        scene.report(reporter).snapshot_failures.push(failure);
        scene.report(3).applied = LogIndex(applied);
        scene
    }

    check(|it| fail(it, 3, 10).cut(1, 3), "snapshot-failing", 0);
    check(|it| fail(it, 1, 10).cut(1, 3), "snapshot-failing", 0);
    check(|it| fail(it, 3, 10).cut(2, 3), "snapshot-failing partition", 0);
    check(|it| fail(it, 1, 10).report(3).leader = 0, "isolated", 0);
    check(|it| _ = fail(it, 2, 10), "lag", 0);
    check(|it| _ = fail(it, 3, 95), "lag", 0);
    check(|it| _ = fail(it, 3, 100), "", 1);
}

#[test]
fn timeouts_count_as_a_stall_only_at_healthy_members_or_a_majority() {
    // At member 1, at 3, and at 2 and 3.
    let stalls = |change: fn(&mut Scene)| {
        let mut scene = Scene::healthy(3, 100);
        change(&mut scene);
        scene.verdict();
        [&[1][..], &[3], &[2, 3]].map(|ids| timeouts_show_stall(&scene.cluster, ids))
    };
    assert_eq!(stalls(|_| {}), [true, true, true]);
    assert_eq!(stalls(|it| it.report(3).applied = LogIndex(99)), [true, false, true]);
    assert_eq!(stalls(|it| it.report(3).leader = 0), [true, false, true]);
    assert_eq!(stalls(|it| it.observed.retain(|id, _| *id == 1)), [true, false, true]);
    assert_eq!(stalls(|it| it.observed.clear()), [false, false, true]);
    // The finding `no-leader` is the better explanation.
    assert_eq!(stalls(|it| it.report(1).leader = 0), [false, false, false]);
}

#[test]
fn a_member_a_constant_distance_behind_is_not_reported_as_lagging() {
    let mut examination = Examination::default();
    let mut round = |commit| {
        let mut scene = Scene::healthy(3, commit);
        scene.report(3).applied.0 -= 5_000;
        let next = examination.assess(&mut scene.cluster, &scene.observed, Duration::ZERO);
        (next.is_some(), scene.cluster.findings.len(), scene.cluster.members[2].lag)
    };
    assert_eq!(round(10_000), (true, 1, 5_000));
    assert_eq!(round(15_000), (false, 0, 5_000));
}

#[test]
fn fault_tolerance_is_never_overstated_for_any_set_of_cut_links() {
    let links: Vec<_> = (1..=5).flat_map(|from| (1..from).map(move |to| (from, to))).collect();
    for choice in 0..1 << links.len() {
        let mut scene = Scene::healthy(5, 100);
        // Sets of members are bit masks.
        let mut pairs = Vec::new();
        for (_, &(from, to)) in links.iter().enumerate().filter(|(bit, _)| choice >> bit & 1 == 1) {
            scene.cut(from, to);
            pairs.push(1 << (from - 1) | 1 << (to - 1));
        }
        let (_, may_fail) = scene.verdict();
        assert_eq!(may_fail == 2, pairs.is_empty());
        let works =
            |set: u32| set.count_ones() == 3 && pairs.iter().all(|pair| set & pair != *pair);
        for failed in (1..32_u32).filter(|set| set.count_ones() <= may_fail) {
            assert!((0..32).any(|set| set & failed == 0 && works(set)), "{choice:b} {failed:b}");
        }
    }
}

#[test]
fn a_silent_endpoint_is_reported_unless_its_members_state_explains_the_silence() {
    for (participation, is_reported) in [("active", true), ("lagging", true), ("down", false)] {
        let mut scene = Scene::healthy(3, 100);
        scene.verdict();
        let url = "http://m3:2379".to_owned();
        scene.cluster.members[2].client_urls = vec![url.clone()];
        scene.cluster.members[2].participation = participation.to_owned();

        crate::add_endpoint_findings(&mut scene.cluster, &[(url, Err("refused".to_owned()))]);
        let has_finding = scene.cluster.findings.iter().any(|found| found.kind == "endpoint-down");
        assert_eq!(has_finding, is_reported, "{participation}");
    }
}
