//! Sends a snapshot: the message followed by the database, as one chunked `POST /raft/snapshot`.
//!
//! Owns:       the request; the database is read in chunks on blocking threads.
//! Uses:       `dial`.
//! Never:      ends the body cleanly before the whole database was sent. There is neither a length
//!             nor a checksum, so only a clean end shows that it is complete.
//! Invariants: the result of each snapshot is reported exactly once, even if the peer is removed
//!             meanwhile.
//! Source:     internals/peer-protocol.md.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::{HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body::{Body, Frame};
use http_body_util::BodyExt;
use proto::raftpb::Message;
use tokio::sync::mpsc;

use crate::api::SnapshotBody;
use crate::client::with_causes;
use crate::dial::{DialError, OutBody, PeerUrl, read_up_to};
use crate::peer::PeerCore;
use crate::{headers, limits, message_codec};

/// Reports the result of sending a snapshot when dropped, so that an aborted task reports a result
/// too.
struct Report {
    core: Arc<PeerCore>,
    ok: bool,
}

impl Drop for Report {
    fn drop(&mut self) {
        let stats = &self.core.stats;
        let counter = if self.ok { &stats.snapshots_sent } else { &stats.snapshot_send_failures };
        counter.add(1);
        if !self.ok {
            self.core.shared.api.unreachable(self.core.id);
        }
        self.core.shared.api.snapshot_sent(self.core.id, self.ok);
    }
}

#[derive(Debug, thiserror::Error)]
enum SnapshotError {
    #[error("too many snapshots are being sent")]
    TooMany,
    #[error("peer has no usable URL")]
    NoUrl,
    #[error("peer says that this member has been removed")]
    Removed,
    #[error("peer returned {status}: {text}")]
    Refused { status: StatusCode, text: String },
    #[error("send snapshot")]
    Exchange(#[from] DialError),
}

/// Creates the future that sends a snapshot. The result is reported even if the future is never
/// polled.
pub(crate) fn send(
    core: Arc<PeerCore>,
    message: Message,
    body: Box<dyn SnapshotBody>,
) -> impl Future<Output = ()> + Send + 'static {
    let report = Report { core, ok: false };
    async move {
        // Moves the whole `Report` into the future, not only the fields used below. Otherwise
        // dropping the future would not report the result.
        let mut report = report;
        let core = &report.core;

        match transfer(core, &message, body).await {
            Ok(()) => {
                core.activity.activate(core.id);
                report.ok = true;
            }
            Err(error) => {
                let error_text = with_causes(&error);
                tracing::warn!(peer = %core.id, error = error_text, "snapshot was not delivered");
                if matches!(error, SnapshotError::Removed) {
                    core.shared.api.removed_from_cluster();
                }
            }
        }
    }
}

/// Sends the snapshot if the limit on concurrent transfers allows it, and records the outcome.
async fn transfer(
    core: &PeerCore,
    message: &Message,
    body: Box<dyn SnapshotBody>,
) -> Result<(), SnapshotError> {
    let permit = core.shared.snapshots_out.try_acquire();
    let _permit = permit.map_err(|_none| SnapshotError::TooMany)?;
    let url = core.picker.pick().ok_or(SnapshotError::NoUrl)?;

    let transfer = core.stats.snapshots_out.begin();
    let sent = post(core, &url, message, body).await;
    match &sent {
        Ok(()) => transfer.done(),
        Err(error) => {
            let error = with_causes(error);
            core.failed(&url, &error);
            transfer.failed(message, error);
        }
    }
    sent
}

async fn post(
    core: &PeerCore,
    url: &PeerUrl,
    message: &Message,
    body: Box<dyn SnapshotBody>,
) -> Result<(), SnapshotError> {
    let mut connection = core.dial(url, limits::SNAPSHOT_STALL_TIMEOUT).await?;

    // The queue is short, so the database is read only as fast as the connection takes it.
    let (chunks, queue) = mpsc::channel(limits::SNAPSHOT_CHUNKS_QUEUED);
    let reader = feed(message_codec::encode_parts(message), body, chunks);
    let request = request(core, ChunksBody { queue, ended: false });

    let exchange = async {
        // The peer may refuse the snapshot before it has the whole body.
        let reply = connection.send(request);
        tokio::pin!(reply);
        tokio::select! {
            response = &mut reply => return response,
            sent = reader => core.stats.sent_bytes.add(sent),
        }

        // A database can have any size, so the time limit for the response starts only now that
        // the last chunk is queued.
        let timeout = limits::SNAPSHOT_RESPONSE_TIMEOUT;
        tokio::time::timeout(timeout, reply)
            .await
            .map_err(|_elapsed| DialError::Timeout(timeout))?
    };
    let response = exchange.await?;

    let status = response.status();
    let text = read_up_to(response.into_body(), limits::ERROR_BODY_BYTES_MAX).await;
    if status == StatusCode::NO_CONTENT {
        return Ok(());
    }

    let text = String::from_utf8_lossy(&text.unwrap_or_default()).trim_end().to_owned();
    if headers::tells_of_removal(status, &text) {
        return Err(SnapshotError::Removed);
    }
    Err(SnapshotError::Refused { status, text })
}

fn request(core: &PeerCore, body: ChunksBody) -> Request<OutBody> {
    let mut request = Request::new(body.boxed_unsync());
    *request.method_mut() = Method::POST;
    *request.uri_mut() = Uri::from_static("/raft/snapshot");
    *request.headers_mut() = headers::request_headers(&core.shared.options);
    let octets = HeaderValue::from_static("application/octet-stream");
    request.headers_mut().insert(header::CONTENT_TYPE, octets);
    request
}

/// What the reader of the database passes to the request body.
enum Chunk {
    Data(Bytes),
    /// The whole database has been read.
    End,
    Failed(io::Error),
}

/// Passes the encoded message and then the database to the queue `chunks`; returns the number of
/// bytes.
async fn feed(head: Vec<Bytes>, body: Box<dyn SnapshotBody>, chunks: mpsc::Sender<Chunk>) -> usize {
    let mut sent = 0;
    let mut source = Source { head: head.into(), body, offset: 0 };
    loop {
        // The source moves to a blocking thread for each read, and comes back with the chunk.
        let read = tokio::task::spawn_blocking(move || {
            let chunk = source.read();
            (source, chunk)
        });
        let chunk;
        (source, chunk) = match read.await {
            Ok(read) => read,
            Err(panicked) => {
                let _closed = chunks.send(Chunk::Failed(io::Error::other(panicked))).await;
                return sent;
            }
        };

        let is_last = !matches!(chunk, Chunk::Data(_));
        if let Chunk::Data(data) = &chunk {
            sent += data.len();
        }

        // A closed queue means that the request has ended; the result of the request contains the
        // reason.
        let is_closed = chunks.send(chunk).await.is_err();
        if is_closed || is_last {
            return sent;
        }
    }
}

/// The bytes of the request body: the encoded message, and then the database.
struct Source {
    /// The parts of the message that are still to be sent.
    head: VecDeque<Bytes>,
    body: Box<dyn SnapshotBody>,
    offset: u64,
}

impl Source {
    /// Returns the next chunk. The call may wait for the disk.
    fn read(&mut self) -> Chunk {
        // Drop the parts of the message that are used up.
        while self.head.pop_front_if(|part| part.is_empty()).is_some() {}
        if let Some(part) = self.head.front_mut() {
            // The part may be a mapped file. The copy makes this thread wait for the disk, and not
            // the thread that sends it.
            let chunk = part.split_to(part.len().min(limits::SNAPSHOT_CHUNK_BYTES));
            return Chunk::Data(Bytes::copy_from_slice(&chunk));
        }

        let left = self.body.len().saturating_sub(self.offset);
        if left == 0 {
            return Chunk::End;
        }

        let size = usize::try_from(left).unwrap_or(usize::MAX).min(limits::SNAPSHOT_CHUNK_BYTES);
        let mut data = vec![0; size];
        match self.body.read_at(self.offset, &mut data) {
            Ok(0) => Chunk::Failed(io::ErrorKind::UnexpectedEof.into()),
            Ok(read) => {
                data.truncate(read);
                self.offset += data.len() as u64;
                Chunk::Data(data.into())
            }
            Err(error) => Chunk::Failed(error),
        }
    }
}

/// The request body, which yields the chunks that [`feed`] has queued.
struct ChunksBody {
    queue: mpsc::Receiver<Chunk>,
    ended: bool,
}

impl Body for ChunksBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        if self.ended {
            return Poll::Ready(None);
        }

        self.queue.poll_recv(cx).map(|chunk| match chunk {
            Some(Chunk::Data(data)) => Some(Ok(Frame::data(data))),
            Some(Chunk::End) => {
                self.ended = true;
                None
            }
            Some(Chunk::Failed(error)) => Some(Err(error)),
            // `feed` was dropped before the last chunk. After a clean end of the body, the peer
            // would mistake a partial database for a complete one.
            None => Some(Err(io::ErrorKind::UnexpectedEof.into())),
        })
    }
}
