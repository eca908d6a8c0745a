//! Compacts the oldest history before this member's database reaches its quota, and sets the size
//! at which writes wait for such a compaction.
//!
//! A survey samples the rows to estimate what a compaction would free. Packing rewrites half-empty
//! pages. The budget holds the sizes at which a compaction starts and at which writes wait.
//!
//! Invariants: each proposed compaction deletes at least one row, and none is proposed while
//!             another runs.
//! Source:     docs/decisions/0077-compact-before-quota.md.

mod packing;

use std::time::{Duration, Instant};

use duties::{HistoryBudget, Space};
use mvcc::HistoryError;
use proto::etcdserverpb::{CompactionRequest, InternalRaftRequest};
use types::{Bucket, EtcdError, Revision};

use super::proposer::{Pending, Proposer};
use super::quota_alarm::DISARM_PERCENT;
use super::survey::{Loss, Survey};
use crate::host::Host;
use crate::message::{Message, ToFlush};
use crate::shared::state::Urgency;
use crate::steps::handles::DutiesHandles;
use packing::Packing;

/// How long a compaction waits for this member's watchers to read what it would delete.
const WATCHERS_TIMEOUT: Duration = Duration::from_secs(1);
const WATCHERS_POLL: Duration = Duration::from_millis(10);
/// If a survey (a scan that estimates what a compaction would free) finds that no compaction can
/// help, or if the compaction fails, the next survey waits this long, plus [`BACKOFF_FACTOR`] times
/// the survey's duration.
const BACKOFF: Duration = Duration::from_millis(500);
const BACKOFF_FACTOR: u32 = 10;

pub(super) struct QuotaCompaction {
    /// The part of [`Reading::size`] that no compaction can free, as estimated by the last
    /// [`Survey`].
    live_bytes: u64,
    /// The revision and size at which a survey found that live data fills the quota. Until either
    /// changes, another survey would find the same.
    full_at: Option<(Revision, u64)>,
    not_before: Instant,
    round: Option<Round>,
    packing: Packing,
}

/// One attempt to free space: a [`Survey`] that picks the revision to compact at, and then the
/// proposal of that compaction.
struct Round {
    survey: Survey,
    began: Instant,
    /// The state when the survey began.
    basis: Reading,
    /// How long the survey took, once it has ended.
    took: Option<Duration>,
    proposed: Option<(Pending, Revision, Loss)>,
}

/// The database's size, limits and revisions at one moment, from which the duty decides whether to
/// compact.
#[derive(Clone, Copy)]
struct Reading {
    space: Space,
    /// The bytes in use, plus the size of a write that needs room: either the first write that is
    /// waiting for space, or the write that raised the NOSPACE alarm.
    size: u64,
    current: Revision,
    compacted: Revision,
    /// Whether `size` still includes rows that a compaction deletes.
    is_compacting: bool,
}

impl QuotaCompaction {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            live_bytes: 0,
            full_at: None,
            not_before: now,
            round: None,
            packing: Packing::default(),
        }
    }

    /// Returns the time of the next run; `None` if nothing is due, or while waiting for a proposal
    /// or a commit.
    pub(super) fn run(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        host: &dyn Host,
    ) -> Result<Option<Instant>, HistoryError> {
        // A write is waiting for space. The size of uncommitted rows is only estimated, so a commit
        // is needed to learn whether the write fits or needs a compaction.
        let needs_commit =
            shared.quota.gate.wanted_bytes() > 0 && shared.state.uncommitted_bytes() > 0;
        // `raise_urgency` records the request for a commit. Its result says whether `Flush` must be
        // woken for it.
        if needs_commit && shared.state.raise_urgency(Urgency::Soon) {
            host.send(Message::Flush(ToFlush::Changed));
        }

        if self.packing.poll_end() {
            // Packing, which rewrites half-empty pages, has just ended. Earlier surveys counted the
            // unused space around live rows as live data, so their results are discarded.
            self.live_bytes = 0;
            self.full_at = None;
            self.not_before = shared.clock.now();
            if self.round.as_ref().is_some_and(|round| round.proposed.is_none()) {
                self.round = None;
            }
        }

        let reading = Reading::take(shared);
        self.live_bytes = self.live_bytes.min(reading.size);
        // The round is taken out of `self`. It ends here, unless the method that gets it puts it
        // back.
        let next = match self.round.take() {
            None => self.begin_if_due(shared, reading),
            Some(round) if round.proposed.is_some() => self.await_outcome(shared, round),
            // The store was compacted while the survey ran, so its estimates are outdated. Drop the
            // survey, and decide again at once.
            Some(round) if round.basis.compacted != reading.compacted => Some(shared.clock.now()),
            Some(round) => self.advance(shared, proposer, round, reading, host)?,
        };

        let hold_bytes = self.budget(reading).map(|budget| budget.hold_bytes);
        // Above a certain database size, writes wait for a compaction. If `budget` is `None`, live
        // data seems to fill the quota, so no compaction can help and writes do not wait. But while
        // half-empty pages are being rewritten (*packing*), space may still become free. Until
        // packing ends, writes that would exceed the quota therefore wait.
        let while_packing = self.packing.is_running().then_some(reading.space.quota_bytes);
        shared.quota.gate.hold_at(hold_bytes.or(while_packing));
        Ok(next)
    }

    fn budget(&self, reading: Reading) -> Option<HistoryBudget> {
        HistoryBudget::new(reading.space, self.live_bytes)
    }

    fn begin_if_due(&mut self, shared: &DutiesHandles, reading: Reading) -> Option<Instant> {
        let is_due = match self.budget(reading) {
            // A follower has a higher threshold than the leader, so that it proposes a compaction
            // only if the leader has not proposed one in time.
            Some(budget) if shared.raft.view().is_leader => reading.size > budget.start_bytes,
            Some(budget) => reading.size > budget.follower_start_bytes(),
            // Live data fills the quota. Another survey helps only after something has changed.
            None if self.packing.is_running() => false,
            None => self.full_at != Some((reading.current, reading.size)),
        };

        // During a compaction, the size still includes rows that are about to be deleted.
        if !is_due || reading.is_compacting {
            return None;
        }

        let now = shared.clock.now();
        if now >= self.not_before {
            let survey = Survey::new(reading.size.max(reading.space.quota_bytes));
            self.round =
                Some(Round { survey, began: now, basis: reading, took: None, proposed: None });
        }
        Some(now.max(self.not_before))
    }

    fn advance(
        &mut self,
        shared: &DutiesHandles,
        proposer: &Proposer,
        mut round: Round,
        reading: Reading,
        host: &dyn Host,
    ) -> Result<Option<Instant>, HistoryError> {
        // The survey reads one batch per run, so that the other duties stay on time.
        if round.took.is_none() && round.survey.advance(&shared.state)? {
            let sizes = (shared.quota.used_bytes(), round.survey.row_bytes());
            self.packing.begin_if_sparse(sizes, reading.compacted, host);
            round.took = Some(shared.clock.now() - round.began);
            self.live_bytes = round.survey.live_bytes(reading.size);
        }

        let now = shared.clock.now();
        let Some(took) = round.took else {
            self.round = Some(round);
            return Ok(Some(now));
        };

        // If `budget` is `None`, live data fills the quota, and no compaction can help. But the
        // estimate of live data includes the unused space around live rows. If half-empty pages are
        // being rewritten (*packing*), wait for the result before warning.
        let Some(budget) = self.budget(reading) else {
            if self.packing.is_running() {
                return Ok(None);
            }
            // `full_at` is updated every time, but the warning is logged only if it was unset. So
            // repeated surveys of a full database warn only once.
            if self.full_at.replace((round.basis.current, reading.size)).is_none() {
                tracing::warn!(
                    needed_bytes = self.live_bytes,
                    quota = reading.space.quota_bytes,
                    "live keys or the tombstones of the last delete fill the quota, so the history \
                     is not compacted; delete keys, defragment or raise --quota-backend-bytes"
                );
            }
            self.back_off(now, took);
            return Ok(Some(now));
        };

        // While the round waited for watchers, so much may have been written that the history found
        // by the survey no longer makes room. Only a new survey can tell whether the new rows are
        // live data, in which case the history must be kept.
        if round.survey.live_bytes(reading.size) >= reading.space.quota_bytes {
            return Ok(Some(now));
        }

        self.full_at = None;
        let excess = budget.excess_bytes(reading.size);
        let revision = excess.and_then(|bytes| round.survey.revision_freeing(bytes));
        // The database is far enough below the size at which a compaction starts, or the survey has
        // sampled no row that a compaction would delete. The round ends without a proposal.
        let Some(revision) = revision else { return Ok(None) };

        // The compaction would cancel watchers that are behind, so they get a moment to catch up.
        let is_awaited = now < round.began + took + WATCHERS_TIMEOUT
            && shared.watch.lock_table().watchers.any_behind_in(reading.compacted..revision);
        if !is_awaited {
            let loss = round.survey.loss(&*shared.state.view(), reading.compacted, revision)?;
            let compaction = Some(CompactionRequest { revision: revision.0, physical: false });
            let request = InternalRaftRequest { compaction, ..Default::default() };
            round.proposed = Some((proposer.propose(request), revision, loss));
        }

        self.round = Some(round);
        Ok(is_awaited.then(|| now + WATCHERS_POLL))
    }

    fn await_outcome(&mut self, shared: &DutiesHandles, mut round: Round) -> Option<Instant> {
        // `run` calls this only for a round that has a proposal, and such a round has `took` too.
        let (pending, revision, loss) = round.proposed.as_mut()?;
        let now = shared.clock.now();
        match pending.result() {
            None => {
                self.round = Some(round);
                return None;
            }
            Some(Ok(())) => report(shared, round.basis.compacted, *revision, loss),
            // Another member or a client has already compacted at least this far.
            Some(Err(EtcdError::Compacted)) => {}
            // Raft has not accepted the proposal, because there is no leader, or the leadership is
            // changing hands. This is no cause for a warning.
            Some(Err(EtcdError::NoLeader)) => self.back_off(now, Duration::ZERO),
            Some(Err(error)) => {
                tracing::warn!(%error, "failed to compact the history before the quota");
                self.back_off(now, round.took.unwrap_or_default());
            }
        }
        Some(now)
    }

    fn back_off(&mut self, now: Instant, survey_time: Duration) {
        self.not_before = now + BACKOFF + survey_time * BACKOFF_FACTOR;
    }
}

impl Reading {
    fn take(shared: &DutiesHandles) -> Self {
        let published = shared.state.read();
        let quota = &shared.quota;
        let machine = &published.machine;
        let store = machine.store();

        // While the NOSPACE alarm is raised, getting just under the quota is not enough. The alarm
        // is normally disarmed only when the database, plus the write that was refused, is below
        // `DISARM_PERCENT` of the quota. So the compaction must aim for that lower limit.
        let quota_bytes = shared.options.quota_bytes.unsigned_abs();
        let (ceiling_bytes, refused_bytes) = if quota.has_alarm(machine) {
            (quota_bytes / 100 * DISARM_PERCENT.unsigned_abs(), quota.refused_bytes())
        } else {
            (quota_bytes, 0)
        };

        let has_go_member =
            shared.releases.versions(machine.membership(), shared.local).oldest_go.is_some();
        Self {
            space: Space { quota_bytes, ceiling_bytes, has_go_member },
            size: quota.used_bytes() + quota.gate.wanted_bytes().max(refused_bytes.unsigned_abs()),
            current: store.current_revision(),
            compacted: store.compacted_revision(),
            // The size of the database is measured at each commit. As long as the row that marks a
            // compaction as finished is uncommitted (in the overlay), the size does not reflect the
            // compaction's last deletions.
            is_compacting: store.pending_compaction().is_some()
                || published.overlay.get(Bucket::Meta, b"finishedCompactRev").is_some(),
        }
    }
}

fn report(shared: &DutiesHandles, from: Revision, to: Revision, loss: &Loss) {
    let between = |from: Option<u64>, to: Option<u64>| match from.zip(to) {
        Some((from, to)) => format!("{:?}", Duration::from_millis(to.saturating_sub(from))),
        None => "unknown".to_owned(),
    };
    let now_ms = u64::try_from(shared.clock.since_epoch().as_millis()).ok();

    shared.stats.quota_compactions.add(1);
    shared.stats.quota_compacted_seconds.set(loss.to_ms.unwrap_or(0) / 1000);
    shared.stats.quota_compacted_revision.set(to.0.unsigned_abs());

    let (top_writer, top_writer_percent) = &loss.top_writer;
    tracing::warn!(
        from_revision = from.0.max(1),
        revision = to.0,
        dropped_bytes = loss.bytes,
        dropped_time = between(loss.from_ms, loss.to_ms),
        kept_time = between(loss.to_ms, now_ms),
        top_writer,
        top_writer_percent,
        "compacted the history to stay under the quota"
    );
}
