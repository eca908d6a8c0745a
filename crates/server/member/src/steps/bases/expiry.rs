//! Periodically deletes the archive's objects that are older than `--archive-retention`.

use std::sync::Arc;
use std::time::{Duration, Instant};

use archive::{Retention, StoreError};

use crate::clock::{Clock, Stopwatch, millis};
use crate::options::archive::ArchiveOptions;
use crate::shared::archiving::ChainReport;

pub(super) struct Expiry {
    clock: Arc<dyn Clock>,
    stopwatch: Stopwatch,
    /// The state of the deletion of expired objects for the current history, and when to run it
    /// next.
    current: Option<(Retention, Instant)>,
}

impl Expiry {
    pub(super) fn new(clock: &Arc<dyn Clock>) -> Self {
        let stopwatch = Stopwatch::start(Arc::clone(clock));
        Self { clock: Arc::clone(clock), stopwatch, current: None }
    }

    /// Deletes expired objects, if it is time to look for them. Returns when to call again; `None`
    /// if this member has no history to work on, or if the archive keeps everything.
    pub(super) fn run(
        &mut self,
        chain: &ChainReport,
        options: &ArchiveOptions,
    ) -> Result<Option<Instant>, StoreError> {
        let Some((history, period)) = chain.history.or(chain.waits_for_room).zip(options.retention)
        else {
            self.current = None;
            return Ok(None);
        };

        let now_ms = || self.stopwatch.now_ms();
        if self.current.as_ref().is_some_and(|(retention, _)| retention.history() != history) {
            self.current = None;
        }
        let (retention, due) = self.current.get_or_insert_with(|| {
            (Retention::new(history, millis(period), now_ms()), self.clock.now())
        });

        if *due <= self.clock.now() {
            retention.expire(options.store.as_ref(), &now_ms)?;
            let interval = Duration::from_millis(retention.interval_ms(now_ms()));
            *due = self.clock.now() + interval.max(options.pace.backoff);
        }
        Ok(Some(*due))
    }
}
