//! Tells a reader of keys when to read them again.

use etch_client::etcdserverpb::WatchCreateRequest;
use etch_client::{Client, Error, Watcher};

use crate::outage::{PAUSE, is_outage};

/// A watch that survives lost members, compactions and restores.
///
/// It returns no events. The caller reads the keys again, with a linearizable read, so a burst of
/// changes costs one read, and what it sees is always the state at one revision.
pub struct Changes {
    client: Client,
    request: WatchCreateRequest,
    watcher: Watcher,
    /// Whether the next stream is the first after the caller's read. Any other needs a new read.
    is_first: bool,
}

impl Changes {
    /// Follows the keys from `key` up to `range_end` (empty: that key alone), which the caller has
    /// read at `revision`. No request is sent before the first call of [`Changes::next`].
    #[must_use]
    pub fn after(client: &Client, key: Vec<u8>, range_end: Vec<u8>, revision: i64) -> Self {
        let request = WatchCreateRequest {
            key: key.into(),
            range_end: range_end.into(),
            fragment: true,
            ..WatchCreateRequest::default()
        };
        let watcher = client.watch(request.clone()).after(revision);
        Self { client: client.clone(), request, watcher, is_first: true }
    }

    /// Waits until the keys may have changed since the last read, retrying through outages. Returns
    /// a revision at which the change is visible, or `None` if earlier revisions are no longer
    /// valid. This method is cancel-safe.
    ///
    /// # Errors
    /// The cluster refuses the watch, for example because the user has no permission.
    pub async fn next(&mut self) -> Result<Option<i64>, Error> {
        loop {
            let response = match self.watcher.next().await {
                Err(error) if is_outage(&error) => {
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
                response => response?,
            };
            if response.canceled {
                self.restart();
                if response.compact_revision == 0 && !response.is_history_changed() {
                    return Err(tonic::Status::failed_precondition(response.cancel_reason).into());
                }
            } else if response.created {
                if !std::mem::take(&mut self.is_first) {
                    return Ok(None);
                }
            } else if let Some(last) = response.events.last().and_then(|event| event.kv.as_ref()) {
                return Ok(Some(last.mod_revision));
            }
        }
    }

    /// Watches from the current revision. The caller is told to read again once that watch exists.
    fn restart(&mut self) {
        self.watcher = self.client.watch(self.request.clone());
        self.is_first = false;
    }
}
