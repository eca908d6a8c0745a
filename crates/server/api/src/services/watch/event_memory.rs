//! Reserves the memory for the large responses of a watch stream, one response at a time.
//!
//! The queue hands out a large response only if memory is reserved for it:
//!
//! ```text
//! no reservation --reserve--> reserved --take--> the response holds the memory until it is sent
//!       ^                        |
//!       `-------- timeout -------'
//! ```

use std::time::Duration;

use runtime::WatchStream;
use shares::{Client, Grant, Rejection, Resource};
use tokio::time::{Instant, timeout};
use types::Revision;

use super::fragments::Fragments;
use super::outlet::Outlet;
use crate::call::Caller;

/// The response for which memory was reserved may never come, for example after a compaction. So a
/// reservation expires after this time.
const RESERVATION_TIMEOUT: Duration = Duration::from_secs(5);

/// The memory for the next large response of one stream.
#[derive(Default)]
pub(super) struct EventMemory {
    reserved: Option<Reservation>,
    /// The last revision whose events could not fit into memory, and the bytes that they needed.
    too_large: Option<(Revision, usize)>,
}

struct Reservation {
    grant: Grant,
    expiry: Instant,
}

impl EventMemory {
    /// Returns when the reservation expires, or `None` if no memory is reserved.
    #[inline]
    pub(super) fn expiry(&self) -> Option<Instant> {
        self.reserved.as_ref().map(|reservation| reservation.expiry)
    }

    #[inline]
    pub(super) fn is_reserved(&self) -> bool {
        self.reserved.is_some()
    }

    /// Waits until `bytes` are reserved for a response with the events of `revision`.
    pub(super) async fn reserve(
        &mut self,
        client: &Client,
        revision: Revision,
        bytes: usize,
    ) -> Result<(), Rejection> {
        // Finding out that a response cannot fit may take seconds, in which the stream is silent. So
        // the result is reused for the other watchers of that revision.
        let outcome = match self.too_large {
            Some((known_revision, known_bytes))
                if known_revision == revision && bytes >= known_bytes =>
            {
                Err(Rejection::TooLarge)
            }
            _ => client.acquire_or_explain(Resource::EventMemory, bytes.into()).await,
        };
        if matches!(outcome, Err(Rejection::TooLarge)) {
            self.too_large = Some((revision, bytes));
        }

        let grant = outcome?;
        self.reserved = Some(Reservation { grant, expiry: Instant::now() + RESERVATION_TIMEOUT });
        Ok(())
    }

    /// Takes the reserved memory, for the response that has arrived.
    pub(super) fn take(&mut self) -> Option<Grant> {
        self.reserved.take().map(|reservation| reservation.grant)
    }

    /// Handles the expiry of the reservation.
    pub(super) fn expire(&mut self, stream: &WatchStream) {
        let Some(reservation) = &mut self.reserved else { return };

        // The events may still be on their way from the database. Without the reservation, the
        // queue would refuse them each time they are read.
        if stream.is_catching_up() {
            reservation.expiry = Instant::now() + RESERVATION_TIMEOUT;
        } else {
            self.reserved = None;
        }
    }

    /// Waits until the transport has taken the earlier responses. Releases the reservation if that
    /// takes too long, because a client that does not read would otherwise keep the memory.
    pub(super) async fn release_if_stalled(&mut self, outlet: &Outlet) {
        let drained = timeout(RESERVATION_TIMEOUT, outlet.drained()).await;
        if drained.is_err() {
            self.reserved = None;
        }
    }
}

/// Returns the memory that is needed to send `bytes` of events to the watcher `id`.
pub(super) fn needed_bytes(caller: &Caller, fragments: &Fragments, id: i64, bytes: usize) -> usize {
    // The gateway holds a response both as protobuf and as JSON, which is 1.5 times as long.
    // Fragments are converted one at a time.
    let is_converted_whole = caller.wants_json && fragments.limit_bytes(id).is_none();
    if is_converted_whole { 2 * bytes + bytes / 2 } else { bytes }
}
