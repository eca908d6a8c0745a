//! The changes of keys with their times and authors, and the state of the archive.
//!
//! Never:      holds the lock on the replicated state for more than one step of a search.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use authors::{Authorship, Reader, Selection, Series};
use member::message::{Message, ToArchive, ToBases};
use member::requests::events::{self, Touched};
use member::shared::history::OverlayHistory;
use member::v2_watch::changes as v2_changes;
use proto::etch::{
    ChangesRequest, ChangesResponse, EventsRequest, EventsResponse, MomentRequest, MomentResponse,
};
use types::{EtcdError, Revision};

use crate::ArchiveStatus;
use crate::handle::{Handle, Inner};
use crate::requests::rows::settle;

/// How often a request checks whether a large delete has written its tombstones.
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
        // A large delete is acknowledged before its tombstones are written. Wait for the
        // tombstones, or the list of changes would lack the delete.
        let unfinished = || self.with_machine(|machine| machine.store().unfinished_delete());
        let awaited = self.with_machine(|machine| machine.store().current_revision()).await;
        while !request.v2 && unfinished().await.is_some_and(|delete| delete <= awaited) {
            tokio::time::sleep(DELETE_POLL).await;
        }

        self.blocking(move |inner, wanted| {
            if request.v2 {
                settle(inner, v2_changes::list(&inner.shared, &request, &may_read).map(Ok))
            } else {
                list_v3_changes(inner, wanted, &request, &may_read)
            }
        })
        .await
    }

    /// Lists the oldest changes after the revision of a request that `is_wanted` accepts, as far as
    /// this member has applied them.
    ///
    /// # Errors
    /// The member stops.
    pub async fn events(
        &self,
        request: EventsRequest,
        is_wanted: impl Fn(Touched<'_>) -> bool + Send + 'static,
    ) -> Result<EventsResponse, EtcdError> {
        if let Some(response) =
            self.with_machine(|machine| events::respond_from_memory(machine, &request)).await
        {
            return Ok(response);
        }

        self.blocking(move |inner, _| {
            settle(inner, events::list(&inner.shared.state, &request, &is_wanted).map(Ok))
        })
        .await
    }

    /// Returns the time and the author of each of these revisions, or indexes of the v2 tree. Blocks
    /// while it reads the database.
    ///
    /// # Errors
    /// `Stopped` if the database cannot be read.
    pub fn authors_of(
        &self,
        series: Series,
        revisions: impl Iterator<Item = i64>,
    ) -> Result<Vec<Authorship>, EtcdError> {
        let stamps = self.inner().shared.state.stamps();
        let mut stamps = Reader::new(&stamps, series);
        let found =
            revisions.map(|revision| stamps.stamp(revision.cast_unsigned()).map(Authorship::from));
        settle(self.inner(), found.collect::<Result<_, _>>().map(Ok))
    }

    /// Finds the revision, or the index of the v2 tree, that was current at a time.
    ///
    /// # Errors
    /// As [`Handle::changes`].
    pub async fn moment(&self, request: MomentRequest) -> Result<MomentResponse, EtcdError> {
        let readable = self
            .with_machine(|machine| {
                if request.v2 {
                    return machine.v2_events().bounds().start..=machine.v2().index();
                }
                let store = machine.store();
                let number = |revision: Revision| revision.0.max(0).cast_unsigned();
                number(store.compacted_revision())..=number(store.current_revision())
            })
            .await;

        // Before its first write, the v2 tree has index 0, and the v3 store has revision 1.
        let (series, empty) = if request.v2 { (Series::V2, 0) } else { (Series::V3, 1) };
        let unix_ms = request.unix_ms.max(0).cast_unsigned();
        self.blocking(move |inner, _| {
            let stamps = inner.shared.state.stamps();
            settle(inner, authors::find_moment(&stamps, series, (readable, empty), unix_ms).map(Ok))
        })
        .await
    }

    /// Returns this member's archiving status, or `None` if it has no archive.
    #[must_use]
    pub fn archive_status(&self) -> Option<ArchiveStatus> {
        self.options().archive.as_ref().map(|_| self.inner().shared.archiving.status())
    }

    /// Checks the archive for competing histories, and returns whether the store has responded
    /// in time. If not, the status keeps the result of the last check.
    pub async fn refresh_archive_status(&self, timeout: Duration) -> bool {
        let Some(archive) = &self.options().archive else { return true };
        let check = async {
            loop {
                let is_final = self.check_rivals(Arc::clone(&archive.store)).await?;
                if is_final {
                    return Some(());
                }

                // A history that seems to compete may only be that of the archive's previous
                // writer. Have the `Archive` step examine the histories, then check again.
                self.send(Message::Archive(ToArchive::Wake));
                self.inner().shared.archiving.surveyed().await;
            }
        };
        tokio::time::timeout(timeout, check).await == Ok(Some(()))
    }

    /// Returns whether the result of the check is final, or `None` if the check has failed.
    async fn check_rivals(&self, store: Arc<dyn archive::Store>) -> Option<bool> {
        let shared = Arc::clone(&self.inner().shared);
        let guard = Arc::clone(&self.inner().archive_check).lock_owned().await;
        let (sender, result) = tokio::sync::oneshot::channel();

        // Unlike a blocking task, a thread cannot delay the shutdown.
        drop(std::thread::Builder::new().name("archive-status".to_owned()).spawn(move || {
            let _guard = guard;
            sender.send(shared.archiving.check_rivals(&*store))
        }));
        result.await.ok()?.ok()
    }

    /// Writes a base of this member's current state to the archive. It has no timeout.
    ///
    /// # Errors
    /// This member is not the writer or ceases to be, or the store has failed.
    pub async fn write_archive_base(&self) -> Result<archive::BaseId, String> {
        let written = self.inner().shared.archiving.request_base()?;
        self.send(Message::Bases(ToBases::Wake));

        let result = tokio::select! {
            result = written => result.ok(),
            () = self.streams_closing() => None,
        };
        result.ok_or("the archive's writer has changed; try again")?.map_err(|error| error.0)
    }
}

/// Searches the v3 keys for their newest changes, and releases the lock between the steps.
fn list_v3_changes(
    inner: &Inner,
    wanted: &AtomicBool,
    request: &ChangesRequest,
    may_read: &impl Fn(&[u8]) -> bool,
) -> Result<ChangesResponse, EtcdError> {
    // Another large delete may have begun meanwhile. The list ends before that delete.
    let state = &*inner.shared.state;
    let last_complete = |store: &mvcc::Store| {
        store.unfinished_delete().map_or(store.current_revision(), |delete| delete - 1)
    };
    let mut selection =
        Selection::new(request, last_complete(state.blocking_read().machine.store()));

    let mut overlay = None;
    while selection.step(state.blocking_read().machine.store(), may_read) {
        if !wanted.load(Ordering::Relaxed) {
            return Err(EtcdError::Stopped);
        }
        if !selection.needs_rows() {
            continue;
        }

        // Copying the overlay blocks writes, so one copy serves all steps of the search. Requested
        // rows that the copy lacks are already in the database, so every later view has them.
        let overlay = overlay.get_or_insert_with(|| state.blocking_read().overlay.clone());
        let rows = OverlayHistory { overlay, view: &state.view() };
        settle(inner, selection.read_rows(&rows).map(Ok))?;
    }

    settle(inner, selection.finish(state, &state.stamps()).map(Ok))
}
