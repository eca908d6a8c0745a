//! `POST /raft/snapshot`: receives a message and the database after it.
//!
//! Owns:       the file being written, through the member's sink.
//! Uses:       `message_codec` for the message.
//! Never:      writes files on a runtime thread; holds more than one chunk of the database in
//!             memory.
//! Invariants: the message is passed to raft only after the database is durable under its final
//!             name; if the body does not end cleanly, there is no such file.
//! Source:     internals/peer-protocol.md.

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use disk::Spool;
use http::{Method, Request, StatusCode};
use hyper::body::Incoming;
use proto::raftpb::{DecodeError, Message, MessageType};
use types::NodeId;

use super::body::next_data;
use super::raft::{error_processing, incompatible, refused, remember_sender};
use super::reply::{self, Reply, closing};
use super::requests::with_cluster_id;
use crate::api::{SnapshotSink, SnapshotWriter};
use crate::limits;
use crate::message_codec::{StreamError, take_u64};
use crate::transport::Transport;

/// Receives a snapshot and responds to the request.
pub(crate) async fn receive(transport: Transport, request: Request<Incoming>) -> Reply {
    if request.method() != Method::POST {
        return reply::wrong_method(Some("POST"));
    }

    let reply = match incompatible(&transport, request.headers()) {
        Some(refusal) => refusal,
        None => {
            remember_sender(&transport, request.headers());

            // The snapshot is stored in a separate task, which finishes and cleans up even if the
            // connection breaks.
            let store = store(transport.clone(), request.into_body());
            let stored = transport.shared().runtime.spawn(store).await;
            stored.unwrap_or_else(|_panicked| closing(error_processing("internal error")))
        }
    };
    with_cluster_id(&transport, reply)
}

/// Why the message at the beginning of the body was not read.
#[derive(Debug, thiserror::Error)]
enum ReadError {
    /// The body is empty; the error message is that of Go.
    #[error("EOF")]
    Empty,
    #[error("unexpected EOF")]
    CutShort,
    #[error("rafthttp: error limit exceeded")]
    TooLong,
    #[error("{0}")]
    Malformed(#[from] StreamError),
    #[error("{0}")]
    NotStored(#[from] io::Error),
}

/// Reads the message, saves the database after it, and then passes the message to the member.
async fn store(transport: Transport, mut body: Incoming) -> Reply {
    let shared = transport.shared();
    let sink = shared.api.receive_snapshot();

    let (message, rest) = match read_message(&mut body, sink.spool()).await {
        Ok(read) => read,
        Err(ReadError::NotStored(error)) => {
            tracing::warn!(%error, "v2 tree of a snapshot was not saved");
            return closing(error_processing(&format!("failed to save KV snapshot ({error})")));
        }
        Err(error) => {
            let text = format!("failed to decode raft message ({error})");
            return closing(reply::error(StatusCode::BAD_REQUEST, &text));
        }
    };
    if message.message_type != MessageType::Snap {
        return closing(reply::error(StatusCode::BAD_REQUEST, "wrong raft message type"));
    }

    let from = NodeId(message.from);
    let stats = shared.stats.find(from);
    let transfer = stats.snapshots_in.begin();
    let permit = shared.snapshots_in.try_acquire();
    let saved = match permit {
        Ok(_permit) => save(sink, &message, rest, &mut body).await,
        Err(_none) => Err(io::Error::other("too many snapshots are being received")),
    };
    match saved {
        Ok(length) => {
            stats.received_bytes.add(length);
            tracing::info!(from = %from, bytes = length, "received and saved a database snapshot");
        }
        Err(error) => {
            stats.snapshot_receive_failures.add(1);
            tracing::warn!(from = %from, %error, "database snapshot was not saved");
            let text = format!("failed to save KV snapshot ({error})");

            // If the body was cut off, only the sender can know why.
            if error.kind() != io::ErrorKind::UnexpectedEof {
                transfer.failed(&message, error.to_string());
            }
            return closing(error_processing(&text));
        }
    }

    // The member may install the snapshot at once, so it gets the message only now that the
    // database is durable.
    match shared.api.raft_message(message) {
        Ok(()) => {
            stats.snapshots_received.add(1);
            transfer.done();
            reply::empty(StatusCode::NO_CONTENT)
        }
        Err(error) => {
            stats.snapshot_receive_failures.add(1);
            let text = format!("failed to process raft message ({error})");
            refused(&error).unwrap_or_else(|| closing(error_processing(&text)))
        }
    }
}

/// Reads the message at the beginning of the body. Also returns the bytes after it in the same
/// chunk, which belong to the database.
async fn read_message(
    body: &mut Incoming,
    mut spool: Spool,
) -> Result<(Message, BytesMut), ReadError> {
    let mut pending = BytesMut::new();

    // The length prefix may be spread over several chunks.
    let announced = loop {
        if let Some(length) = take_u64(&mut pending) {
            break length;
        }
        match next_data(body).await {
            Ok(Some(data)) => pending.extend_from_slice(&data),
            Ok(None) if pending.is_empty() => return Err(ReadError::Empty),
            Ok(None) | Err(_) => return Err(ReadError::CutShort),
        }
    };
    let mut left = usize::try_from(announced).unwrap_or(usize::MAX);
    if left > limits::SNAPSHOT_MESSAGE_BYTES_MAX {
        return Err(ReadError::TooLong);
    }

    // The message contains the whole v2 tree, so the spool may move it to a file. That is why each
    // chunk is written on a blocking thread.
    while left > 0 {
        let chunk_bytes = left.min(limits::SNAPSHOT_CHUNK_BYTES);
        while pending.len() < chunk_bytes {
            let Ok(Some(data)) = next_data(body).await else { return Err(ReadError::CutShort) };
            pending.extend_from_slice(&data);
        }

        let chunk = pending.split_to(chunk_bytes);
        left -= chunk_bytes;
        spool = blocking(move || {
            spool.write(&chunk);
            Ok(spool)
        })
        .await?;
    }

    let encoded = blocking(move || spool.finish()).await?;
    match Message::decode(encoded) {
        Ok(message) => Ok((message, pending)),
        Err(DecodeError::Truncated { .. }) => Err(ReadError::CutShort),
        Err(error) => Err(StreamError::from(error).into()),
    }
}

/// Writes the database to the sink: first `pending`, then the rest of the body. Returns its length.
async fn save(
    sink: Arc<dyn SnapshotSink>,
    message: &Message,
    mut pending: BytesMut,
    body: &mut Incoming,
) -> io::Result<usize> {
    let message = Message { entries: Vec::new(), ..message.clone() };
    let mut writer = blocking(move || sink.begin(&message)).await?;

    let mut length = 0;
    loop {
        let ended = match next_data(body).await {
            Ok(Some(data)) => {
                pending.extend_from_slice(&data);
                false
            }
            Ok(None) => true,
            Err(_broken) => {
                // Deleting the file blocks, so the writer is not simply dropped here.
                let _aborted = blocking(move || {
                    writer.abort();
                    Ok(())
                })
                .await;
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        };

        // Each write needs a blocking thread, so small parts of the body are collected first.
        if ended || pending.len() >= limits::SNAPSHOT_CHUNK_BYTES {
            length += pending.len();
            writer = write(writer, pending.split().freeze()).await?;
        }

        if ended {
            blocking(move || writer.finish()).await?;
            return Ok(length);
        }
    }
}

/// Writes a chunk on a blocking thread, and returns the writer. A failed write aborts the transfer.
async fn write(
    mut writer: Box<dyn SnapshotWriter>,
    chunk: Bytes,
) -> io::Result<Box<dyn SnapshotWriter>> {
    blocking(move || match writer.write(&chunk) {
        Ok(()) => Ok(writer),
        Err(error) => {
            writer.abort();
            Err(error)
        }
    })
    .await
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work)
        .await
        .unwrap_or_else(|panicked| Err(io::Error::other(panicked)))
}
