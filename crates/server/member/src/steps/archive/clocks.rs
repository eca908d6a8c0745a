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
    /// The median of the members' wall clocks in Unix milliseconds, and when it was measured.
    median: Option<(u64, Instant)>,
    /// By how much this member's clock was behind the median at that instant.
    behind_ms: i64,
    /// By how much each member of the last poll was behind the median.
    peers: BTreeMap<NodeId, i64>,
    /// See [`Seen::doubt_ms`].
    doubt_ms: i64,
}

impl Clocks {
    /// Collects the responses, and asks again if that is due.
    pub(super) fn poll(&mut self, shared: &ArchiveHandles, asker: &Asker, pace: &ArchivePace) {
        let now = shared.clock.now();
        if let Some(responses) = self.poll.as_mut().and_then(Round::take_responses) {
            self.poll = None;
            let times = Vec::from_iter(
                responses.iter().filter_map(|(id, response)| Some((*id, (*response)?.unix_ms?))),
            );

            // If this step was busy, for example with a slow upload, the responses are old. Their
            // times then say little about the peers' clocks, and are ignored.
            let age_max = 2 * pace.backoff;
            if !times.is_empty() && self.polled_at.is_some_and(|at| now < at + age_max) {
                self.compare(&times, shared.clock.unix_ms(), now);
            }
        }

        let is_due = self.polled_at.is_none_or(|at| at + pace.poll_interval <= now);
        // Only peers whose release is known to archive are asked, and right after a start their
        // releases may be unknown. So while fewer than two peers are asked, each call looks for
        // more.
        let has_few_peers = self.peers.len() < 2;
        if self.poll.is_none() && (is_due || has_few_peers) {
            let mut peers = shared.state.read().machine.membership().members.clone();
            peers.retain(|id, _| {
                *id != shared.local && shared.releases.of(*id).is_some_and(|it| it.archives())
            });

            if peers.is_empty() {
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
        // A peer read its clock at some moment between the request and now. So a time within that
        // span counts as equal to this member's clock, and only the distance to the span as skew.
        let asked_ms = unix_ms.saturating_sub(millis(now - self.polled_at.unwrap_or(now)));
        let ahead = |time: u64| time.wrapping_sub(time.clamp(asked_ms, unix_ms)).cast_signed();

        // Each vote says how far a member's clock is ahead of the local clock. This member votes 0.
        let mut votes = Vec::from_iter(times.iter().map(|(_, time)| ahead(*time)).chain([0]));
        if votes.len() % 2 == 0 && self.doubt_ms == 0 {
            // An even number of clocks may split into two halves. If the previous poll had a clear
            // result, its median, advanced by the elapsed time, casts the deciding vote.
            votes.extend(self.behind_median(unix_ms, now));
        }

        // An even number of votes has two medians. The median nearer to this member's clock is
        // used, and the distance to the other is recorded as doubt.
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

    fn behind_median(&self, unix_ms: u64, now: Instant) -> Option<i64> {
        let (median_ms, at) = self.median?;
        Some(median_ms.saturating_add(millis(now - at)).wrapping_sub(unix_ms).cast_signed())
    }

    /// Returns the record for an entry that is seen now, when the wall clock shows `unix_ms`.
    pub(super) fn seen(&self, local: NodeId, index: LogIndex, unix_ms: u64, now: Instant) -> Seen {
        // The median is advanced with the monotonic clock, which stops while the machine is
        // suspended. After a suspension, a correct wall clock would seem to have jumped ahead. So
        // this clock never counts as further ahead than the last poll has measured.
        let behind_ms =
            self.behind_median(unix_ms, now).map(|it| significant(it.max(self.behind_ms.min(0))));

        // A stamp names its member only by the low 16 bits of the ID.
        let all =
            self.peers.iter().map(|(id, ms)| (*id, *ms)).chain(behind_ms.map(|ms| (local, ms)));
        let all = all.map(|(id, behind_ms)| Skew { member: id.0 & 0xffff, behind_ms });
        let is_unique =
            |skew: &Skew| all.clone().filter(|it| it.member == skew.member).count() == 1;
        // If two members share those bits, their stamps cannot be told apart. Their skew is then
        // recorded as 0, so that a restore warns about these stamps but does not correct them.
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
