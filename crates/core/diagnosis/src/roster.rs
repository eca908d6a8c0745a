//! Which members take part in the cluster, and how many of them may fail. Progress is measured
//! against the [`Baseline`], the log positions that earlier rounds of the examination recorded.

use std::collections::BTreeMap;

use proto::etch::{MemberState, MembersResponse, Quorum};
use types::LogIndex;

use crate::examination::Baseline;
use crate::finding::Problem;
use crate::report::{Observation, Report};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Participation {
    Active,
    /// Follows the leader, but has not both stored and applied the entries that were committed when
    /// the examination began; see [`Baseline`].
    Lagging,
    /// Does not follow the leader, or the leader receives no responses from it.
    Isolated,
    /// Runs in a cluster without a leader.
    Leaderless,
    /// Another cluster or member responds at its address.
    Foreign,
    Down,
    NotStarted,
    /// Seems to run, but its state is unknown.
    Unchecked,
}

use Participation::{Active, Down, Foreign, Isolated, Lagging, Leaderless, NotStarted, Unchecked};

impl Participation {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Active => "active",
            Lagging => "lagging",
            Isolated => "isolated",
            Leaderless => "leaderless",
            Foreign => "foreign",
            Down => "down",
            NotStarted => "not-started",
            Unchecked => "unchecked",
        }
    }
}

/// A member, together with everything that is known about it.
pub(crate) struct Seat<'a> {
    pub(crate) member: &'a MemberState,
    /// `None` unless the member itself has responded.
    pub(crate) observation: Option<&'a Observation>,
    /// If another server has responded at the member's address: how it differs from the member.
    impostor: Option<String>,
    pub(crate) participation: Participation,
    pub(crate) lag: u64,
}

impl<'a> Seat<'a> {
    fn new(
        member: &'a MemberState,
        seen: Option<&'a Observation>,
        cluster: &MembersResponse,
    ) -> Self {
        let cluster_id = cluster.cluster_id;
        let report = seen.and_then(|seen| seen.report.as_ref());

        // A member that is restarted with `--force-new-cluster` keeps its cluster ID and member ID.
        // The only sign is that it leads, but tracks no member except itself. In a cluster of two
        // voters, this sign proves nothing, because removing the other voter looks the same.
        let has_seceded = report.is_some_and(|report| report.followers.len() == 1)
            && cluster.members.iter().filter(|member| !member.is_learner).count() > 2;
        let other_cluster = seen.and_then(|seen| seen.cluster_id).filter(|id| *id != cluster_id);
        let other_member = report.filter(|report| report.id != member.id);
        let impostor = other_cluster
            .map(|id| format!("cluster ID {id:x}, expected {cluster_id:x}"))
            .or(other_member
                .map(|other| format!("member ID {:x}, expected {:x}", other.id, member.id)))
            .or(has_seceded.then(|| "it leads a cluster without the other members".to_owned()));

        // What another server reports says nothing about this member.
        let observation = if impostor.is_none() { seen } else { None };
        Self { member, observation, impostor, participation: Unchecked, lag: 0 }
    }

    pub(crate) fn report(&self) -> Option<&'a Report> {
        self.observation?.report.as_ref()
    }

    fn is_connected_to(&self, other: &Self) -> Option<bool> {
        Some(self.report()?.connected.as_ref()?.contains(&other.member.id))
    }

    fn is_cut_from(&self, other: &Self) -> bool {
        self.member.id != other.member.id && self.is_connected_to(other) == Some(false)
    }
}

/// All members, in the order of the [`MembersResponse`], and how each takes part in the cluster.
pub(crate) struct Roster<'a> {
    pub(crate) seats: Vec<Seat<'a>>,
    pub(crate) leader: Option<u64>,
    is_stalled: bool,
}

impl<'a> Roster<'a> {
    /// Classifies the members by one round of reports. Also records the current log positions in
    /// `baseline` if it lacks them, so that later rounds can measure progress.
    pub(crate) fn new(
        cluster: &'a MembersResponse,
        observed: &'a BTreeMap<u64, Observation>,
        baseline: &mut Baseline,
    ) -> Self {
        let seat = |member: &'a MemberState| Seat::new(member, observed.get(&member.id), cluster);
        let seats = cluster.members.iter().map(seat).collect();
        let mut roster = Self { seats, leader: None, is_stalled: false };
        roster.leader = roster.find_leader();

        let commit = roster.reports().map(|report| report.commit).max().unwrap_or_default();
        baseline.commit.get_or_insert(commit);
        if let Some(leader) = roster.leader_report() {
            // A busy leader always has uncommitted entries. It counts as stalled only while it has
            // not committed the entries that it had when it was first seen in this term.
            let proposed = *baseline.proposed.entry(leader.term).or_insert(leader.last_index);
            roster.is_stalled = leader.commit < proposed;

            let responsive = leader.followers.iter().filter(|follower| !follower.is_silent);
            baseline.heard.extend(responsive.map(|follower| follower.id));
        }

        for position in 0..roster.seats.len() {
            let seat = &roster.seats[position];
            let lag = roster.reached(seat).map_or(0, |index| commit.0.saturating_sub(index.0));
            roster.seats[position].participation = roster.classify(seat, baseline);
            roster.seats[position].lag = lag;
        }

        roster
    }

    pub(crate) fn reports(&self) -> impl Iterator<Item = &'a Report> {
        self.seats.iter().filter_map(Seat::report)
    }

    fn leader_report(&self) -> Option<&'a Report> {
        self.reports().find(|it| Some(it.id) == self.leader)
    }

    /// Returns the current leader. Followers keep naming a leader for a while after it is gone, so
    /// their word is not enough. The named member must report that it is the leader too. If there
    /// is no report from that member, it must at least seem to run.
    fn find_leader(&self) -> Option<u64> {
        let leads = |seat: &Seat<'_>| {
            seat.report().map_or(self.runs(seat), |report| report.leader == report.id)
        };
        let is_leader = |id| self.seats.iter().any(|seat| seat.member.id == id && leads(seat));

        // A deposed leader may not have heard of the new term yet, so the highest term decides.
        self.reports()
            .filter(|report| is_leader(report.leader))
            .max_by_key(|report| report.term)
            .map(|report| report.leader)
    }

    /// Whether a member seems to run. A member that the observer cannot reach may still work with
    /// the other members, so their connections count as evidence too. If no member reports its
    /// connections, every member is assumed to run.
    fn runs(&self, seat: &Seat<'_>) -> bool {
        let sends_to_others = || self.reports().any(|it| it.inbound.contains(&seat.member.id));
        let connections_are_unknown = || self.reports().all(|it| it.connected.is_none());
        let is_reached_by_others =
            || self.seats.iter().any(|other| other.is_connected_to(seat) == Some(true));
        seat.observation.is_some()
            || sends_to_others()
            || connections_are_unknown()
            || is_reached_by_others()
    }

    /// Returns the last index that a member has both acknowledged and applied, as far as is known.
    fn reached(&self, seat: &Seat<'_>) -> Option<LogIndex> {
        let applied = seat.observation?.report.as_ref().map(|it| it.applied);
        self.matched(seat).into_iter().chain(applied).min()
    }

    fn matched(&self, seat: &Seat<'_>) -> Option<LogIndex> {
        let mut followers = self.leader_report()?.followers.iter();
        followers.find(|it| it.id == seat.member.id).map(|it| it.matched)
    }

    fn classify(&self, seat: &Seat<'_>, baseline: &Baseline) -> Participation {
        if !self.runs(seat) {
            return match seat.impostor {
                Some(_) => Foreign,
                // A member from `member add` has no name until its first start. An initial
                // member, or a member that the leader has added automatically, has a name
                // from the beginning, and so counts as down even if it has never started.
                None if seat.member.name.is_empty() => NotStarted,
                None => Down,
            };
        }

        let Some(leader) = self.leader else {
            return if seat.report().is_some() { Leaderless } else { Unchecked };
        };

        // A link may be broken in just one direction. The member then still follows the leader, but
        // the leader receives no responses from it.
        let id = seat.member.id;
        let is_unheard =
            id != leader && self.matched(seat).is_some() && !baseline.heard.contains(&id);
        if is_unheard || seat.report().is_some_and(|report| report.leader != leader) {
            Isolated
        } else if self.reached(seat).is_some_and(|index| Some(index) < baseline.commit) {
            Lagging
        } else if seat.report().is_some_and(|report| report.connected.is_some()) {
            Active
        } else {
            // The member seems to run, but has sent no report, or a report without its connections.
            // The number of voters that may fail (`may_fail`) is computed from the connections
            // between the active voters. So such a member must not count as active.
            Unchecked
        }
    }

    /// Returns why a member that exchanges messages with the leader lacks the snapshot that it
    /// needs. The member's own error comes first, because the leader may only see it hang up.
    fn snapshot_error(&self, seat: &Seat<'a>) -> Option<&'a str> {
        if seat.participation != Lagging {
            return None;
        }

        let reached = self.reached(seat)?;
        let reports = seat.report().into_iter().chain(self.leader_report());
        let mut failures = reports.flat_map(|report| &report.snapshot_failures);
        let failure = failures.find(|it| it.to == seat.member.id && it.index > reached)?;
        Some(&failure.error)
    }

    fn voters(&self) -> impl Iterator<Item = &Seat<'a>> {
        self.seats.iter().filter(|seat| !seat.member.is_learner)
    }

    /// Counts the voters, and computes how many of them may fail.
    ///
    /// A majority is sure to elect a leader and commit only if its voters are all connected to each
    /// other (decision 0074). So, starting from the active and dependable voters, each step leaves
    /// out the voter with the most broken links, until the rest are fully connected. `may_fail` is
    /// the number by which the rest exceed a majority.
    pub(crate) fn quorum(&self) -> Quorum {
        let mut linked: Vec<_> =
            self.voters().filter(|seat| seat.participation == Active).collect();
        let voters = count(self.voters().count());
        let active = count(linked.len());

        linked.retain(|seat| seat.report().is_some_and(Report::is_dependable));
        loop {
            let cuts = |seat: &Seat<'_>| {
                linked
                    .iter()
                    .filter(|other| other.is_cut_from(seat) || seat.is_cut_from(other))
                    .count()
            };
            // Find the voter with the most broken links, and stop if no voter has any.
            let Some((1.., worst)) = linked.iter().map(|seat| cuts(seat)).zip(0..).max() else {
                break;
            };
            linked.remove(worst);
        }

        let needed = voters / 2 + 1;
        Quorum { voters, active, needed, may_fail: count(linked.len()).saturating_sub(needed) }
    }

    pub(crate) fn problems(&self) -> Vec<Problem<'a>> {
        let mut problems = Vec::from_iter(self.quorum_problem());
        problems.extend(self.seats.iter().filter_map(|seat| self.member_problem(seat)));

        // Report a broken link only if the member at its other end runs. Otherwise a member that is
        // down would cause a `partition` finding for each of the other members.
        for seat in &self.seats {
            let cut = self.seats.iter().filter(|other| self.runs(other) && seat.is_cut_from(other));

            // A leader marks a peer as inactive when its snapshot fails, although the link works.
            let leads = Some(seat.member.id) == self.leader;
            let cut = cut.filter(|other| !leads || self.snapshot_error(other).is_none());
            let others: Vec<_> = cut.map(|other| other.member).collect();
            if !others.is_empty() {
                problems.push(Problem::Partition(seat.member, others));
            }
        }

        // With two voters, a majority needs both, so the cluster survives no failure. If a member
        // does not run, only that member's own finding is reported.
        if self.voters().count() == 2 && self.seats.iter().all(|seat| self.runs(seat)) {
            let learner =
                self.seats.iter().map(|seat| seat.member).find(|member| member.is_learner);
            problems.push(Problem::TwoVoters(learner));
        }

        problems
    }

    fn quorum_problem(&self) -> Option<Problem<'a>> {
        // Without any report, it is unknown whether there is a leader.
        self.reports().next()?;

        let may_vote = |seat: &&Seat<'_>| {
            matches!(seat.participation, Active | Lagging | Leaderless | Unchecked)
        };
        let available = count(self.voters().filter(may_vote).count());
        let quorum = self.quorum();

        // A lost quorum also prevents elections and commits, so only the root cause is reported.
        if available < quorum.needed {
            Some(Problem::NoQuorum(available, quorum))
        } else if self.leader.is_none() {
            Some(Problem::NoLeader)
        } else {
            self.is_stalled.then_some(Problem::Stalled)
        }
    }

    fn member_problem(&self, seat: &Seat<'a>) -> Option<Problem<'a>> {
        let member = seat.member;
        let gap = seat.observation.map_or(&member.failure_text, |observation| &observation.gap);
        // A seat with an impostor is not always `Foreign`. If the real member seems to run
        // elsewhere (see `runs`), the seat can be `Unchecked`, with the impostor as the detail.
        let detail = seat.impostor.as_ref().unwrap_or(gap).clone();

        Some(match seat.participation {
            // A missing leader is reported once for the whole cluster, by `quorum_problem`.
            Active | Leaderless => return None,
            Lagging => match self.snapshot_error(seat) {
                Some(error) => Problem::SnapshotFailing(member, error),
                None => Problem::Lag(member, seat.lag),
            },
            Isolated => Problem::Isolated(member),
            Foreign => Problem::Foreign(member, detail),
            Down => Problem::Down(member),
            NotStarted => Problem::NotStarted(member),
            Unchecked => Problem::Unchecked(member, detail),
        })
    }
}

fn count(members: usize) -> u32 {
    members.try_into().unwrap_or(u32::MAX)
}
