//! The responses of a watch stream that its client has not read yet.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tonic::Status;

use crate::calls::Responses;

/// Once this many bytes are queued for the client, its session waits. One response always fits.
const QUEUE_MAX_BYTES: u32 = 1 << 20;
/// Minimum size charged per response, which bounds the number of queued responses.
const RESPONSE_MIN_BYTES: u32 = 4 << 10;

type Item = (Result<Bytes, Status>, Reservation);

/// The sending end. Nothing enters the channel without a reservation.
#[derive(Clone)]
pub(super) struct Queue {
    items: mpsc::UnboundedSender<Item>,
    room: Arc<Semaphore>,
}

/// Space reserved for one response in the queue.
pub(super) struct Reservation {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Queue {
    /// Returns an empty queue and the client's end of it.
    pub(super) fn new() -> (Self, Responses) {
        let (items, mut queued) = mpsc::unbounded_channel::<Item>();
        let queued = stream::poll_fn(move |context| queued.poll_recv(context));
        let room = Arc::new(Semaphore::new(QUEUE_MAX_BYTES as usize));
        (Self { items, room }, queued.map(|(response, _room)| response).boxed())
    }

    /// Waits until a response of this size fits.
    pub(super) async fn reserve(&self, bytes: usize) -> Reservation {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let bytes = bytes.clamp(RESPONSE_MIN_BYTES, QUEUE_MAX_BYTES);
        // This fails only for a closed semaphore, and nothing closes it.
        Reservation { _permit: Arc::clone(&self.room).acquire_many_owned(bytes).await.ok() }
    }

    /// Queues a response. If the client has disconnected, it is dropped.
    pub(super) fn send(&self, room: Reservation, response: Bytes) {
        let _ = self.items.send((Ok(response), room));
    }

    /// Ends the stream with an error.
    pub(super) async fn fail(&self, status: Status) {
        let _ = self.items.send((Err(status), self.reserve(0).await));
    }

    /// Waits until the client has disconnected.
    pub(super) async fn closed(&self) {
        self.items.closed().await;
    }
}
