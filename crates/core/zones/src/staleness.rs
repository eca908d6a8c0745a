//! Decides whether a member's records may be too old to answer from.
//!
//! Records age only while the other members may be committing writes without this one. If they
//! cannot, nobody has newer records, and failing would only turn a lost quorum into a DNS outage.
//!
//! Source:     docs/decisions/0059-dns-catches-up-before-each-answer.md.

use std::time::Duration;

/// What a member knows about one voter of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Voter {
    /// The member itself.
    Local,
    /// All its URLs refuse connections.
    Down,
    /// It reports that it has no leader.
    Leaderless,
    /// It does not respond, or does not tell whether it has a leader.
    MaybeActive,
    /// It reports a leader other than the member.
    HasLeader,
}

/// The age of a member's records. Times are measured on a monotonic clock, from a moment at which
/// the member had caught up.
#[derive(Clone, Copy, Debug)]
pub struct Staleness {
    limit: Duration,
    /// The records count as current up to this time.
    current_at: Duration,
}

impl Staleness {
    /// Records that are older than `limit` are stale.
    #[must_use]
    pub fn new(limit: Duration) -> Self {
        Self { limit, current_at: Duration::ZERO }
    }

    /// Returns for how long the cluster may have had writes that the member lacks.
    #[must_use]
    pub fn age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.current_at)
    }

    /// Whether queries must fail.
    #[must_use]
    pub fn is_stale(&self, now: Duration) -> bool {
        self.age(now) > self.limit
    }

    /// Records that the member has applied all writes that were acknowledged before `at`.
    pub fn confirm(&mut self, at: Duration) {
        self.current_at = self.current_at.max(at);
    }

    /// Records the state of all voters at the time `at`.
    pub fn observe(&mut self, at: Duration, voters: &[Voter]) {
        // The others may have committed writes before they went down, so only a quorum can make
        // stale records current again.
        if !self.is_stale(at) && !others_may_commit(voters) {
            self.confirm(at);
        }
    }
}

fn others_may_commit(voters: &[Voter]) -> bool {
    // A leader steps down without a quorum. This one may have voters that the member does not know,
    // or may refuse only the member's connections.
    if voters.contains(&Voter::HasLeader) {
        return true;
    }

    let active = voters.iter().filter(|voter| **voter == Voter::MaybeActive).count();
    active > voters.len() / 2
}

#[cfg(test)]
mod tests {
    use super::Voter::{Down, HasLeader, Leaderless, Local, MaybeActive};
    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);
    const CUT_OFF: &[Voter] = &[Local, MaybeActive, MaybeActive];
    const OTHERS_DOWN: &[Voter] = &[Local, Down, Down];

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    #[test]
    fn records_become_stale_only_if_the_others_could_form_a_quorum() {
        let table: [(&str, &[Voter], bool); 13] = [
            ("single member", &[Local], false),
            ("one of two", &[Local, MaybeActive], false),
            ("cut off", CUT_OFF, true),
            ("both others stopped", OTHERS_DOWN, false),
            ("one stopped, one silent", &[Local, Down, MaybeActive], false),
            ("an election without an end", &[Local, Leaderless, Leaderless], false),
            ("even split", &[Local, Leaderless, MaybeActive, MaybeActive], false),
            ("minority of five", &[Local, Leaderless, MaybeActive, MaybeActive, MaybeActive], true),
            ("no majority of five", &[Local, Leaderless, Down, MaybeActive, MaybeActive], false),
            ("a firewall rejects the leader", &[Local, Down, HasLeader], true),
            ("learner of a silent voter", &[MaybeActive], true),
            ("learner, one voter stopped", &[Down, MaybeActive, MaybeActive], true),
            ("learner, two voters stopped", &[Down, Down, Leaderless], false),
        ];
        for (case, voters, becomes_stale) in table {
            let mut staleness = Staleness::new(LIMIT);
            for now in (1..100).map(seconds) {
                staleness.observe(now, voters);
                assert_eq!(staleness.is_stale(now), becomes_stale && now > LIMIT, "{case} {now:?}");
            }
        }
    }

    #[test]
    fn only_a_quorum_makes_stale_records_current_again() {
        let mut staleness = Staleness::new(LIMIT);
        staleness.observe(seconds(30), CUT_OFF);
        staleness.observe(seconds(31), OTHERS_DOWN);
        assert!(staleness.is_stale(seconds(31)));

        staleness.confirm(seconds(40));
        assert!(!staleness.is_stale(seconds(70)));
    }

    #[test]
    fn a_late_confirmation_does_not_age_the_records() {
        let mut staleness = Staleness::new(LIMIT);
        staleness.observe(seconds(20), OTHERS_DOWN);
        staleness.confirm(seconds(5));
        assert_eq!(staleness.age(seconds(21)), seconds(1));
    }
}
