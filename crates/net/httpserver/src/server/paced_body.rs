//! Gives hyper the next chunk of an HTTP/1 response only when it has written the last. It would
//! otherwise queue 400 kB for each client that does not read.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use tokio::sync::oneshot;

/// hyper may queue 16 chunks up to this size, and write them together.
const SMALL_CHUNK_BYTES: usize = 2 << 10;

/// A response body that yields nothing while hyper still holds a large chunk of it.
pub(super) struct PacedBody<B> {
    body: B,
    /// Completes when hyper drops the last large [`Chunk`], which it does after writing it.
    written: Option<oneshot::Receiver<()>>,
}

impl<B> PacedBody<B> {
    pub(super) fn new(body: B) -> Self {
        Self { body, written: None }
    }
}

impl<B: Body<Data = Bytes> + Unpin> Body for PacedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        if let Some(written) = &mut self.written {
            drop(ready!(Pin::new(written).poll(context)));
            self.written = None;
        }

        Pin::new(&mut self.body).poll_frame(context).map_ok(|frame| {
            frame.map_data(|data| {
                if data.len() <= SMALL_CHUNK_BYTES || self.body.is_end_stream() {
                    return data;
                }

                let (sender, receiver) = oneshot::channel();
                self.written = Some(receiver);
                Bytes::from_owner(Chunk { data, _on_drop: sender })
            })
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Data that tells its [`PacedBody`] when it is dropped.
struct Chunk {
    data: Bytes,
    _on_drop: oneshot::Sender<()>,
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use http_body_util::{BodyExt as _, StreamBody};

    use super::*;

    #[test]
    fn the_next_chunk_waits_only_while_a_large_chunk_is_unwritten() {
        for (bytes, waits) in [(SMALL_CHUNK_BYTES, false), (SMALL_CHUNK_BYTES + 1, true)] {
            let chunk = || Ok::<_, ()>(Frame::data(Bytes::from(vec![0; bytes])));
            let mut body =
                PacedBody::new(StreamBody::new(futures_util::stream::repeat_with(chunk)));
            let first = body.frame().now_or_never().unwrap();
            assert_eq!(body.frame().now_or_never().is_none(), waits);
            drop(first);
            assert!(body.frame().now_or_never().is_some());
        }
    }
}
