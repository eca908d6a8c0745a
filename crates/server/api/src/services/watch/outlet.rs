//! Passes the responses of a watch stream to its transport, and reports when it asks for more.

use std::task::{Poll, ready};

use futures_util::{Stream, stream};
use tokio::sync::{mpsc, oneshot};

use crate::error::Result;
use crate::messages::Batch;

/// The sending end of a stream's responses. Once the transport is gone, all methods return at once.
#[derive(Clone)]
pub(super) struct Outlet(mpsc::Sender<Message>);

enum Message {
    Responses(Result<Batch>),
    /// The sender is dropped when the transport asks for more, which wakes [`Outlet::drained`].
    Probe(oneshot::Sender<()>),
}

impl Outlet {
    pub(super) fn open() -> (Self, impl Stream<Item = Result<Batch>>) {
        let (sender, mut receiver) = mpsc::channel(1);
        let mut probe = None;
        let responses = stream::poll_fn(move |context| {
            // The transport has come back for more, which completes a probe from the last poll.
            drop(probe.take());

            match ready!(receiver.poll_recv(context)) {
                None => Poll::Ready(None),
                Some(Message::Responses(batch)) => Poll::Ready(Some(batch)),
                // The transport must first pass on the responses that it has joined so far.
                Some(Message::Probe(sender)) => {
                    probe = Some(sender);
                    context.waker().wake_by_ref();
                    Poll::Pending
                }
            }
        });
        (Self(sender), responses)
    }

    pub(super) async fn send(&self, batch: Result<Batch>) {
        drop(self.0.send(Message::Responses(batch)).await);
    }

    /// Waits until the transport would take the next batch at once.
    pub(super) async fn drained(&self) {
        let (sender, receiver) = oneshot::channel();
        drop(self.0.send(Message::Probe(sender)).await);
        receiver.await.unwrap_or_default();
    }

    /// Waits until the transport has dropped the stream.
    pub(super) async fn closed(&self) {
        self.0.closed().await;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, StreamExt as _};

    use super::*;

    #[test]
    fn the_outlet_counts_as_drained_only_after_two_empty_polls() {
        let (outlet, mut responses) = Outlet::open();
        let mut drained = Box::pin(outlet.drained());
        for _ in 0..2 {
            assert!((&mut drained).now_or_never().is_none());
            assert!(responses.next().now_or_never().is_none());
        }
        assert!(drained.now_or_never().is_some());
    }
}
