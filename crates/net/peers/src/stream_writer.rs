//! The sending end of a stream: the endless body of the response to a peer's GET request.
//!
//! Owns:       the queue of the current stream; the encoder of each connection.
//! Uses:       the codecs.
//! Never:      writes to the socket; hyper requests data, and stops when the socket is full.
//! Invariants: there is at most one current stream of each type; a replaced stream sends no further
//!             messages.
//! Source:     peer-protocol.md 4, 4.3.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body, Frame};
use proto::raftpb::Message;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

use crate::activity::lock;
use crate::appends;
use crate::peer::queue::{self, Refused};
use crate::peer::{PeerCore, StreamKind};
use crate::{limits, message_codec, msgapp_codec};

/// Holds the current stream of one type.
#[derive(Debug, Default)]
pub(crate) struct StreamSlot(Mutex<Attached>);

#[derive(Debug, Default)]
struct Attached {
    /// Number of the current stream, so that a connection can tell whether its stream was replaced.
    generation: u64,
    queue: Option<queue::Sender>,
}

impl StreamSlot {
    pub(crate) fn try_send(&self, message: Message) -> Result<(), Refused> {
        let attached = lock(&self.0);
        let Some(queue) = &attached.queue else { return Err(Refused::Detached(Box::new(message))) };
        queue.try_send(message)
    }

    pub(crate) fn is_attached(&self) -> bool {
        lock(&self.0).queue.is_some()
    }

    /// Closes the current stream, if there is one.
    pub(crate) fn close(&self) {
        let mut attached = lock(&self.0);
        attached.generation += 1;
        attached.queue = None;
    }

    fn attach(&self) -> (u64, queue::Receiver) {
        let (sender, receiver) =
            queue::bounded(limits::STREAM_QUEUE_MAX, limits::STREAM_QUEUE_BYTES_MAX);
        let mut attached = lock(&self.0);
        attached.generation += 1;
        attached.queue = Some(sender);
        (attached.generation, receiver)
    }

    fn is_current(&self, generation: u64) -> bool {
        lock(&self.0).generation == generation
    }

    /// Removes the stream with the number `generation`, unless a newer one has replaced it. Returns
    /// whether it was still the current stream.
    fn detach(&self, generation: u64) -> bool {
        let mut attached = lock(&self.0);
        let current = attached.generation == generation;
        if current {
            attached.queue = None;
        }
        current
    }
}

#[derive(Debug)]
enum Encoder {
    Append(msgapp_codec::Encoder),
    Message,
}

impl Encoder {
    fn encode(&mut self, message: &Message, out: &mut Vec<u8>) {
        match self {
            Self::Append(encoder) => encoder.encode(message, out),
            Self::Message => message_codec::encode(message, out),
        }
    }

    fn encode_heartbeat(&self, out: &mut Vec<u8>) {
        match self {
            Self::Append(encoder) => encoder.encode_heartbeat(out),
            Self::Message => message_codec::encode_heartbeat(out),
        }
    }
}

/// The response body of one stream.
pub(crate) struct StreamBody {
    core: Arc<PeerCore>,
    kind: StreamKind,
    generation: u64,
    queue: queue::Receiver,
    encoder: Encoder,
    heartbeat: Interval,
    /// The last entry that was sent on this stream.
    sent: appends::Position,
}

impl StreamBody {
    /// Creates a stream and makes it the current one of its type. An older stream is replaced.
    pub(crate) fn attach(core: &Arc<PeerCore>, kind: StreamKind) -> Self {
        let (generation, queue) = core.slot(kind).attach();
        let encoder = match kind {
            StreamKind::Append => Encoder::Append(msgapp_codec::Encoder::default()),
            StreamKind::Message => Encoder::Message,
        };
        let first = Instant::now() + limits::LINK_HEARTBEAT_INTERVAL;
        let mut heartbeat = interval_at(first, limits::LINK_HEARTBEAT_INTERVAL);
        heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
        tracing::info!(peer = %core.id, stream = kind.path(), "opened stream to peer");
        let sent = appends::Position::default();
        Self { core: Arc::clone(core), kind, generation, queue, encoder, heartbeat, sent }
    }

    /// Returns the queued messages, up to the size of a batch; `None` at the end of the stream.
    fn poll_batch(&mut self, cx: &mut Context<'_>) -> Poll<Option<Vec<u8>>> {
        let mut out = Vec::new();
        let mut count = 0;
        let mut end = None;
        while count < limits::STREAM_BATCH_MESSAGES_MAX && out.len() < limits::STREAM_BATCH_BYTES {
            match self.queue.poll_recv(cx) {
                Poll::Ready(Some(message)) => {
                    end = end.max(appends::end(&message));
                    self.encoder.encode(&message, &mut out);
                    count += 1;
                }
                Poll::Ready(None) if count == 0 => return Poll::Ready(None),
                Poll::Pending if count == 0 => return Poll::Pending,
                Poll::Ready(None) | Poll::Pending => break,
            }
        }
        self.core.stats.sent_messages.add(count);
        if self.kind == StreamKind::Append {
            self.note_appends(count, out.len(), end);
        }
        Poll::Ready(Some(out))
    }

    /// Counts append messages. If they contain entries that were not sent before, starts to measure
    /// their latency.
    fn note_appends(&mut self, count: usize, bytes: usize, end: Option<appends::Position>) {
        self.core.shared.appends_out.note(count, bytes);
        let follower = &self.core.stats.follower;
        follower.sent.add(count);
        if let Some(end) = end.filter(|end| *end > self.sent) {
            self.sent = end;
            follower.sending(end);
        }
    }

    fn frame(&self, out: Vec<u8>) -> Option<Result<Frame<Bytes>, io::Error>> {
        self.core.stats.sent_bytes.add(out.len());
        Some(Ok(Frame::data(out.into())))
    }
}

impl Body for StreamBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        let this = self.get_mut();
        if !this.core.slot(this.kind).is_current(this.generation) {
            return Poll::Ready(None);
        }
        match this.poll_batch(cx) {
            Poll::Ready(Some(out)) => return Poll::Ready(this.frame(out)),
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Pending => {}
        }
        if this.heartbeat.poll_tick(cx).is_pending() {
            return Poll::Pending;
        }
        let mut out = Vec::new();
        this.encoder.encode_heartbeat(&mut out);
        Poll::Ready(this.frame(out))
    }
}

impl Drop for StreamBody {
    fn drop(&mut self) {
        let broken = self.core.slot(self.kind).detach(self.generation);
        let undelivered = self.queue.discard();
        self.core.stats.send_failures.add(undelivered);
        if self.kind == StreamKind::Append {
            self.core.stats.follower.failed.add(undelivered);
            self.core.stats.follower.interrupted();
        }
        // If the connection broke, messages in the socket's buffer may be lost too. Then raft must
        // probe the peer again even if the queue was empty.
        if broken || undelivered > 0 {
            self.core.shared.api.unreachable(self.core.id);
        }
        tracing::info!(
            peer = %self.core.id, stream = self.kind.path(), broken, undelivered, "detached stream"
        );
    }
}
