//! The changes of keys with their times and authors, and the state of the archive.
//!
//! Never:      holds the lock on the replicated state for more than one step of a search.

use std::sync::atomic::Ordering;
use std::time::Duration;

use authors::{Selection, Series};
use member::v2_watch::changes as v2_changes;
use proto::etch::{ChangesRequest, ChangesResponse, MomentRequest, MomentResponse};
use types::{EtcdError, Revision};

use crate::ArchiveStatus;
use crate::handle::Handle;
use crate::requests::reads::settle;

/// Pause between two looks at a large delete.
const DELETE_POLL: Duration = Duration::from_millis(10);

impl Handle {
    /// Lists the newest changes that a request asks for, of the keys that `may_read` accepts.
    ///
    /// # Errors
    /// Too many reads wait, or the member stops.
    pub async fn changes(
        &self,
        request: ChangesRequest,
        may_read: impl Fn(&[u8]) -> bool + Send + 'static,
    ) -> Result<ChangesResponse, EtcdError> {
        // A large delete is acknowledged before it has its tombstones.
        let unfinished = || self.with_machine(|machine| machine.store().unfinished_delete());
        let awaited = unfinished().filter(|_| !request.v2);
        while awaited.is_some() && unfinished() == awaited {
            tokio::time::sleep(DELETE_POLL).await;
        }
        self.blocking(move |inner, is_wanted| {
            let state = &inner.shared.state;
            if request.v2 {
                return settle(inner, v2_changes::list(&inner.shared, &request, &may_read).map(Ok));
            }
            let complete = |store: &mvcc::Store| {
                store.unfinished_delete().map_or(store.current_revision(), |delete| delete - 1)
            };
            let mut selection = Selection::new(&request, complete(state.read().machine.store()));
            while selection.step(state.read().machine.store(), &may_read) {
                if !is_wanted.load(Ordering::Relaxed) {
                    return Err(EtcdError::Stopped);
                }
            }
            settle(inner, selection.finish(state, &state.stamps()).map(Ok))
        })
        .await
    }

    /// Finds the revision, or the index of the v2 tree, that was current at a time.
    ///
    /// # Errors
    /// As [`Handle::changes`].
    pub async fn moment(&self, request: MomentRequest) -> Result<MomentResponse, EtcdError> {
        let (series, readable) = self.with_machine(|machine| {
            let (store, events) = (machine.store(), machine.v2_events().bounds());
            let number = |revision: Revision| revision.0.max(0).cast_unsigned();
            if request.v2 {
                return (Series::V2, (events.start..=machine.v2().index(), 0));
            }
            (Series::V3, (number(store.compacted_revision())..=number(store.current_revision()), 1))
        });
        let unix_ms = request.unix_ms.max(0).cast_unsigned();
        self.blocking(move |inner, _| {
            let stamps = inner.shared.state.stamps();
            settle(inner, authors::find_moment(&stamps, series, readable, unix_ms).map(Ok))
        })
        .await
    }

    /// Returns how far this member has come with the archive; `None` if it has none.
    #[must_use]
    pub fn archive_status(&self) -> Option<ArchiveStatus> {
        self.options().archive.as_ref().map(|_| self.inner().shared.archiving.status())
    }
}
