//! Request bodies. They are kept completely in memory, because a request may have to be sent again.
//!
//! Owns:       the limit for the memory of all large bodies.
//! Invariants: a body above a small size is read only when there is memory for it.

use bytes::{Bytes, BytesMut};
use http_body::Body;
use http_body_util::BodyExt as _;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::limits::{BODY_BYTES_MAX, BODY_ROOM_KIB, BODY_SMALL_BYTES, BODY_TIMEOUT};

pub(crate) struct Bodies {
    room_kib: Semaphore,
}

/// A request body, with its share of the memory limit.
pub(crate) struct LimitedBody<'a> {
    pub(crate) bytes: Bytes,
    _room: Option<SemaphorePermit<'a>>,
}

/// Why a body was refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("request body is larger than {BODY_BYTES_MAX} bytes")]
    TooLarge,
    #[error("failed to read request body: {0}")]
    Unreadable(String),
}

impl Default for Bodies {
    fn default() -> Self {
        Self { room_kib: Semaphore::new(BODY_ROOM_KIB) }
    }
}

impl Bodies {
    /// Reads a whole request body into memory.
    pub(crate) async fn read<B>(&self, body: B) -> Result<LimitedBody<'_>, BodyError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        let read = tokio::time::timeout(BODY_TIMEOUT, self.read_all(body)).await;
        read.map_err(|_elapsed| BodyError::Unreadable(format!("timed out after {BODY_TIMEOUT:?}")))?
    }

    async fn read_all<B>(&self, mut body: B) -> Result<LimitedBody<'_>, BodyError>
    where
        B: Body<Data = Bytes> + Unpin,
        B::Error: std::fmt::Display,
    {
        let announced = body.size_hint().exact().map(|size| usize::try_from(size).ok());
        let size_max = match announced {
            Some(size) => size.filter(|size| *size <= BODY_BYTES_MAX).ok_or(BodyError::TooLarge)?,
            None => BODY_BYTES_MAX,
        };
        let mut bytes = BytesMut::new();
        let mut room = None;
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| BodyError::Unreadable(error.to_string()))?;
            let Ok(data) = frame.into_data() else { continue };
            let size = bytes.len() + data.len();
            if size > BODY_BYTES_MAX {
                return Err(BodyError::TooLarge);
            }
            if size > BODY_SMALL_BYTES && room.is_none() {
                room = Some(self.room_for(size_max).await?);
            }
            bytes.extend_from_slice(&data);
        }
        Ok(LimitedBody { bytes: bytes.freeze(), _room: room })
    }

    async fn room_for(&self, size: usize) -> Result<SemaphorePermit<'_>, BodyError> {
        let kib = u32::try_from(size.div_ceil(1024)).unwrap_or(u32::MAX);
        let room = self.room_kib.acquire_many(kib).await;
        room.map_err(|closed| BodyError::Unreadable(closed.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;
    use std::pin::Pin;
    use std::task::{Context, Poll};

    use http_body::Frame;
    use http_body_util::Full;

    use super::*;

    /// A body of the given size in MiB. It is sent in chunks of one MiB and has no known length.
    struct Chunks(usize);

    impl Body for Chunks {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            let Some(left) = self.0.checked_sub(1) else { return Poll::Ready(None) };
            self.0 = left;
            Poll::Ready(Some(Ok(Frame::data(Bytes::from(vec![b'x'; 1 << 20])))))
        }
    }

    #[tokio::test]
    async fn oversized_bodies_are_refused_with_or_without_content_length() {
        let bodies = Bodies::default();
        let whole = |size: usize| Full::new(Bytes::from(vec![b'x'; size]));
        assert_eq!(bodies.read(whole(BODY_BYTES_MAX)).await.unwrap().bytes.len(), BODY_BYTES_MAX);
        assert!(matches!(bodies.read(whole(BODY_BYTES_MAX + 1)).await, Err(BodyError::TooLarge)));
        assert_eq!(bodies.read(Chunks(3)).await.unwrap().bytes.len(), 3 << 20);
        assert!(matches!(bodies.read(Chunks(17)).await, Err(BodyError::TooLarge)));
        assert_eq!(bodies.room_kib.available_permits(), BODY_ROOM_KIB);
    }
}
