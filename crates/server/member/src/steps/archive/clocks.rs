//! Compares the writer's wall clock with those of the other members, so that a restore to a time
//! can correct the stamps of a wrong clock. A stamp records the time and author of a write.

use std::collections::BTreeMap;
use std::time::Instant;

use archive::{Seen, Skew};
use types::{LogIndex, NodeId};

use crate::clock::millis;
use crate::message::{PeerArchive, Query};
use crate::options::archive::ArchivePace;
use crate::steps::asker::{Asker, Round};
use crate::steps::handles::ArchiveHandles;

/// A clock counts as correct if it is off by less than this.
const TOLERANCE_MS: u64 = 1_000;

#[derive(Default)]
pub(super) struct Clocks {
    polled_at: Option<Instant>,
    poll: Option<Round<PeerArchive>>,
    /// The median of the members' wall clocks in Unix milliseconds, which is taken as the true
    /// time, and when it was measured.
    median: Option<(u64, Instant)>,
    /// By how much this member's clock was behind `median` when `median` was measured.
    behind_ms: i64,
    /// By how much each member of the last poll was behind the median.
    peers: BTreeMap<NodeId, i64>,
    /// See [`Seen::doubt_ms`].
    doubt_ms: i64,
}

impl Clocks {
    /// Asks the other members for their wall-clock times at intervals. Each call evaluates the
    /// responses if all have arrived, and sends new queries if they are due.
    pub(super) fn poll(&mut self, shared: &ArchiveHandles, asker: &Asker, pace: &ArchivePace) {
        let now = shared.clock.now();
        if let Some(responses) = self.poll.as_mut().and_then(Round::take_responses) {
            self.poll = None;
            // A peer that has not responded is left out.
            let times = Vec::from_iter(
                responses.iter().filter_map(|(id, response)| Some((*id, (*response)?.unix_ms))),
            );

            // If this step was busy, for example with a slow upload, the responses are old. Their
            // times then say little about the peers' clocks, and are ignored.
            let age_max = 2 * pace.backoff;
            if !times.is_empty() && self.polled_at.is_some_and(|at| now < at + age_max) {
                self.compare(&times, shared.clock.unix_ms(), now);
            }
        }

        let is_due = self.polled_at.is_none_or(|at| at + pace.poll_interval <= now);
        // A peer is asked only if it is known to have an archive configured, and right after a
        // start this member may not know that yet. So while fewer than two peers are being asked,
        // each call checks for further peers instead of waiting for the next interval.
        let has_few_peers = self.peers.len() < 2;
        if self.poll.is_none() && (is_due || has_few_peers) {
            let mut peers = shared.state.read().machine.membership().members.clone();
            peers.retain(|id, _| {
                *id != shared.local && shared.releases.of(*id).is_some_and(|it| it.archives())
            });

            if peers.is_empty() {
                // No other clock is left to compare with, so the earlier results are discarded.
                *self = Self::default();
            } else if is_due || peers.len() > self.peers.len() {
                self.peers = peers
                    .keys()
                    .map(|id| (*id, self.peers.get(id).copied().unwrap_or(0)))
                    .collect();
                let timeout = pace.backoff / 2;
                self.poll = Some(asker.ask_each(peers.into_values(), timeout, Query::Archive));
                self.polled_at = Some(now);
            }
        }
    }

    fn compare(&mut self, times: &[(NodeId, u64)], unix_ms: u64, now: Instant) {
        // A peer read its clock at some unknown moment between the query and now. If its time lies
        // between this member's times at those two moments, the clocks count as equal. Otherwise
        // the skew is the distance to the nearer of the two times. `polled_at` is never `None`
        // here, because the caller has checked it.
        let asked_ms = unix_ms.saturating_sub(millis(now - self.polled_at.unwrap_or(now)));
        let ahead = |time: u64| time.wrapping_sub(time.clamp(asked_ms, unix_ms)).cast_signed();

        // Each vote says how far a member's clock is ahead of the local clock. This member votes 0.
        let mut votes = Vec::from_iter(times.iter().map(|(_, time)| ahead(*time)).chain([0]));
        if votes.len() % 2 == 0 && self.doubt_ms == 0 {
            // With an even number of clocks, half may show one time and half another, for example
            // when one of three members is down. If the previous poll had a clear result, it breaks
            // the tie: its median, plus the time elapsed since that poll, counts as one more clock.
            votes.extend(self.behind_median(unix_ms, now));
        }

        // An even number of votes has two middle values, and either could be the true time. The
        // value nearer to this member's clock is used as the median. `doubt_ms` records how far the
        // other value is from the median.
        votes.sort_unstable();
        let mut middle = [votes[(votes.len() - 1) / 2], votes[votes.len() / 2]];
        middle.sort_by_key(|it| it.unsigned_abs());
        let [median, other] = middle;

        self.median = Some((unix_ms.saturating_add_signed(median), now));
        self.behind_ms = median;
        self.doubt_ms = significant(other.saturating_sub(median));
        self.peers.extend(
            times.iter().map(|(id, time)| (*id, significant(median.saturating_sub(ahead(*time))))),
        );
    }

    /// Returns by how much the wall clock is behind the last median, advanced to `now`. Returns
    /// `None` if no clocks have been compared yet.
    fn behind_median(&self, unix_ms: u64, now: Instant) -> Option<i64> {
        let (median_ms, at) = self.median?;
        Some(median_ms.saturating_add(millis(now - at)).wrapping_sub(unix_ms).cast_signed())
    }

    /// Returns a record that the entries up to `index` were applied by the wall-clock time
    /// `unix_ms`. The record includes the known errors of the members' clocks, so that a restore
    /// can correct for them.
    pub(super) fn seen(&self, local: NodeId, index: LogIndex, unix_ms: u64, now: Instant) -> Seen {
        // Between polls, the true time is estimated as the last median plus the time elapsed on the
        // monotonic clock. But the monotonic clock stops while the machine is suspended, so after a
        // suspension, a correct wall clock would seem to be ahead. Therefore this member's wall
        // clock never counts as further ahead than the last poll has measured.
        let behind_ms =
            self.behind_median(unix_ms, now).map(|it| significant(it.max(self.behind_ms.min(0))));

        // A log entry identifies the member that proposed it only by the low 16 bits of the
        // member's ID, so the skews are recorded under those bits.
        let all =
            self.peers.iter().map(|(id, ms)| (*id, *ms)).chain(behind_ms.map(|ms| (local, ms)));
        let all = all.map(|(id, behind_ms)| Skew { member: id.0 & 0xffff, behind_ms });
        let is_unique =
            |skew: &Skew| all.clone().filter(|it| it.member == skew.member).count() == 1;
        // If two members share their low 16 bits, a restore cannot tell whose clock produced the
        // time in an entry. Their skew is then recorded as 0, so that a restore warns about the
        // times of their entries but does not correct them.
        let skews = all.clone().filter(|it| it.behind_ms != 0);
        let skews = skews.map(|it| if is_unique(&it) { it } else { Skew { behind_ms: 0, ..it } });

        Seen { index: index.0, unix_ms, behind_ms, doubt_ms: self.doubt_ms, skews: skews.collect() }
    }
}

fn significant(ms: i64) -> i64 {
    if ms.unsigned_abs() < TOLERANCE_MS { 0 } else { ms }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn when_two_clocks_disagree_the_last_majority_identifies_the_skewed_clock() {
        let now = Instant::now();
        // The true time is second 100. Member 3 is right, and responds at most once.
        for (own, peer, had_third, expected) in [
            (80, 100, true, (20_000, 0, vec![(1, 20_000)])),
            (120, 100, true, (-20_000, 0, vec![(1, -20_000)])),
            (100, 160, true, (0, 0, vec![(2, -60_000)])),
            (80, 100, false, (0, 20_000, vec![(2, -20_000)])),
            (100, 100, false, (0, 0, vec![])),
        ] {
            let times = [(NodeId(2), peer * 1_000), (NodeId(3), 100_000)];
            let mut clocks = Clocks::default();
            for count in [1 + usize::from(had_third), 1, 1] {
                clocks.compare(&times[..count], own * 1_000, now);
                let seen = clocks.seen(NodeId(1), LogIndex(1), own * 1_000, now);
                let skews = Vec::from_iter(seen.skews.iter().map(|it| (it.member, it.behind_ms)));
                assert_eq!((seen.behind_ms.unwrap(), seen.doubt_ms, skews), expected);
            }
        }
    }
}
