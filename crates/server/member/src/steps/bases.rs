//! The step that writes bases to the archive, and deletes there what is past the retention.
//!
//! Never:      spools a base on the member's disk. It reads one view of the database, whose pages
//!             cannot be reused meanwhile, and so gives up if the store is too slow.
//! Source:     docs/decisions/0069-archive.md.

mod upload;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::{Duration, Instant};

use archive::{Base, BaseId, HistoryId, Mark, StoreError};

use super::asker::{Asked, Asker};
use super::{Fault, Next, Step};
use crate::clock::millis;
use crate::host::Host;
use crate::message::{CaptureFor, Captured, Message};
use crate::options::archive::ArchiveOptions;
use crate::shared::archiving::Work;
use crate::steps::handles::BasesHandles;
use upload::Upload;

/// Longest pause between two rounds of deleting.
const EXPIRY_PAUSE_MAX: Duration = Duration::from_secs(3_600);
/// A base is due after entries of this many times the size of the database at the last one.
const ENTRIES_PER_BASE: u64 = 4;

/// Takes care of the bases of the history that this member writes.
pub struct Bases {
    shared: BasesHandles,
    options: ArchiveOptions,
    asker: Asker,
    /// The history whose bases were listed.
    history: Option<HistoryId>,
    stage: Stage,
    /// The count of archived bytes at which the next base is due.
    due_bytes: u64,
    /// When to make sure that the store still has the newest base.
    check_at: Instant,
    expiry_at: Instant,
    retry_at: Instant,
}

enum Stage {
    Idle,
    Capturing(Asked<Captured>),
    Uploading(Box<Upload>),
}

impl Bases {
    pub(super) fn new(
        shared: &BasesHandles,
        options: &ArchiveOptions,
        host: &Arc<dyn Host>,
    ) -> Self {
        let now = shared.clock.now();
        Self {
            shared: shared.clone(),
            options: options.clone(),
            asker: Asker::new(Arc::clone(host), || Message::Bases),
            history: None,
            stage: Stage::Idle,
            due_bytes: 0,
            check_at: now,
            expiry_at: now,
            retry_at: now,
        }
    }

    fn advance(&mut self, history: HistoryId, host: &dyn Host) -> Result<Next, StoreError> {
        if self.history != Some(history) {
            self.stage = Stage::Idle;
            let bases = archive::bases(self.options.store.as_ref(), &history)?;
            self.note_base(
                history,
                bases.iter().rfind(|base| base.is_complete()).map(|base| base.id),
                host,
            );
            self.history = Some(history);
        }
        let is_base_due = self.is_base_due();
        match &mut self.stage {
            Stage::Idle if is_base_due => {
                let (sender, asked) = self.asker.channel();
                host.send(CaptureFor::Archive(sender).into());
                self.stage = Stage::Capturing(asked);
            }
            Stage::Idle if self.check_at <= self.shared.clock.now() => self.check(history)?,
            Stage::Idle => return self.expire(&history),
            Stage::Capturing(asked) => {
                let Poll::Ready(captured) = asked.poll() else { return Ok(Next::Idle) };
                let Some(captured) = captured else {
                    self.stage = Stage::Idle;
                    return Ok(Next::At(self.shared.clock.now() + self.options.pace.pause));
                };
                self.stage =
                    Stage::Uploading(Box::new(Upload::begin(&self.shared, history, captured)));
            }
            Stage::Uploading(upload) => {
                if let Some(base) = upload.advance(&self.shared, &self.options)? {
                    tracing::info!(%history, index = base.index, "wrote a base to the archive");
                    self.stage = Stage::Idle;
                    self.note_base(history, Some(base), host);
                    self.shared.archiving.report(Work::Bases, None);
                }
            }
        }
        Ok(Next::Again)
    }

    fn note_base(&mut self, history: HistoryId, base: Option<BaseId>, host: &dyn Host) {
        let bytes = ENTRIES_PER_BASE * self.shared.state.sizes().in_use_bytes;
        let archiving = &self.shared.archiving;
        self.due_bytes =
            archiving.entry_bytes.load(Ordering::Relaxed) + bytes.max(self.options.pace.base_bytes);
        archiving.change(|status| {
            status.base = if status.history == Some(history) { base } else { status.base }
        });
        host.send(Message::Archive);
    }

    fn is_base_due(&self) -> bool {
        let status = self.shared.archiving.status();
        let period =
            self.options.retention.into_iter().fold(self.options.pace.base_period, Duration::min);
        status.base.is_none_or(|base| {
            let is_old = self.shared.clock.unix_ms().abs_diff(base.unix_ms) >= millis(period);
            let is_far =
                self.shared.archiving.entry_bytes.load(Ordering::Relaxed) >= self.due_bytes;
            base.index < status.written.index && (is_old || is_far)
        })
    }

    /// Forgets a base that is gone, as after a lost mount or a rule of the bucket.
    fn check(&mut self, history: HistoryId) -> Result<(), StoreError> {
        let archiving = &self.shared.archiving;
        if let Some(id) = archiving.status().base
            && !Base::of(self.options.store.as_ref(), &history, id)?.is_complete()
        {
            tracing::warn!(%history, index = id.index, "the archive has lost its newest base; see to it that nothing else deletes there");
            archiving.change(|it| {
                (it.base, it.safe, it.failures) = (None, Mark::default(), it.failures + 1)
            });
        }
        self.check_at = self.shared.clock.now() + self.options.pace.mark_pause;
        Ok(())
    }

    /// Deletes what is due, and returns when to look again.
    fn expire(&mut self, history: &HistoryId) -> Result<Next, StoreError> {
        let (clock, pace) = (&self.shared.clock, &self.options.pace);
        if let Some(retention) = self.options.retention.filter(|_| self.expiry_at <= clock.now()) {
            let cutoff_ms = clock.unix_ms().saturating_sub(millis(retention));
            archive::expire(self.options.store.as_ref(), history, cutoff_ms)?;
            self.expiry_at = clock.now() + (retention / 4).clamp(pace.pause, EXPIRY_PAUSE_MAX);
        }
        self.shared.archiving.report(Work::Bases, None);
        Ok(Next::At(
            self.options.retention.map_or(self.check_at, |_| self.check_at.min(self.expiry_at)),
        ))
    }
}

impl Step for Bases {
    type Message = ();

    fn receive(&mut self, (): ()) {}

    fn run(&mut self, host: &dyn Host) -> Result<Next, Fault> {
        let status = self.shared.archiving.status();
        // The step `Archive` forgets the base whenever it chooses a history, even the same one.
        if status.base.is_none() && matches!(self.stage, Stage::Idle) {
            self.history = None;
        }
        let Some(history) = status.history else {
            (self.history, self.stage) = (None, Stage::Idle);
            return Ok(Next::Idle);
        };
        if self.shared.clock.now() < self.retry_at {
            return Ok(Next::At(self.retry_at));
        }
        Ok(self.advance(history, host).unwrap_or_else(|error| {
            self.shared.archiving.report(Work::Bases, Some(error));
            let is_kept = matches!(&self.stage, Stage::Uploading(upload) if upload.may_go_on());
            if !is_kept {
                self.stage = Stage::Idle;
            }
            let pause =
                if is_kept { self.options.pace.pause } else { self.options.pace.mark_pause };
            self.retry_at = self.shared.clock.now() + pause;
            Next::At(self.retry_at)
        }))
    }
}
