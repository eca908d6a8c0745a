//! Reads of this member's v2 tree and of its history.

use member::v2_watch::key_changes::{self, V2Changes};
use shares::{Grant, Resource};
use types::{EtcdError, V2Error, limits};
use v2store::{Event, Subtree};

use crate::handle::Handle;
use crate::requests::response_budget::BudgetError;
use crate::requests::rows::settle;

impl Handle {
    /// Returns a node of this member's v2 tree.
    ///
    /// # Errors
    /// Errors of the v2 tree.
    pub async fn v2_get(
        &self,
        path: &str,
        recursive: bool,
        sorted: bool,
    ) -> Result<Event, V2Error> {
        let found = self.with_machine(|machine| machine.v2().get(path, recursive, sorted)).await;
        self.inner().shared.stats.v2.read(recursive, found.is_ok());
        found
    }

    /// Like [`Handle::v2_get`], but returns `None` if the response is not small.
    ///
    /// # Errors
    /// Errors of the v2 tree.
    pub async fn v2_get_small(
        &self,
        path: &str,
        recursive: bool,
    ) -> Result<Option<Event>, V2Error> {
        let bytes_max = limits::RESPONSE_SMALL_BYTES;
        let found =
            self.with_machine(|machine| machine.v2().get_within(path, recursive, bytes_max)).await;
        self.inner().shared.stats.v2.read(recursive, found.is_ok());
        found
    }

    /// Continues [`Handle::v2_get_small`] on a thread, and returns the response with its memory.
    ///
    /// # Errors
    /// `RequestTooManyRequests` if the client's wait for a thread or memory fails.
    pub async fn v2_get_large(
        &self,
        path: String,
        recursive: bool,
    ) -> Result<(Result<Event, V2Error>, Option<Grant>), EtcdError> {
        let read = self.read_within_budget(Resource::LongReads, None, move |inner, _, budget| {
            let subtree = inner.shared.state.blocking_read().machine.v2().subtree(&path, recursive);
            budget.scanned(subtree.as_ref().map_or(0, Subtree::response_bytes))?;
            Ok(subtree.map(Subtree::into_event))
        });
        read.await.map_err(BudgetError::into_read_error)
    }

    /// Searches one chunk of the v2 history before the index `before` for the changes of a path.
    ///
    /// # Errors
    /// `Stopped`.
    pub async fn v2_changes(&self, path: String, before: u64) -> Result<V2Changes, EtcdError> {
        self.blocking(move |inner, _| {
            settle(inner, key_changes::changes_of(&inner.shared, &path, before).map(Ok))
        })
        .await
    }
}
