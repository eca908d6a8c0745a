//! The archive's status, and the bounded queues through which its steps get entries and requests.
//!
//! The *archive* is a continuous backup in an object store, and the *writer* is the member that
//! writes it. A *base* is a copy of the database's rows, and the *chain* is a base with the log
//! entries after it. A *history* is the archived part of one log; its *rivals* are other histories
//! that keep a restore from choosing it. In a *survey*, the writer lists the histories, and labels
//! those that have its own log. A [`Mark`] says up to which time the archive has all acknowledged
//! writes.
//!
//! Never:      carries data between `Archive` and `Bases`; they exchange messages.

mod queue;

use std::sync::Arc;
use std::time::{Duration, Instant};

use archive::{BaseId, Break, HistoryId, Mark, StoreError};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::clock::{Clock, millis};
use crate::options::archive::ArchivePace;
use queue::Queue;

/// Maximum number of clients that wait for the next base snapshot (a full copy of the database).
const BASE_REQUESTS_MAX: usize = 64;
/// The wall clock counts as having jumped when it shifts by this many milliseconds relative to the
/// monotonic clock.
const CLOCK_JUMP_MS: u64 = 1_000;

const CRASHED: &str = "this member has stopped archiving after an internal error; restart it";

/// The reply channel of a client that requested a base snapshot.
pub(crate) type BaseRequest = oneshot::Sender<Result<BaseId, StoreError>>;

/// The state of this member's archive.
pub struct Archiving {
    pace: ArchivePace,
    clock: Arc<dyn Clock>,
    pub(crate) queue: Queue,
    status: Mutex<Status>,
    /// Locked after `status`, if both are needed.
    base_requests: Mutex<Vec<BaseRequest>>,
    surveys: watch::Sender<Surveys>,
}

/// Counts the requests for a survey, and how many of them have been served.
#[derive(Clone, Copy, Default)]
pub(crate) struct Surveys {
    pub(crate) requested: u64,
    pub(crate) served: u64,
}

impl Surveys {
    pub(crate) fn is_due(self) -> bool {
        self.served < self.requested
    }
}

/// What the `Archive` and `Bases` steps have reported. No request to the object store is made while
/// this status is locked.
#[derive(Default)]
struct Status {
    /// When this member became the writer, or last stored a segment or a mark; `None` if it is not
    /// the writer.
    worked_at: Option<Instant>,
    history: Option<HistoryId>,
    /// The copy of the database from which a restore of the newest state would start. The writer
    /// has checked that the archive has all entries after this copy.
    base: Option<BaseId>,
    needs_base: bool,
    /// The newest state that can be restored from the archive, and the mark's time on the monotonic
    /// clock.
    safe: Option<(Mark, Instant)>,
    /// Why the newest state cannot be restored, such as a missing entry. It is set from the
    /// discovery of the problem until a state is restorable again.
    broken: Option<Break>,
    /// The other archived logs (*histories*) in the same store that keep a restore from choosing
    /// this member's history.
    rivals: Vec<HistoryId>,
    /// The rivals named in the last log message. A rival is logged only once two checks have found
    /// it, because a survey in between may show that it is harmless.
    logged_rivals: Vec<HistoryId>,
    stored_bytes: u64,
    /// The current error of each kind of [`Work`].
    errors: [Option<StoreError>; 3],
    failures: u64,
    /// Whether a panic has stopped the steps `Archive` and `Bases`. Only a restart starts them
    /// again.
    has_crashed: bool,
}

/// This member's archiving status.
#[derive(Clone, Debug, Default)]
pub struct ArchiveStatus {
    /// Whether this member writes the archive now.
    pub is_writer: bool,
    /// Whether this member's archive writes are failing, so that another member should take over.
    pub is_failing: bool,
    /// Whether a restore would not get the newest state, because objects are missing, or because
    /// the restore would not choose this cluster's history among several in the archive.
    pub is_broken: bool,
    /// Whether the choice among several histories is all that is wrong.
    pub is_ambiguous: bool,
    /// The archived log (*history*) to which this member appends.
    pub history: Option<HistoryId>,
    /// The copy of the database from which a restore of the newest state would start.
    pub base: Option<BaseId>,
    /// The newest state that this member has known to be restorable; zeros for none. If the wall
    /// clock has jumped, the mark's time is shifted too, so that `unix_ms` minus that time is still
    /// the mark's age.
    pub safe: Mark,
    /// The age of the state in `safe`, by the monotonic clock.
    pub lag: Option<Duration>,
    /// The lag at which the archive counts as behind.
    pub lag_max: Duration,
    /// The wall clock, in milliseconds since the Unix epoch.
    pub unix_ms: u64,
    /// What is wrong; empty if nothing is.
    pub error: String,
    /// The number of failures since this member started.
    pub failures: u64,
    /// The size of all objects that were written since this member started.
    pub stored_bytes: u64,
}

/// The `Archive` step's report on the *chain*: the objects that a restore of the newest state
/// needs, which are a copy of the database (a *base*) and all log entries after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChainReport {
    /// The archived log (*history*) to which this member appends.
    pub(crate) history: Option<HistoryId>,
    /// The base with which the chain begins, once the chain has been checked for missing entries.
    pub(crate) base: Option<BaseId>,
    /// Set while the writer cannot start appending to a history, because the store rejects writes.
    /// The store may be full, and deleting expired objects may make room. So this field names the
    /// newest history of this member's log, from which `Bases` continues to delete expired objects.
    pub(crate) waits_for_room: Option<HistoryId>,
    /// The chain needs a new base while `Bases` has written fewer bases than this number, counted
    /// by its `ToArchive::BaseWritten` messages. A plain flag would not do: a report that still has
    /// the flag set could arrive just after the base was written, and cause a second base.
    pub(crate) bases_needed: u64,
    /// The value of [`Surveys::requested`] when the writer began the survey in which it chose
    /// `history`.
    pub(crate) surveys_served: u64,
}

/// The kinds of work on the store, which fail and recover separately.
#[derive(Clone, Copy)]
pub(crate) enum Work {
    Entries,
    Bases,
    Rivals,
}

impl Archiving {
    pub(crate) fn new(pace: ArchivePace, clock: Arc<dyn Clock>) -> Self {
        Self {
            pace,
            clock,
            queue: Queue::new(pace),
            status: Mutex::default(),
            base_requests: Mutex::default(),
            surveys: watch::Sender::default(),
        }
    }

    /// Returns this member's archiving status.
    pub fn status(&self) -> ArchiveStatus {
        let status = self.status.lock();
        let now = self.clock.now();
        let unix_ms = self.clock.unix_ms();

        // Callers get the age of the newest restorable state by subtracting the mark's wall-clock
        // time from `unix_ms`. If the wall clock has jumped since the mark was made, that age would
        // be wrong, so the mark's time is recomputed from the monotonic clock.
        let safe = status.safe.map(|(mark, at)| {
            let until_ms = unix_ms.saturating_sub(millis(now - at));
            let has_jumped = until_ms.abs_diff(mark.until_ms) > CLOCK_JUMP_MS;
            if has_jumped { Mark { until_ms, ..mark } } else { mark }
        });

        // A request to the store that never returns reports no error. So a writer also counts as
        // failing if it has stored no entries for half of the permitted lag.
        let hangs = status.worked_at.is_some_and(|at| now - at > self.pace.lag_max() / 2);

        // A failure to upload a copy of the database (a *base*) counts only if the newest state
        // cannot be restored without a new copy.
        let [entries_error, bases_error, _] = &status.errors;
        let lacks_needed_base = bases_error.is_some() && status.needs_base;

        let broken = status.broken.iter().map(|why| {
            format!("the archive cannot restore the newest state, because {why}; repairing it")
        });
        let failure = status.errors.iter().flatten().next().map(ToString::to_string);
        let crash = status.has_crashed.then(|| CRASHED.to_owned());
        let mut errors: Vec<String> = crash.into_iter().chain(broken).chain(failure).collect();
        let is_ambiguous = errors.is_empty() && !status.rivals.is_empty();
        errors.extend(status.ambiguity());

        ArchiveStatus {
            // After a crash, this member always reports itself as a failing writer. If it becomes
            // the leader, the other members take over the archive only when they see that report.
            is_writer: status.worked_at.is_some() || status.has_crashed,
            is_failing: hangs || status.has_crashed || entries_error.is_some() || lacks_needed_base,
            is_broken: status.broken.is_some() || !status.rivals.is_empty(),
            is_ambiguous,
            history: status.history,
            base: status.base,
            safe: safe.unwrap_or_default(),
            lag: status.safe.map(|(_, at)| now - at),
            lag_max: self.pace.lag_max(),
            unix_ms,
            error: errors.join(": "),
            failures: status.failures,
            stored_bytes: status.stored_bytes,
        }
    }

    /// Checks whether a restore would choose the archived log (*history*) that this member writes,
    /// and records any competing histories (*rivals*) in the status. Blocks while it reads the
    /// store.
    ///
    /// Returns whether the result is final. If not, the caller should wake the `Archive` step, wait
    /// for [`Self::surveyed`], and check again.
    ///
    /// # Errors
    /// The store failed.
    pub fn check_rivals(&self, store: &dyn archive::Store) -> Result<bool, StoreError> {
        // There is no history while this member is not the writer, or has not chosen a history yet.
        let Some(own) = self.status.lock().history else { return Ok(true) };

        // A history that has vanished has no rivals, but nothing can be restored from it either.
        // The writer notices that before it surveys the store.
        if !archive::histories(store)?.contains(&own) {
            self.request_survey();
            return Ok(false);
        }

        let served = self.surveys().served;
        let rivals = archive::rivals(store, own)?;
        Ok(self.note_rivals(own, served, rivals))
    }

    /// Waits until the writer has compared all known rivals with its log.
    pub async fn surveyed(&self) {
        // The wait cannot fail, because `self` has the sender.
        drop(self.surveys.subscribe().wait_for(|surveys| !surveys.is_due()).await);
    }

    fn request_survey(&self) {
        self.surveys.send_modify(|surveys| surveys.requested += 1);
    }

    pub(crate) fn surveys(&self) -> Surveys {
        *self.surveys.borrow()
    }

    /// Requests that a copy of the database (a *base snapshot*) be archived, with the current state
    /// or a later one. The caller must then wake the `Bases` step, which writes the copy. The
    /// returned channel closes if this member stops writing the archive.
    ///
    /// # Errors
    /// Archiving has stopped after a panic, this member writes no history, or 64 requests are
    /// waiting.
    pub fn request_base(
        &self,
    ) -> Result<oneshot::Receiver<Result<BaseId, StoreError>>, &'static str> {
        let status = self.status.lock();
        if status.has_crashed {
            return Err(CRASHED);
        }
        // `status` stays locked until the request is added. Otherwise `set_writer` could end this
        // member's writing and clear the requests in between, and the new request would be left
        // waiting.
        status.history.ok_or("this member is not writing an archive")?;

        let mut requests = self.base_requests.lock();
        requests.retain(|request| !request.is_closed());
        if requests.len() >= BASE_REQUESTS_MAX {
            return Err("too many clients are waiting for a base snapshot");
        }

        let (sender, receiver) = oneshot::channel();
        requests.push(sender);
        Ok(receiver)
    }

    pub(crate) fn take_base_requests(&self) -> Vec<BaseRequest> {
        std::mem::take(&mut self.base_requests.lock())
    }

    pub(crate) fn set_writer(&self, is_writer: bool) {
        self.queue.reset(is_writer);

        // The status is reset, except for the newest restorable state, the counters and the crash
        // flag, which stay valid when this member starts or stops writing.
        let status = &mut *self.status.lock();
        *status = Status {
            worked_at: is_writer.then(|| self.clock.now()),
            safe: status.safe,
            stored_bytes: status.stored_bytes,
            failures: status.failures,
            has_crashed: status.has_crashed,
            ..Status::default()
        };

        // Dropping the senders closes the channels of the waiting clients.
        self.base_requests.lock().clear();
        self.surveys.send_modify(|surveys| surveys.served = surveys.requested);
    }

    /// Records that a panic has stopped the steps `Archive` and `Bases`. Drops the queued entries,
    /// and fails the clients that wait for a base.
    pub fn note_crash(&self) {
        tracing::error!("{CRASHED}");
        self.status.lock().has_crashed = true;
        self.set_writer(false);
    }

    /// Records the outcome of work on the store. Only the first failure and the recovery are
    /// logged.
    pub(crate) fn report(&self, work: Work, error: Option<StoreError>) {
        let status = &mut *self.status.lock();
        // A result may arrive after this member has stopped being the writer.
        let Some(worked_at) = &mut status.worked_at else { return };
        if let (Work::Entries, None) = (work, &error) {
            *worked_at = self.clock.now();
        }

        status.failures += u64::from(error.is_some());
        match (&status.errors[work as usize], &error) {
            (None, Some(error)) => {
                tracing::warn!(%error, "failed to write the archive; trying again")
            }
            (Some(_), None) => tracing::info!("the archive works again"),
            // The work is still failing, or still succeeding.
            _ => {}
        }
        status.errors[work as usize] = error;
    }

    pub(crate) fn note_stored(&self, bytes: usize) {
        self.status.lock().stored_bytes += bytes as u64;
    }

    pub(crate) fn note_chain(&self, chain: &ChainReport, bases_written: u64) {
        let mut status = self.status.lock();
        status.history = chain.history;
        status.base = chain.base;
        status.needs_base = bases_written < chain.bases_needed;
        self.surveys.send_modify(|it| it.served = it.served.max(chain.surveys_served));
    }

    /// Records the newest state that can be restored from the archive. `asked_at` is the mark's
    /// time on the monotonic clock.
    pub(crate) fn note_safe(&self, mark: Mark, asked_at: Instant) {
        let mut status = self.status.lock();
        status.safe = Some((mark, asked_at));
        // A restorable state ends any break that `note_break` has recorded, so `take` clears it.
        if status.broken.take().is_some() {
            tracing::info!("the archive is repaired");
        }
    }

    /// Records that objects which a restore of the newest state needs are missing or unusable.
    /// Until the next [`Archiving::note_safe`], the status reports no restorable state.
    pub(crate) fn note_break(&self, why: Break) {
        let mut status = self.status.lock();
        if status.broken.is_none() {
            tracing::warn!(cause = %why, "the archive cannot restore the newest state; repairing it. \
                Make sure that its mount is stable, and that nothing else deletes objects there");
            status.failures += 1;
        }

        status.broken = Some(why);
        status.base = None;
        status.safe = None;
    }

    /// Records the result of a search for the rivals of `history`, which began when
    /// `surveys_served` requests for a survey had been served. Returns whether the result is final.
    pub(crate) fn note_rivals(
        &self,
        history: HistoryId,
        surveys_served: u64,
        rivals: Vec<HistoryId>,
    ) -> bool {
        let status = &mut *self.status.lock();
        // The search ran without the lock. If the writer has stored labels or switched to another
        // history since then, the result is outdated.
        if status.history != Some(history) || self.surveys().served != surveys_served {
            return false;
        }

        // The previous writer's last upload can arrive after this member has begun its history. The
        // two histories then compete, although they have the same log. A survey finds that out.
        let has_new_rival = rivals.iter().any(|rival| !status.rivals.contains(rival));
        status.rivals = rivals;
        if has_new_rival {
            self.request_survey();
            return false;
        }

        if status.logged_rivals != status.rivals {
            status.logged_rivals.clone_from(&status.rivals);
            match status.ambiguity() {
                Some(message) => tracing::warn!("{message}"),
                None => tracing::info!(%history, "a restore takes this cluster's history"),
            }
        }
        !self.surveys().is_due()
    }

    /// Whether the last check found other archived logs that keep a restore from choosing this
    /// member's log. Both the `Bases` step and client requests run such checks.
    pub(crate) fn has_rivals(&self) -> bool {
        !self.status.lock().rivals.is_empty()
    }
}

impl Status {
    /// Returns the error message for an archive in which a restore would not choose this cluster's
    /// history.
    fn ambiguity(&self) -> Option<String> {
        let (own, rival) = self.history.zip(self.rivals.last())?;
        Some(format!(
            "several histories compete, so a restore would not take this cluster's; another is {rival}. \
             Unless this cluster is a drill, run `etcdutl archive choose URL --history {own}`"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SystemClock;

    #[test]
    fn after_a_crash_a_member_counts_as_a_failing_writer_whatever_its_role() {
        for was_writer in [false, true] {
            let archiving = Archiving::new(ArchivePace::default(), Arc::new(SystemClock));
            archiving.set_writer(was_writer);
            archiving.note_crash();

            // The other step may still be finishing its last run.
            archiving.set_writer(!was_writer);
            let status = archiving.status();
            assert!(status.is_writer && status.is_failing);
            assert_eq!(status.error, CRASHED);
            assert_eq!(archiving.request_base().err(), Some(CRASHED));
        }
    }
}
