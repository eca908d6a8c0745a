//! Prepares v2 events for sending, within the memory that their client may use.
//!
//! Source:     docs/decisions/0071-fair-shares.md.

use std::sync::Arc;

use bytes::Bytes;
use member::V2Delivery;
use shares::{Client, Resource};

use crate::handle::Handle;
use crate::requests::rows::settle;
use crate::threads::read_threads;

impl Handle {
    /// Waits for the memory that an event needs, and returns the event as a line of JSON. The
    /// memory stays reserved until that line is dropped.
    ///
    /// Returns `None` if the watcher must be aborted: the history no longer has the event, the
    /// client has waited too long, or the member stops.
    pub async fn v2_event_body(&self, client: &Client, delivery: V2Delivery) -> Option<Bytes> {
        let memory = client.acquire(Resource::EventMemory, delivery.bytes_to_send()).await.ok()?;

        let body = match delivery {
            V2Delivery::InMemory(notice) => notice.body(),
            V2Delivery::OnDisk(row) => {
                let inner = Arc::clone(self.inner());
                let read = read_threads::run(client, Resource::ShortReads, move |_| {
                    let notice = settle(&inner, row.read(&inner.shared).map(Ok))?;
                    Ok(notice.map(|notice| notice.body()))
                });
                read.await.ok()??
            }
        };

        memory.allocated();
        Some(memory.into_transfer().attach_encoded(body))
    }
}
