//! Checks that a restore would choose the history that this member writes, by running the same code
//! as a restore. A rival is another history in the store that prevents this choice.

use std::time::Instant;

use archive::{HistoryId, StoreError};

use crate::options::archive::ArchiveOptions;
use crate::shared::archiving::{Archiving, Work};

/// Periodically checks for *rivals*: other histories in the store that would keep a restore from
/// choosing this member's history.
///
/// Listing the histories is cheap, and every check does it. Comparing them takes several requests
/// per history. So they are compared at every check only until one `lag_max` (by default a minute)
/// has passed since `changed_at`. After that, they are compared once per `lag_max`. If the store
/// lists at most one history, nothing is compared, and no rival is reported.
pub(super) struct RivalCheck {
    own: HistoryId,
    pub(super) due: Instant,
    listed: Vec<HistoryId>,
    /// When a history last came or went, a base was written, or a rival was seen.
    changed_at: Instant,
    compared_at: Instant,
    /// How many requests for a survey the writer had served when the last check began.
    surveys_served: u64,
}

impl RivalCheck {
    /// Returns a check that is due at once.
    pub(super) fn new(own: HistoryId, now: Instant) -> Self {
        Self {
            own,
            due: now,
            listed: Vec::new(),
            changed_at: now,
            compared_at: now,
            surveys_served: 0,
        }
    }

    /// If a check is due, looks for rival histories and records the result in the archive's status.
    pub(super) fn run(&mut self, archiving: &Archiving, options: &ArchiveOptions, now: Instant) {
        // A survey may have shown that a rival has this member's log.
        let served = archiving.surveys().served;
        if self.due <= now || self.surveys_served < served {
            self.surveys_served = served;
            let error = self.compare(archiving, options, now).err();
            let interval =
                if error.is_some() { options.pace.backoff } else { options.pace.idle_interval() };
            self.due = now + interval;
            archiving.report(Work::Rivals, error);
        }
    }

    fn compare(
        &mut self,
        archiving: &Archiving,
        options: &ArchiveOptions,
        now: Instant,
    ) -> Result<(), StoreError> {
        let store = options.store.as_ref();
        let listed = archive::histories(store)?;
        if listed != self.listed || archiving.has_rivals() {
            self.listed = listed;
            self.changed_at = now;
        }

        let period = options.pace.lag_max();
        let has_changed_recently = now < self.changed_at + period;
        let is_outdated = self.compared_at + period <= now;
        if has_changed_recently || is_outdated {
            let rivals =
                if self.listed.len() > 1 { archive::rivals(store, self.own)? } else { Vec::new() };
            archiving.note_rivals(self.own, self.surveys_served, rivals);
            self.compared_at = now;
        }
        Ok(())
    }
}
