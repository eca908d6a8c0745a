//! The step that deletes old revisions from the database after a compaction.
//!
//! A stamp records the time and the author of a revision. Stamps have rows of their own, which are
//! pruned along with the revisions.
//!
//! Invariants: no row is deleted before the compaction itself is durable, or while a read needs it.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use apply::StampRows;
use authors::Pruner;
use backend::{EngineError, View};
use bytes::Bytes;
use mvcc::kv::KvView;
use mvcc::{CompactionHash, HistoryError};
use tokio::sync::watch;
use types::{Bucket, RevKey, Revision};

use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::message::{ApplyJob, CaptureFor, Generation, HistoryRows, Message, ToCompact};
use crate::shared::history::{ViewSource, read_error};
use crate::steps::handles::CompactHandles;

/// How often a compaction checks whether the reads that it waits for have ended.
const READERS_POLL: Duration = Duration::from_millis(10);
/// How long a compaction waits for watch streams to read the previous values of their queued
/// events. If a client is slower than this, it gets those events without `prev_kv`, as in etcd.
const WATCH_QUEUES_TIMEOUT: Duration = Duration::from_secs(1);
/// A batch ends with the row that brings its size to this limit or beyond, even if the batch has
/// few rows.
const BATCH_BYTES_MAX: usize = 8 << 20;
/// Once the batches that delete rows total this many bytes, a compaction waits for a commit. A
/// deletion takes little memory until it is committed, so many could pile up. But committing a
/// deletion is expensive: it reads the row and rewrites the rest of its page.
const UNCOMMITTED_BYTES_MAX: usize = 32 << 20;

/// Reads the rows of compactions in batches, and passes the obsolete rows to `Apply`, which deletes
/// them.
pub struct Compact {
    shared: CompactHandles,
    /// Revisions of the unfinished compactions. The first one is in progress.
    scheduled: VecDeque<Revision>,
    stage: Stage,
    /// Whether a request to another step is outstanding. [`ToCompact::Continue`] is the response.
    is_waiting: bool,
    began: Instant,
    /// When the compaction began to wait for queued watch events, which may still need rows for
    /// their `prev_kv`. The wait ends after [`WATCH_QUEUES_TIMEOUT`].
    queues_awaited_since: Option<Instant>,
    finished: watch::Sender<Revision>,
    /// The hash for corruption checks, computed from the rows that the compaction in progress
    /// reads. `None` if rows may be gone before they were hashed.
    hash: Option<CompactionHash>,
    /// The size of the batches that have deleted rows since this step last waited for a commit.
    uncommitted_bytes: usize,
    /// The revision of the last compaction that was found unfinished at startup or in a snapshot.
    /// It may have deleted rows earlier, so compactions up to this revision record no hash.
    resumed: Revision,
    generation: Generation,
    pruner: Pruner,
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
    pub(super) fn new(shared: &CompactHandles) -> Self {
        Self {
            shared: shared.clone(),
            scheduled: VecDeque::new(),
            stage: Stage::CommitStart,
            is_waiting: false,
            began: shared.clock.now(),
            queues_awaited_since: None,
            finished: watch::Sender::new(Revision::ZERO),
            hash: None,
            uncommitted_bytes: 0,
            resumed: Revision::ZERO,
            generation: Generation::default(),
            pruner: Pruner::default(),
        }
    }

    /// Returns a channel with the revision of the last compaction whose rows are durably deleted.
    #[must_use]
    pub fn finished(&self) -> watch::Receiver<Revision> {
        self.finished.subscribe()
    }

    /// Sends `request` to another step, and suspends this step until the response arrives. Returns
    /// `then`, the stage with which to continue.
    fn ask(&mut self, host: &dyn Host, request: impl Into<Message>, then: Stage) -> Stage {
        host.send(request.into());
        self.is_waiting = true;
        then
    }

    /// Whether a read or a watcher still needs rows that the compaction at `at` deletes.
    fn is_held_back(&mut self, at: Revision, now: Instant) -> bool {
        let CompactHandles { readers, watch, .. } = &self.shared;
        if readers.hold_back(at, now) || watch.lock_table().watchers.hold_back(at) {
            return true;
        }

        // Queued watch events may still need their previous values. A slow client must not block
        // the compaction, so this wait has a timeout.
        let since = *self.queues_awaited_since.get_or_insert(now);
        now < since + WATCH_QUEUES_TIMEOUT && watch.needs_rows_before(at)
    }

    /// Reads and hashes the next rows of the compaction at `at`, and asks `Apply` to delete the
    /// obsolete rows among them.
    fn next_batch(
        &mut self,
        host: &dyn Host,
        from: RevKey,
        at: Revision,
    ) -> Result<Stage, HistoryError> {
        let view = self.shared.state.view();
        let previous = finished_compaction(view.as_ref()).map_err(|it| read_error(&it))?;

        // The scan of each compaction starts at the lowest possible key.
        let is_first_batch = from == RevKey::default();
        if is_first_batch {
            self.pruner = Pruner::default();

            // If this compaction has already finished in this database, its rows are gone and
            // cannot be hashed.
            let is_unfinished = previous < at;
            self.hash = is_unfinished.then(|| CompactionHash::new(at, previous));
        }

        // A snapshot from the leader may have replaced the database since the last batch. If the
        // new database was last compacted at a different revision, the hash so far does not apply
        // to it.
        if self.hash.as_ref().is_some_and(|hash| hash.reply().compact_revision != previous) {
            self.hash = None;
        }

        // In a large store, most rows survive a compaction. So this step hashes the rows in place,
        // without copying them, and passes only the obsolete rows to `Apply`, where work delays
        // writes.
        let mut obsolete = HistoryRows::new();
        let rows_max = self.shared.options.compaction.batch_rows;
        let scanned = Batch::scan(view.as_ref(), from, at, rows_max, &mut |row| {
            // The scan may wait for the disk between rows, so the state is locked for one row at a
            // time.
            let is_kept = self.shared.state.read().machine.store().compaction_keeps(
                row.key,
                (row.revision, row.is_tombstone),
                at,
            );
            if let Some(hash) = &mut self.hash {
                hash.add(row.revision, row.is_tombstone, row.stored, is_kept);
            }
            if is_kept {
                self.pruner.keep(row.revision.main.0.cast_unsigned());
            } else {
                obsolete.push((row.revision, row.is_tombstone, Bytes::copy_from_slice(row.key)));
            }
        });
        let batch = scanned.map_err(|it| read_error(&it))?;
        if !obsolete.is_empty() {
            self.uncommitted_bytes += batch.bytes;
        }

        // Each revision has a *stamp*, a separate record of its time and author. When all rows of a
        // revision are deleted, its stamp is deleted too.
        let passed = batch.next.map_or(at, |next| next.main).0.cast_unsigned();
        let source = ViewSource { view: view.as_ref(), threads: 1 };
        let stamps = self.pruner.prune_before(passed, &StampRows(&source))?;

        let then = batch.next.map_or(Stage::RecordEnd, |next| Stage::Pause { next });
        Ok(if batch.rows == 0 {
            // The batch has no rows, so nothing is sent to `Apply`, not even the deletions in
            // `stamps`. At worst, obsolete stamps remain until the next compaction, which prunes
            // from the first revision again.
            then
        } else {
            self.ask(host, ApplyJob::CompactRows(obsolete, stamps, at, self.generation), then)
        })
    }
}

impl Step for Compact {
    type Message = ToCompact;

    fn receive(&mut self, message: ToCompact) {
        // After `Replaced`, the compaction in progress begins again in the new database. A request
        // that is outstanding still gets its response, so `is_waiting` stays as it is.
        match message {
            ToCompact::Schedule(revision) => self.scheduled.push_back(revision),
            ToCompact::Resume(revision) => {
                self.resumed = revision;
                self.scheduled.push_back(revision);
            }
            ToCompact::Replaced(generation) => {
                self.generation = generation;
                self.stage = Stage::CommitStart;
            }
            ToCompact::Continue => self.is_waiting = false,
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        if self.is_waiting {
            return Ok(Next::Idle);
        }
        let Some(&at) = self.scheduled.front() else { return Ok(Next::Idle) };

        let now = self.shared.clock.now();
        let budget = self.shared.options.compaction;
        self.stage = match self.stage {
            // No row may be deleted before the compaction itself is durable. The commit also puts
            // all rows up to the compacted revision into the database, where the scan reads them.
            Stage::CommitStart => self.ask(host, CaptureFor::Compaction, Stage::AwaitReaders),
            Stage::AwaitReaders => {
                if self.is_held_back(at, now) {
                    return Ok(Next::At(now + READERS_POLL));
                }

                self.queues_awaited_since = None;
                self.began = now;
                self.uncommitted_bytes = 0;
                Stage::Read { from: RevKey::default(), not_before: now }
            }
            Stage::Read { not_before, .. } if now < not_before => return Ok(Next::At(not_before)),
            Stage::Read { from, .. } => {
                self.next_batch(host, from, at).map_err(FatalError::during("compact database"))?
            }
            // Uncommitted deletions take little memory, but are expensive to commit. Without
            // waiting for a commit now and then, they would pile up into one very long commit.
            Stage::Pause { .. } if self.uncommitted_bytes >= UNCOMMITTED_BYTES_MAX => {
                self.uncommitted_bytes = 0;
                self.ask(host, CaptureFor::Compaction, self.stage)
            }
            Stage::Pause { next } => Stage::Read { from: next, not_before: now + budget.pause },
            Stage::RecordEnd => {
                // A resumed compaction may have deleted rows before they could be hashed.
                if let Some(hash) = self.hash.take()
                    && at > self.resumed
                {
                    let is_compared = self.shared.options.policies.compaction_hash_check.is_some();
                    self.shared
                        .compaction_hashes
                        .add(hash.reply(), is_compared && hash.is_comparable());
                }

                self.ask(host, ApplyJob::CompactFinish(at, self.generation), Stage::CommitEnd)
            }
            // Commit the row that marks the compaction as finished before reporting success.
            // Otherwise a restart could resume a compaction that the client was told is done.
            Stage::CommitEnd => self.ask(host, CaptureFor::Compaction, Stage::Report),
            Stage::Report => {
                self.shared.stats.compactions.observe(now - self.began);
                self.finished.send_replace(at);
                tracing::info!(revision = at.0, "finished scheduled compaction");
                self.scheduled.pop_front();
                Stage::CommitStart
            }
        };

        Ok(if self.is_waiting { Next::Idle } else { Next::Again })
    }
}

/// Returns the revision of the last compaction that has finished in this view, or -1.
fn finished_compaction(view: &dyn View) -> Result<Revision, EngineError> {
    let row = view.get(Bucket::Meta, b"finishedCompactRev")?;
    match row.and_then(|row| RevKey::parse(&row)) {
        Some((key, _)) => Ok(key.main),
        // The row is missing until the first compaction has finished. A malformed row would get
        // here too, but the member refuses to load a database that has such a row.
        None => Ok(mvcc::NEVER_COMPACTED),
    }
}

/// A row of the bucket `key`, borrowed from its page.
struct Row<'a> {
    revision: RevKey,
    is_tombstone: bool,
    /// The user's key.
    key: &'a [u8],
    /// The stored `KeyValue` message.
    stored: &'a [u8],
}

/// The result of scanning one batch of rows for a compaction: how much was read, and where the next
/// batch begins.
#[derive(Default)]
struct Batch {
    rows: usize,
    bytes: usize,
    /// Where to continue, or `None` after the last row.
    next: Option<RevKey>,
}

impl Batch {
    /// Passes the next rows to `visit`, from revision `from` up to the compacted revision `at`.
    fn scan(
        view: &dyn View,
        from: RevKey,
        at: Revision,
        rows_max: usize,
        visit: &mut dyn FnMut(Row<'_>),
    ) -> Result<Self, EngineError> {
        let mut batch = Self::default();
        view.scan(Bucket::Key, &from.to_live(), &mut |key, stored| {
            // Only corruption can make a key or, below, a value unparsable, because loading a
            // database fails on such rows. The row is skipped: it is neither hashed nor deleted.
            let Some((revision, is_tombstone)) = RevKey::parse(key) else {
                return ControlFlow::Continue(());
            };
            if revision.main > at {
                return ControlFlow::Break(());
            }
            if batch.rows == rows_max || batch.bytes >= BATCH_BYTES_MAX {
                batch.next = Some(revision);
                return ControlFlow::Break(());
            }

            if let Ok(pair) = KvView::parse(stored) {
                visit(Row { revision, is_tombstone, key: pair.key, stored });
                batch.rows += 1;
                batch.bytes += stored.len();
            }
            ControlFlow::Continue(())
        })?;
        Ok(batch)
    }
}

#[cfg(test)]
mod tests {
    use backend::{Engine as _, MemoryEngine, Rows};
    use prost::Message as _;
    use proto::mvccpb::KeyValue;
    use types::Op;

    use super::*;
    use crate::message::{ToApply, ToFlush};
    use crate::steps::{Steps, fixture};

    /// Commits what was applied, and returns the revisions of the rows in the database.
    fn commit(steps: &mut Steps, host: &dyn Host) -> Vec<i64> {
        steps.flush.receive(ToFlush::Hurry);
        while steps.flush.run(host).unwrap() == Next::Again {}
        let view = steps.shared.state.view();
        let mut revisions = Vec::new();
        let mut add = |row: Row<'_>| revisions.push(row.revision.main.0);
        Batch::scan(view.as_ref(), RevKey::default(), Revision(9), 9, &mut add).unwrap();
        revisions
    }

    /// Runs the compaction until it has made a job for apply; `None` when it is over.
    fn next_job(steps: &mut Steps, host: &fixture::Surroundings) -> Option<ToApply> {
        loop {
            *host.now.lock() += Duration::from_secs(1);
            let next = steps.compact.run(host).unwrap();
            let sent = std::mem::take(&mut *host.sent.lock());
            if sent.is_empty() && next == Next::Idle {
                return None;
            }
            for message in sent {
                match message {
                    Message::Apply(job @ ToApply::Job(_)) => return Some(job),
                    Message::Compact(message) => steps.compact.receive(message),
                    Message::Flush(message @ ToFlush::Capture(_)) => {
                        steps.flush.receive(message);
                        commit(steps, host);
                    }
                    _ => {}
                }
            }
        }
    }

    #[test]
    fn compaction_still_deletes_the_oldest_rows_first_after_a_snapshot_install() {
        use proto::etcdserverpb::{
            CompactionRequest, DeleteRangeRequest, InternalRaftRequest as Request, PutRequest,
        };
        let tuning = crate::Tuning::default();
        let (host, mut steps) = fixture::start(tuning, |it| it.compaction.batch_rows = 1);
        let apply = |steps: &mut Steps, message| {
            steps.apply.receive(message);
            while steps.apply.run(&*host).unwrap() == Next::Again {}
        };
        let put = |key: &'static str| {
            let put = Some(PutRequest { key: key.into(), ..Default::default() });
            Request { put, ..Default::default() }
        };
        let delete_range = Some(DeleteRangeRequest { key: "k".into(), ..Default::default() });
        let compaction = Some(CompactionRequest { revision: 5, ..Default::default() });
        let delete = Request { delete_range, ..Default::default() };
        let compact = Request { compaction, ..Default::default() };
        for (index, request) in (1..).zip([put("k"), put("k"), delete, put("other"), compact]) {
            apply(&mut steps, fixture::entry(index, request));
        }
        let first = next_job(&mut steps, &host).unwrap();
        let received = steps.shared.state.view();
        apply(&mut steps, first);
        let mut job = next_job(&mut steps, &host);

        // The snapshot brings back the row of the first job, and overtakes the second job.
        let data = steps.shared.state.read().machine.v2().to_json().into();
        let metadata = proto::raftpb::SnapshotMetadata { index: 5, term: 1, ..Default::default() };
        let snapshot = Box::new(proto::raftpb::Snapshot { data, metadata });
        apply(
            &mut steps,
            ToApply::Job(ApplyJob::Install(snapshot, crate::receipt::Receipt::UNLIMITED)),
        );
        apply(&mut steps, ToApply::Replaced(received));
        while let Some(next) = job {
            apply(&mut steps, next);
            let rows = commit(&mut steps, &*host);
            assert!([2, 3, 4, 5].ends_with(&rows), "a restart would find {rows:?}");
            job = next_job(&mut steps, &host);
        }
        assert_eq!(commit(&mut steps, &*host), [5]);
    }

    #[test]
    fn a_compaction_batch_of_large_rows_stops_at_the_byte_limit() {
        let pair =
            KeyValue { key: "k".into(), value: vec![0; 1 << 20].into(), ..Default::default() };
        let (row, mut rows) = (Bytes::from(pair.encode_to_vec()), Rows::default());
        for main in 1..=20 {
            rows.push(Op::put(
                Bucket::Key,
                RevKey::new(Revision(main), 0).to_live().to_vec(),
                row.clone(),
            ));
        }
        let mut engine = MemoryEngine::new();
        engine.commit(&rows.to_batch()).unwrap();
        let batch =
            Batch::scan(&engine, RevKey::default(), Revision(20), 1000, &mut |_| ()).unwrap();
        assert_eq!((batch.rows, batch.next), (8, Some(RevKey::new(Revision(9), 0))));
    }
}
