//! The step that writes bases and digests to the archive, and deletes what is past the retention.
//!
//! A base is a copy of the database, from which a restore replays the later entries. A digest is a
//! hash of the rows at one index. Both belong to a history: an unbroken stretch of one log.
//!
//! Never:      spools a base on the member's disk. The step reads one view of the database, whose
//!             pages cannot be reused meanwhile, and so gives up if the store is too slow.
//! Source:     docs/decisions/0069-archive.md.

mod expiry;
mod rivals;
mod upload;

use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use archive::{BaseId, HistoryId, StoreError};
use types::LogIndex;

use super::asker::{Asked, Asker};
use super::{FatalError, Next, Step};
use crate::clock::millis;
use crate::host::Host;
use crate::message::{CaptureFor, Captured, Message, ToArchive, ToBases};
use crate::options::archive::ArchiveOptions;
use crate::shared::archiving::{BaseRequest, ChainReport, Work};
use crate::steps::handles::BasesHandles;
use expiry::Expiry;
use rivals::RivalCheck;
use upload::{Content, Upload};

/// A new base (a copy of the database) is due once the entries archived since the last base total
/// this many times the size that the database had at the last base.
const ENTRIES_PER_BASE: u64 = 4;
/// Computing a digest (a hash of the rows) reads the whole database. Digests are spaced so that
/// they read at most this many bytes per second on average: 1 GiB an hour.
const DIGEST_BYTES_PER_SECOND: u64 = 300_000;

/// While this member writes the archive, uploads copies of the database (*bases*) and hashes of its
/// rows (*digests*), and deletes objects that are older than `--archive-retention`.
pub struct Bases {
    shared: BasesHandles,
    options: ArchiveOptions,
    asker: Asker,
    expiry: Expiry,
    stage: Stage,
    /// The clients that have requested a base, and wait for the upload in `stage` to finish.
    requests: Vec<BaseRequest>,
    schedule: Option<Schedule>,
    retry_at: Instant,
    chain: ChainReport,
    /// The index of the last entry that the `Archive` step has uploaded.
    appended: LogIndex,
    /// The size of all entries that this member has archived since its process started, before
    /// compression.
    entry_bytes: u64,
    bases_written: u64,
}

enum Stage {
    Idle,
    Capturing(Asked<Captured>, Content),
    Uploading(Box<Upload>),
}

/// Tracks when the next base, the next digest and the next check for competing histories are due,
/// for the history that this member writes.
struct Schedule {
    history: HistoryId,
    /// The last base that this member has uploaded. It can be newer than [`ChainReport::base`],
    /// which the `Archive` step updates only after finding the base in the store.
    own_base: Option<BaseId>,
    /// The value of `Bases::entry_bytes` at which the next base is due.
    base_at_bytes: u64,
    /// The next digest is due at `digest_at`, but only if entries have been archived after
    /// `digest_index`, the index of the last upload.
    digest_at: Instant,
    digest_index: LogIndex,
    rivals: RivalCheck,
}

impl Bases {
    pub(super) fn new(
        shared: &BasesHandles,
        options: &ArchiveOptions,
        host: &Arc<dyn Host>,
    ) -> Self {
        Self {
            shared: shared.clone(),
            options: options.clone(),
            asker: Asker::new(Arc::clone(host), || Message::Bases(ToBases::Wake)),
            expiry: Expiry::new(&shared.clock),
            stage: Stage::Idle,
            requests: Vec::new(),
            schedule: None,
            retry_at: shared.clock.now(),
            chain: ChainReport::default(),
            appended: LogIndex(0),
            entry_bytes: 0,
            bases_written: 0,
        }
    }

    fn schedule_for(&self, history: HistoryId) -> Schedule {
        Schedule {
            history,
            own_base: None,
            base_at_bytes: self.next_base_bytes(),
            digest_at: self.next_digest_time(),
            digest_index: LogIndex(0),
            rivals: RivalCheck::new(history, self.shared.clock.now()),
        }
    }

    fn next_base_bytes(&self) -> u64 {
        let bytes = ENTRIES_PER_BASE * self.shared.state.sizes().in_use_bytes;
        self.entry_bytes + bytes.max(self.options.pace.base_bytes)
    }

    fn next_digest_time(&self) -> Instant {
        let seconds = self.shared.state.sizes().in_use_bytes / DIGEST_BYTES_PER_SECOND;
        self.shared.clock.now() + Duration::from_secs(seconds).max(self.options.pace.lag_max())
    }

    fn advance(&mut self, schedule: &mut Schedule, host: &dyn Host) -> Result<Next, StoreError> {
        match &mut self.stage {
            Stage::Idle => {
                self.requests.retain(|request| !request.is_closed());
                self.requests.extend(self.shared.archiving.take_base_requests());
                schedule.rivals.run(&self.shared.archiving, &self.options, self.shared.clock.now());
                if self.shared.archiving.surveys().is_due() {
                    host.send(Message::Archive(ToArchive::Wake));
                }

                // Under constant load, a new base may always be due. So expired objects are deleted
                // first, or they might never be. A store may forbid deletes, though, so a failure
                // to delete must not prevent the base.
                let next = self.expire(schedule);
                let Some(content) = self.due(schedule) else {
                    return next.inspect(|_| self.shared.archiving.report(Work::Bases, None));
                };

                // A base is read from the database, so `Flush` must first commit what is applied.
                let (sender, asked) = self.asker.channel();
                host.send(CaptureFor::Archive(sender).into());
                self.stage = Stage::Capturing(asked, content);
            }
            Stage::Capturing(asked, content) => {
                let Poll::Ready(captured) = asked.poll() else { return Ok(Next::Idle) };
                // `Flush` keeps a request until it has served it. So the request is dropped only if
                // the member is stopping or has failed.
                let Some(captured) = captured else {
                    self.stage = Stage::Idle;
                    return Ok(Next::At(self.shared.clock.now() + self.options.pace.backoff));
                };

                let upload = Upload::begin(
                    &self.shared,
                    &self.options,
                    schedule.history,
                    captured,
                    *content,
                );
                self.stage = Stage::Uploading(Box::new(upload));
            }
            Stage::Uploading(upload) => {
                if let Some((id, content)) = upload.advance(&self.shared, &self.options)? {
                    self.stage = Stage::Idle;
                    self.uploaded(schedule, id, content, host);
                }
            }
        }
        Ok(Next::Again)
    }

    fn due(&self, schedule: &Schedule) -> Option<Content> {
        // The `Archive` step has found that the newest entries cannot be restored without a new
        // base, or a client has asked for a base.
        if self.bases_written < self.chain.bases_needed || !self.requests.is_empty() {
            return Some(Content::Base);
        }

        // A restore replays all entries after its base, so a new base is due when the last base is
        // old or many entries follow it. If the `Archive` step has not reported a usable base yet,
        // nothing is due here: that step will either find a base in the store or request one.
        let base = schedule.own_base.into_iter().fold(self.chain.base?, BaseId::max);
        let period =
            self.options.retention.into_iter().fold(self.options.pace.base_period, Duration::min);
        // A base that seems to be from the future also counts as old, so that a clock that was set
        // back cannot postpone the next base for long.
        let is_old = self.shared.clock.unix_ms().abs_diff(base.unix_ms) >= millis(period);
        let has_grown = self.entry_bytes >= schedule.base_at_bytes;
        if base.index < self.appended && (is_old || has_grown) {
            return Some(Content::Base);
        }

        let is_due =
            schedule.digest_index < self.appended && schedule.digest_at <= self.shared.clock.now();
        is_due.then_some(Content::DigestOnly)
    }

    fn uploaded(&mut self, schedule: &mut Schedule, id: BaseId, content: Content, host: &dyn Host) {
        let history = schedule.history;
        schedule.digest_at = self.next_digest_time();
        schedule.digest_index = id.index;
        self.shared.archiving.report(Work::Bases, None);

        if content == Content::Base {
            tracing::info!(%history, index = id.index.0, "wrote a base to the archive");
            schedule.own_base = Some(id);
            schedule.base_at_bytes = self.next_base_bytes();

            // After the `Archive` step learns of the base, the status may report the archive as
            // restorable. That report would be wrong if another history (a *rival*) kept a restore
            // from choosing this history. So check for rivals before sending the message.
            let now = self.shared.clock.now();
            schedule.rivals = RivalCheck::new(history, now);
            schedule.rivals.run(&self.shared.archiving, &self.options, now);

            self.bases_written += 1;
            self.respond(&Ok(id));
            host.send(Message::Archive(ToArchive::BaseWritten));
        }

        // If no base is known yet, only the newest digests are kept. `id` is then a harmless
        // stand-in for the base.
        let base = self.chain.base.max(schedule.own_base);
        // A store may forbid deletes. The error is ignored here: old digests do no harm, and the
        // deletion of expired objects (`--archive-retention`) reports the same problem.
        drop(archive::delete_old_digests(
            self.options.store.as_ref(),
            &history,
            base.unwrap_or(id).index,
        ));
    }

    fn respond(&mut self, result: &Result<BaseId, StoreError>) {
        self.requests.drain(..).for_each(|request| drop(request.send(result.clone())));
    }

    /// Deletes what is past the retention. Returns when to look for work again.
    fn expire(&mut self, schedule: &Schedule) -> Result<Next, StoreError> {
        let poll_at = self.shared.clock.now() + self.options.pace.poll_interval;
        let next_at = poll_at.min(schedule.rivals.due);
        let expiry_at = self.expiry.run(&self.chain, &self.options)?;
        Ok(Next::At(expiry_at.map_or(next_at, |at| at.min(next_at))))
    }

    fn failed(&mut self, error: StoreError) -> Next {
        let mut backoff = self.options.pace.backoff;
        let may_retry = matches!(&self.stage, Stage::Uploading(upload) if upload.may_retry());

        // An upload holds a view of the database, whose pages cannot be reused meanwhile. So after
        // a few failures the upload is abandoned, and the next attempt waits longer. If no upload
        // is running, the error came from deleting expired objects, and the longer wait applies
        // too.
        if !may_retry {
            let stage = std::mem::replace(&mut self.stage, Stage::Idle);
            self.respond(&Err(error.clone()));
            if let Stage::Uploading(upload) = stage {
                upload.abandon(&self.options);
            }
            backoff = self.options.pace.poll_interval;
        }

        self.shared.archiving.report(Work::Bases, Some(error));
        self.retry_at = self.shared.clock.now() + backoff;
        Next::At(self.retry_at)
    }
}

impl Step for Bases {
    type Message = ToBases;

    fn receive(&mut self, message: ToBases) {
        match message {
            ToBases::Wake => {}
            ToBases::Chain(chain) => self.chain = chain,
            ToBases::Appended { index, entry_bytes } => {
                self.appended = index;
                self.entry_bytes += entry_bytes;
            }
        }
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        let history = self.chain.history;

        // An upload belongs to one history. If this member has switched to another history or
        // stopped writing the archive, the upload is dropped and the waiting clients' requests
        // fail.
        if self.schedule.as_ref().map(|schedule| schedule.history) != history {
            self.stage = Stage::Idle;
            self.requests.clear();
            self.schedule = history.map(|history| self.schedule_for(history));
        }

        if self.shared.clock.now() < self.retry_at {
            return Ok(Next::At(self.retry_at));
        }

        let Some(mut schedule) = self.schedule.take() else {
            // This member is not appending to any history. The reason may be that the store is too
            // full to begin a history, so expired objects must still be deleted to make room.
            return Ok(match self.expiry.run(&self.chain, &self.options) {
                Ok(due) => due.map_or(Next::Idle, Next::At),
                Err(error) => self.failed(error),
            });
        };

        let next = self.advance(&mut schedule, host).unwrap_or_else(|error| self.failed(error));
        self.schedule = Some(schedule);
        Ok(next)
    }
}
