//! Streams the database to a client: a copy of the database file in chunks, then the SHA-256 of all
//! chunks.
//!
//! Never:      holds a thread while it waits for a client.
//! Source:     etcd's v3 API; internals/disk-formats.md.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use aws_lc_rs::digest::{self, SHA256};
use bytes::Bytes;
use futures_util::Stream;
use membership::ClusterVersion;
use parking_lot::Mutex;
use peers::SnapshotBody;
use proto::etcdserverpb::{SnapshotRequest, SnapshotResponse};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use types::error::GrpcCode;
use types::limits::{SNAPSHOT_STALL_SECONDS, SNAPSHOT_STREAMS_MAX};
use types::{EtcdError, with_causes};

use crate::call::Call;
use crate::error::Error;

/// Size of a snapshot chunk, as in etcd.
const CHUNK_BYTES: usize = 32 * 1024;
/// Number of snapshot chunks that are read from the database before the client asks for them.
const CHUNKS_AHEAD: usize = 4;
/// After this many chunks, a download lets the others use its thread.
const CHUNKS_PER_TURN: usize = 32;

/// Limits the downloads of a member, and the threads that read for them.
pub(crate) struct SnapshotSlots {
    downloads: Arc<Semaphore>,
    threads: Arc<Semaphore>,
}

impl SnapshotSlots {
    pub(crate) fn new() -> Self {
        Self {
            downloads: Arc::new(Semaphore::new(SNAPSHOT_STREAMS_MAX)),
            threads: Arc::new(Semaphore::new(platform::cores())),
        }
    }

    fn take(&self) -> Result<SnapshotSlot, EtcdError> {
        let permit = Arc::clone(&self.downloads).try_acquire_owned();
        let permit = permit.map_err(|_| EtcdError::RequestTooManyRequests)?;
        Ok(SnapshotSlot { _permit: permit, threads: Arc::clone(&self.threads) })
    }
}

/// The permission for one download, and the threads for which it takes turns with the others.
struct SnapshotSlot {
    _permit: OwnedSemaphorePermit,
    threads: Arc<Semaphore>,
}

/// The error that ended a snapshot stream too early, or `None` once the checksum has been sent.
type Failure = Arc<Mutex<Option<Error>>>;

/// The stream of responses with a snapshot. If the snapshot is incomplete, the stream ends with an
/// error.
pub(crate) struct SnapshotChunks {
    /// The storage version, which etcd sends from 3.6 on.
    version: String,
    chunks: mpsc::Receiver<SnapshotResponse>,
    failure: Failure,
}

impl Stream for SnapshotChunks {
    type Item = Result<SnapshotResponse, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.chunks.poll_recv(context).map(|chunk| match chunk {
            Some(chunk) => Some(Ok(SnapshotResponse { version: self.version.clone(), ..chunk })),
            None => self.failure.lock().take().map(Err),
        })
    }
}

/// Starts to stream the current state of the database.
pub(crate) async fn open(mut call: Call, _: SnapshotRequest) -> Result<SnapshotChunks, Error> {
    let slot = call.api.snapshots.take()?;
    let image = call.handle().database_image().await?;

    // The image may have writes from after the user lost the role `root`.
    call.reauthorize(|may| may.root())?;

    let handle = call.handle();
    let version = if handle.options().client_version.is_some() {
        ClusterVersion::storage(handle.membership().version).to_string()
    } else {
        String::new()
    };
    Ok(SnapshotChunks { version, ..stream(image, slot) })
}

/// Sends a snapshot from a task, until it is complete or the client stops reading.
fn stream(image: Box<dyn SnapshotBody>, slot: SnapshotSlot) -> SnapshotChunks {
    let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);

    // This error is the result if the task ends without setting another one.
    let failure =
        Arc::new(Mutex::new(Some(Error::new(GrpcCode::Internal, "the snapshot is incomplete"))));
    let outcome = Arc::clone(&failure);

    executor::spawn(async move {
        let reader = Reader { image, offset: 0, digest: digest::Context::new(&SHA256) };
        let sent = send(reader, &sender, slot).await;
        if let Err(error) = &sent {
            tracing::warn!(error = with_causes(error), "failed to send a snapshot to a client");
        }

        // The result must be set before `sender` is dropped, which ends the client's stream.
        *outcome.lock() = sent.err().map(Into::into);
    });
    SnapshotChunks { chunks, failure, version: String::new() }
}

/// Why a snapshot was not sent completely.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error("the client disconnected")]
    Gone,
    #[error("the client read nothing for {0:?}")]
    Stalled(Duration),
    #[error("read the database")]
    Read(#[from] io::Error),
}

impl From<SendError> for Error {
    fn from(error: SendError) -> Self {
        Self::new(GrpcCode::Internal, with_causes(&error))
    }
}

/// Sends all chunks and the checksum. A thread is used only while the channel has room.
async fn send(
    mut reader: Reader,
    chunks: &mpsc::Sender<SnapshotResponse>,
    slot: SnapshotSlot,
) -> Result<(), SendError> {
    let timeout = Duration::from_secs(SNAPSHOT_STALL_SECONDS);
    loop {
        // Wait here until the client has made room. `fill` reserves that room again.
        match tokio::time::timeout(timeout, chunks.reserve()).await {
            Ok(Ok(room)) => drop(room),
            Ok(Err(_)) => return Err(SendError::Gone),
            Err(_) => return Err(SendError::Stalled(timeout)),
        }

        let _turn = slot.threads.acquire().await;
        let chunks = chunks.clone();
        let filled = tokio::task::spawn_blocking(move || reader.fill(&chunks)).await;
        let Some(rest) = filled.map_err(io::Error::from)?? else { return Ok(()) };
        reader = rest;
    }
}

/// The unsent part of a snapshot.
struct Reader {
    image: Box<dyn SnapshotBody>,
    offset: u64,
    digest: digest::Context,
}

impl Reader {
    /// Sends chunks while there is room, for one turn. Returns `None` after the checksum.
    fn fill(mut self, chunks: &mpsc::Sender<SnapshotResponse>) -> io::Result<Option<Self>> {
        // etcd sends no response header here.
        let chunk = |blob, remaining_bytes| SnapshotResponse {
            remaining_bytes,
            blob,
            ..SnapshotResponse::default()
        };

        for _ in 0..CHUNKS_PER_TURN {
            let Ok(room) = chunks.try_reserve() else { break };

            if self.offset == self.image.len() {
                room.send(chunk(Bytes::copy_from_slice(self.digest.finish().as_ref()), 0));
                return Ok(None);
            }

            let mut blob = vec![0; CHUNK_BYTES];
            let size = self.image.read_at(self.offset, &mut blob)?;
            if size == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            blob.truncate(size);

            self.digest.update(&blob);
            self.offset += size as u64;
            room.send(chunk(blob.into(), self.image.len() - self.offset));
        }
        Ok(Some(self))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;

    use super::*;

    /// A test snapshot of this many bytes, in which no two chunks are equal.
    struct Image(u64);

    impl SnapshotBody for Image {
        fn len(&self) -> u64 {
            self.0
        }

        fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
            let size = buf.len().min(usize::try_from(self.0 - offset).unwrap_or(usize::MAX));
            buf[..size].fill((offset / CHUNK_BYTES as u64).to_le_bytes()[0]);
            Ok(size)
        }
    }

    /// Advances the paused clock, after the blocking reads have finished.
    async fn advance(seconds: u64) {
        let never = std::future::pending::<()>();
        tokio::time::timeout(Duration::from_secs(seconds), never).await.unwrap_err();
    }

    /// Starts to stream a test snapshot of this many bytes.
    fn fetch(slots: &SnapshotSlots, bytes: u64) -> SnapshotChunks {
        stream(Box::new(Image(bytes)), slots.take().unwrap())
    }

    /// Returns the remaining chunks of a stream, and the error at its end.
    async fn rest(mut chunks: SnapshotChunks) -> (Vec<SnapshotResponse>, Option<Error>) {
        let mut taken = Vec::new();
        while let Some(chunk) = chunks.next().await {
            match chunk {
                Ok(chunk) => taken.push(chunk),
                Err(error) => return (taken, Some(error)),
            }
        }
        (taken, None)
    }

    #[tokio::test]
    async fn a_snapshot_stream_ends_with_the_sha256_of_the_database() {
        let chunk = CHUNK_BYTES as u64;
        let chunks = fetch(&SnapshotSlots::new(), chunk * 5 + 7);
        let (chunks, error) = rest(chunks).await;
        assert!(error.is_none(), "{error:?}");
        let remaining: Vec<u64> = chunks.iter().map(|chunk| chunk.remaining_bytes).collect();
        assert_eq!(remaining, [4 * chunk + 7, 3 * chunk + 7, 2 * chunk + 7, chunk + 7, 7, 0, 0]);
        let (checksum, database) = chunks.split_last().unwrap();
        let mut digest = digest::Context::new(&SHA256);
        database.iter().for_each(|chunk| digest.update(&chunk.blob));
        assert_eq!(*checksum.blob, *digest.finish().as_ref());
    }

    #[tokio::test(start_paused = true)]
    async fn a_snapshot_download_fails_if_the_client_stops_reading() {
        let chunks = fetch(&SnapshotSlots::new(), CHUNK_BYTES as u64 * 9);
        advance(SNAPSHOT_STALL_SECONDS + 1).await;
        let (chunks, error) = rest(chunks).await;
        assert_eq!(chunks.len(), CHUNKS_AHEAD);
        assert!(error.unwrap().message.starts_with("the client read nothing for"));
    }

    #[tokio::test(start_paused = true)]
    async fn paused_downloads_up_to_the_limit_finish_in_any_order() {
        let slots = SnapshotSlots::new();
        let start = |_| fetch(&slots, CHUNK_BYTES as u64 * 5);
        let mut paused: Vec<_> = (0..SNAPSHOT_STREAMS_MAX).map(start).collect();
        assert_eq!(slots.take().err(), Some(EtcdError::RequestTooManyRequests));
        // A client that disconnects frees its slot too.
        paused.pop();
        advance(SNAPSHOT_STALL_SECONDS - 1).await;
        for chunks in paused.into_iter().rev() {
            let (chunks, error) = rest(chunks).await;
            assert_eq!((chunks.len(), error.is_none()), (6, true));
        }
        assert_eq!(slots.downloads.available_permits(), SNAPSHOT_STREAMS_MAX);
    }
}
