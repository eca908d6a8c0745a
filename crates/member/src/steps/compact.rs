//! The step that deletes old revisions from the database after a compaction.
//!
//! Invariants: no row is deleted before the compaction itself is durable, or while a read needs it.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use backend::{EngineError, View};
use bytes::Bytes;
use tokio::sync::watch;
use types::{Bucket, RevKey};

use super::{Fault, Next, Step};
use crate::compaction_hashes;
use crate::host::Host;
use crate::message::{ApplyJob, CaptureFor, HistoryRows, Message, ToCompact};
use crate::shared::Shared;

/// How often a compaction checks whether the reads that it waits for have ended.
const READERS_POLL: Duration = Duration::from_millis(10);

/// Reads the rows of compactions in batches, and passes them to apply, which deletes them.
pub struct Compact {
    shared: Arc<Shared>,
    /// Revisions of the unfinished compactions. The first one is in progress.
    scheduled: VecDeque<i64>,
    stage: Stage,
    /// Whether the stage begins only after [`ToCompact::Continue`].
    is_waiting: bool,
    began: Instant,
    finished: watch::Sender<i64>,
    /// The hash of the compaction in progress.
    hash: Option<mvcc::HashReply>,
    /// Up to this revision, rows may have been deleted before they could be hashed.
    resumed: i64,
}

/// What a compaction does next.
#[derive(Clone, Copy)]
enum Stage {
    CommitStart,
    AwaitReaders,
    Read { from: RevKey, not_before: Instant },
    Pause { next: RevKey },
    RecordEnd,
    CommitEnd,
    Report,
}

impl Compact {
    pub(super) fn new(shared: &Arc<Shared>) -> Self {
        Self {
            shared: Arc::clone(shared),
            scheduled: VecDeque::new(),
            stage: Stage::CommitStart,
            is_waiting: false,
            began: shared.clock.now(),
            finished: watch::Sender::new(0),
            hash: None,
            resumed: 0,
        }
    }

    /// Returns a channel with the revision of the last compaction whose rows are durably deleted.
    #[must_use]
    pub fn finished(&self) -> watch::Receiver<i64> {
        self.finished.subscribe()
    }

    /// Asks another step for something that must be done before the stage `then`.
    fn ask(&mut self, host: &dyn Host, request: impl Into<Message>, then: Stage) -> Stage {
        host.send(request.into());
        self.is_waiting = true;
        then
    }
}

impl Step for Compact {
    type Message = ToCompact;

    fn receive(&mut self, message: ToCompact) {
        match message {
            ToCompact::Schedule(revision) => self.scheduled.push_back(revision),
            ToCompact::Resume(revision) => {
                self.resumed = revision;
                self.scheduled.push_back(revision);
            }
            ToCompact::Continue => self.is_waiting = false,
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, Fault> {
        let Some(&at) = self.scheduled.front().filter(|_| !self.is_waiting) else {
            return Ok(Next::Idle);
        };
        let (now, budget) = (self.shared.clock.now(), self.shared.options.compaction);
        self.stage = match self.stage {
            Stage::CommitStart => self.ask(host, CaptureFor::Compaction, Stage::AwaitReaders),
            Stage::AwaitReaders if self.shared.readers.hold_back(at, now) => {
                return Ok(Next::At(now + READERS_POLL));
            }
            Stage::AwaitReaders => {
                self.began = now;
                if self.shared.options.policies.compaction_hash_check.is_some() {
                    let hash = compaction_hashes::compute(&self.shared.state, at);
                    self.hash = hash.map_err(Fault::during("hash compaction"))?;
                }
                Stage::Read { from: RevKey::new(0, 0), not_before: now }
            }
            Stage::Read { not_before, .. } if now < not_before => return Ok(Next::At(not_before)),
            Stage::Read { from, .. } => {
                let view = self.shared.state.view();
                let (rows, next) = read_batch(view.as_ref(), from, at, budget.batch_rows)
                    .map_err(Fault::during("compact database"))?;
                let then = next.map_or(Stage::RecordEnd, |next| Stage::Pause { next });
                if rows.is_empty() {
                    then
                } else {
                    self.ask(host, ApplyJob::CompactRows(rows, at), then)
                }
            }
            Stage::Pause { next } => Stage::Read { from: next, not_before: now + budget.pause },
            Stage::RecordEnd => self.ask(host, ApplyJob::CompactFinish(at), Stage::CommitEnd),
            // Otherwise a restart could resume a compaction that the client was told is done.
            Stage::CommitEnd => self.ask(host, CaptureFor::Compaction, Stage::Report),
            Stage::Report => {
                self.shared.counters.compactions.observe(now - self.began);
                if let Some(hash) = self.hash.take().filter(|_| at > self.resumed) {
                    self.shared.compaction_hashes.add(hash);
                }
                self.finished.send_replace(at);
                tracing::info!(revision = at, "finished scheduled compaction");
                self.scheduled.pop_front();
                Stage::CommitStart
            }
        };
        Ok(if self.is_waiting { Next::Idle } else { Next::Again })
    }
}

/// Reads the next rows from revision `from` up to the compacted revision `at`. Also returns where
/// to continue, or `None` after the last row.
fn read_batch(
    view: &dyn View,
    from: RevKey,
    at: i64,
    rows_max: usize,
) -> Result<(HistoryRows, Option<RevKey>), EngineError> {
    let mut rows = Vec::new();
    let mut next = None;
    view.scan(Bucket::Key, &from.to_live(), &mut |key, value| {
        let Some((revision, tombstone)) = RevKey::parse(key) else {
            return ControlFlow::Continue(());
        };
        if revision.main > at {
            return ControlFlow::Break(());
        }
        if rows.len() == rows_max {
            next = Some(revision);
            return ControlFlow::Break(());
        }
        if let Ok(user_key) = mvcc::kv::key_of(&Bytes::copy_from_slice(value)) {
            rows.push((revision, tombstone, user_key));
        }
        ControlFlow::Continue(())
    })?;
    Ok((rows, next))
}
