//! Distinguishes lasting problems from temporary states, by looking at a cluster several times.
//! Each look is a *round*: the caller collects the members' reports and passes them to
//! [`Examination::assess`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::etch::MembersResponse;
use types::{LogIndex, Term};

use crate::finding::{self, Problem};
use crate::report::Observation;
use crate::resources;
use crate::roster::Roster;

/// How long a state that is normal for a moment, such as lag, must last to be reported.
const GRACE: Duration = Duration::from_secs(2);
/// The shortest interval between two rounds of collecting reports. Later intervals are longer,
/// except that the final interval is cut short at the end of [`GRACE`].
const INTERVAL_MIN: Duration = Duration::from_millis(50);

/// Distinguishes a cluster's lasting problems from temporary states. The caller collects the
/// members' reports several times, and passes each *round* of reports to [`Self::assess`].
#[derive(Debug, Default)]
pub struct Examination {
    first_round_at: Option<Duration>,
    baseline: Baseline,
}

/// The log positions from earlier rounds against which later rounds measure progress.
///
/// In a busy cluster, even a healthy member is usually a little behind the current commit index.
/// But it soon reaches the commit index of the first round, so only a member that fails to do so
/// counts as lagging.
#[derive(Debug, Default)]
pub(crate) struct Baseline {
    /// The highest commit index in the first round.
    pub(crate) commit: Option<LogIndex>,
    /// For each term, the leader's last index in the first round that saw the leader of that term.
    pub(crate) proposed: BTreeMap<Term, LogIndex>,
    /// The members that have responded to the leader in any round. One round cannot tell, because
    /// the leader clears each follower's `recent_active` flag at every quorum check.
    pub(crate) heard: BTreeSet<u64>,
}

impl Examination {
    /// Evaluates one round of reports. Fills in `cluster` with the leader, the quorum, the
    /// findings, and each member's lag and participation.
    ///
    /// `observed` has an entry, by member ID, for each member at whose address a server has
    /// responded. `now` is a monotonic time. Returns `None` if the result is final, or else how
    /// long to wait before the next round.
    pub fn assess(
        &mut self,
        cluster: &mut MembersResponse,
        observed: &BTreeMap<u64, Observation>,
        now: Duration,
    ) -> Option<Duration> {
        let roster = Roster::new(cluster, observed, &mut self.baseline);
        let mut problems = roster.problems();
        if let Some(cause) = resources::two_histories(&roster) {
            // The sides ignore each other, which would look like a broken network.
            problems.retain(|it| !matches!(it, Problem::Isolated(_) | Problem::Partition(..)));
            problems.insert(0, cause);
        }
        problems.extend(resources::problems(cluster, &roster));
        let may_pass = problems.iter().any(Problem::may_pass);
        let findings = problems.iter().map(Problem::describe).collect();

        // The roster borrows `cluster`, so copy the results out before writing them back.
        let quorum = roster.quorum();
        let leader = roster.leader;
        let states: Vec<_> =
            roster.seats.iter().map(|seat| (seat.participation, seat.lag)).collect();

        for (member, (participation, lag)) in cluster.members.iter_mut().zip(states) {
            participation.name().clone_into(&mut member.participation);
            member.lag = lag;
        }
        cluster.leader = leader.unwrap_or_default();
        cluster.quorum = Some(quorum);
        cluster.findings = findings;
        finding::conclude(cluster);

        // Another round is useful only while a problem may still go away by itself.
        let waited = now.saturating_sub(*self.first_round_at.get_or_insert(now));
        if !may_pass || waited >= GRACE {
            return None;
        }

        // Early rounds follow quickly, so that a healthy cluster gets its result soon. No interval
        // extends past the end of the grace period.
        let interval = (waited / 2).max(INTERVAL_MIN);
        Some(interval.min(GRACE - waited))
    }
}
