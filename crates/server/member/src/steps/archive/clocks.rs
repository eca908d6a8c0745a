//! Compares the writer's wall clock with those of the other members, so that a restore to a time
//! includes no later write because a clock was behind.

use std::time::Instant;

use archive::Seen;

use crate::clock::millis;
use crate::message::{PeerArchive, Question};
use crate::options::archive::ArchivePace;
use crate::steps::asker::{Asker, Round};
use crate::steps::handles::ArchiveHandles;

/// A clock counts as right if it is behind by fewer milliseconds.
const TOLERANCE_MS: u64 = 1_000;

#[derive(Default)]
pub(super) struct Clocks {
    polled_at: Option<Instant>,
    poll: Option<Round<PeerArchive>>,
    /// A time that most of at least three clocks had reached at an instant.
    median: Option<(u64, Instant)>,
    /// By at least how many milliseconds the slowest clock was behind that time.
    slowest_behind_ms: u64,
    /// Whether the last poll had too few members to ask. Their releases may not be known yet.
    lacked_peers: bool,
}

impl Clocks {
    /// Collects the responses, and asks again if that is due.
    pub(super) fn poll(&mut self, shared: &ArchiveHandles, asker: &Asker, pace: &ArchivePace) {
        let now = shared.clock.now();
        if let Some(responses) = self.poll.as_mut().and_then(Round::take_answers) {
            self.poll = None;
            let peers = responses.iter().filter_map(|(_, response)| (*response)?.unix_ms);
            let mut times = Vec::from_iter(peers.chain([shared.clock.unix_ms()]));
            times.sort_unstable();
            // A response that has waited, as during a slow upload, makes its clock seem slow.
            let waited = now - self.polled_at.unwrap_or(now);
            if times.len() < 3 {
                self.median = None;
            } else if waited < 2 * pace.backoff {
                let median_ms = times[(times.len() - 1) / 2];
                self.median = Some((median_ms, now));
                // Each reading and `waited` are rounded down.
                self.slowest_behind_ms = (median_ms - times[0]).saturating_sub(millis(waited) + 3);
            }
        }
        let is_due =
            self.lacked_peers || self.polled_at.is_none_or(|at| at + pace.poll_interval <= now);
        if self.poll.is_none() && is_due {
            let mut peers = shared.state.read().machine.membership().members.clone();
            peers.retain(|id, _| {
                *id != shared.local && shared.releases.of(*id).is_some_and(|it| it.archives())
            });
            self.lacked_peers = peers.len() < 2;
            if self.lacked_peers {
                self.median = None;
                return;
            }
            self.poll =
                Some(asker.ask_each(peers.into_values(), pace.backoff / 2, Question::Archive));
            self.polled_at = Some(now);
        }
    }

    /// Returns the record for an entry that is seen now, when the wall clock shows `unix_ms`.
    pub(super) fn seen(&self, index: u64, unix_ms: u64, now: Instant) -> Seen {
        let Some((median_ms, at)) = self.median else {
            return Seen { index, unix_ms, ..Seen::default() };
        };
        let behind_ms = median_ms.saturating_add(millis(now - at)).saturating_sub(unix_ms);
        let significant = |ms| if ms < TOLERANCE_MS { 0 } else { ms };
        Seen {
            index,
            unix_ms,
            behind_ms: Some(significant(behind_ms)),
            slowest_behind_ms: significant(self.slowest_behind_ms),
        }
    }
}
