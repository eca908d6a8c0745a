//! One outgoing stream: queues its messages, encodes them in batches, and decides who writes them.
//!
//! Invariants: the buffer holds at most one batch; a call encodes at most one batch; while the task
//!             has work, nobody else writes.

use std::collections::VecDeque;
use std::io;
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use proto::raftpb::{Message, MessageType};

use super::body_writer::BodyWriter;
use crate::peer::queue::{Refused, entry_bytes};
use crate::peer::{PeerCore, StreamKind};
use crate::{appends, limits, message_codec, msgapp_codec};

/// Queue capacity that is retained while there is little to send.
const QUEUE_KEPT_MAX: usize = 16;
/// If more than this many bytes of entries are queued, a read index is sent on the `message` stream
/// instead of waiting for them.
const BYTES_BEFORE_READ_INDEX_MAX: usize = 64 * 1024;

/// The result of one call to `Outlet::drive`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The socket has taken all that it was given.
    Flowing,
    /// The socket is full. `has_moved` tells whether it has taken anything in this call.
    Blocked { has_moved: bool },
    /// The stream has ended cleanly.
    Ended,
}

#[derive(Debug)]
enum State {
    /// Everything was written, so the next sender can write directly to the socket.
    Idle,
    /// The task is writing, so senders only queue their messages.
    Behind,
    /// The stream was replaced or closed. The task finishes the current batch.
    Ending,
    /// The end of the body is in the buffer, or was written.
    Closing,
    /// A sender's write has failed, and the task has yet to learn of it.
    Failed(io::Error),
}

pub(super) struct Outlet {
    writer: BodyWriter,
    /// The encoder of a `msgapp` stream; `None` on a `message` stream, whose encoding has no state.
    append_encoder: Option<msgapp_codec::Encoder>,
    accepts_read_index: bool,
    state: State,
    task: Waker,
    queue: Queue,
    /// Whether a batch has needed a large buffer since `keep_open` last found the stream idle.
    was_busy: bool,
    last_batch_at: Instant,
    /// The last entry that was sent on this stream.
    sent: appends::Position,
}

impl Outlet {
    /// Creates a stream. Its task first writes the response head, which `writer` already holds.
    pub(super) fn new(writer: BodyWriter, kind: StreamKind, accepts_read_index: bool) -> Self {
        let append_encoder = match kind {
            StreamKind::Append => Some(msgapp_codec::Encoder::default()),
            StreamKind::Message => None,
        };
        Self {
            writer,
            append_encoder,
            accepts_read_index,
            state: State::Behind,
            task: Waker::noop().clone(),
            queue: Queue::default(),
            was_busy: false,
            last_batch_at: Instant::now(),
            sent: appends::Position::default(),
        }
    }

    /// Queues a message, unless the queue is full or the message is better sent on another stream.
    pub(super) fn push(&mut self, message: Message) -> Result<(), Refused> {
        let is_read_index = message.message_type == MessageType::ReadIndexResp;
        if is_read_index && self.is_append_stream() && !self.takes_read_index() {
            return Err(Refused::NotTaken(Box::new(message)));
        }

        self.queue.push(message)
    }

    fn is_append_stream(&self) -> bool {
        self.append_encoder.is_some()
    }

    /// Whether a read index would leave at once, in one write with an append.
    fn takes_read_index(&self) -> bool {
        self.accepts_read_index
            && matches!(self.state, State::Idle)
            && (1..limits::STREAM_BATCH_MESSAGES_MAX).contains(&self.queued())
            && self.queue.entry_bytes <= BYTES_BEFORE_READ_INDEX_MAX
    }

    pub(super) fn queued(&self) -> usize {
        self.queue.messages.len()
    }

    /// Writes one batch of the queue, unless the task is writing already.
    pub(super) fn flush(&mut self, core: &PeerCore) {
        if matches!(self.state, State::Idle) && !self.queue.is_empty() {
            self.encode_batch(core);
            self.write_now();
        }
    }

    /// Writes a link heartbeat if the stream needs one, and frees memory that is no longer used.
    pub(super) fn keep_open(&mut self, core: &PeerCore, now: Instant) {
        // In every other state, the buffer belongs to the task.
        if !matches!(self.state, State::Idle) {
            return;
        }

        // A stream with recent large batches would soon allocate the memory again, so only a quiet
        // stream frees memory.
        if !self.was_busy {
            self.writer.shrink();
            self.queue.messages.shrink_to(QUEUE_KEPT_MAX);
        }
        self.was_busy = false;

        // A recent batch has already shown the peer that the stream is alive.
        if now < self.last_batch_at + limits::LINK_HEARTBEAT_SILENCE_MIN {
            return;
        }

        let buffer = self.writer.begin_chunk();
        match &self.append_encoder {
            Some(encoder) => encoder.encode_heartbeat(buffer),
            None => message_codec::encode_heartbeat(buffer),
        }
        let bytes = self.writer.finish_chunk();
        core.stats.sent_bytes.add(bytes);
        self.write_now();
    }

    /// Lets the task end the stream cleanly, without the messages that are still queued.
    pub(super) fn end(&mut self) {
        if matches!(self.state, State::Idle | State::Behind) {
            self.state = State::Ending;
            self.task.wake_by_ref();
        }
    }

    /// Does the work of the task, which is woken when there is more.
    ///
    /// # Errors
    /// The connection is broken, or the peer has closed it.
    pub(super) fn drive(&mut self, core: &PeerCore, cx: &mut Context<'_>) -> io::Result<Progress> {
        self.task.clone_from(cx.waker());
        if let State::Failed(error) = &self.state {
            return Err(error.kind().into());
        }
        self.writer.check_open(cx)?;

        // The buffer must be empty before it takes the next batch or the end of the body.
        let written_before = self.writer.written();
        let write = self.writer.poll_write(cx)?;
        if write.is_pending() {
            return Ok(Progress::Blocked { has_moved: self.writer.written() != written_before });
        }

        match self.state {
            State::Idle | State::Failed(_) => return Ok(Progress::Flowing),
            State::Behind if self.queue.is_empty() => {
                self.state = State::Idle;
                return Ok(Progress::Flowing);
            }
            State::Behind => self.encode_batch(core),
            State::Ending => {
                self.state = State::Closing;
                self.writer.end_body();
            }
            State::Closing => {
                return Ok(match self.writer.poll_shutdown(cx)? {
                    Poll::Ready(()) => Progress::Ended,
                    Poll::Pending => Progress::Blocked { has_moved: false },
                });
            }
        }

        // The next call writes the buffer, so that other tasks get their turn between two batches.
        cx.waker().wake_by_ref();
        Ok(Progress::Flowing)
    }

    /// Writes the buffer on the sender's thread, and leaves any remainder to the task.
    fn write_now(&mut self) {
        // The sender never waits. If the socket is full, the task polls the socket again with a
        // real waker.
        let write = self.writer.poll_write(&mut Context::from_waker(Waker::noop()));
        self.state = match write {
            Poll::Ready(Ok(())) if self.queue.is_empty() => return,
            Poll::Ready(Ok(())) | Poll::Pending => State::Behind,
            Poll::Ready(Err(error)) => State::Failed(error),
        };
        self.task.wake_by_ref();
    }

    /// Moves messages from the queue into the empty buffer, up to the size of a batch.
    fn encode_batch(&mut self, core: &PeerCore) {
        let buffer = self.writer.begin_chunk();
        let mut count = 0;
        let mut append_count = 0;
        let mut last_entry = None;
        while count < limits::STREAM_BATCH_MESSAGES_MAX && buffer.len() < limits::STREAM_BATCH_BYTES
        {
            let Some(message) = self.queue.pop() else { break };
            if message.message_type == MessageType::App {
                append_count += 1;
                last_entry = last_entry.max(appends::end(&message));
            }
            match &mut self.append_encoder {
                Some(encoder) => encoder.encode(&message, buffer),
                None => message_codec::encode(&message, buffer),
            }
            count += 1;
        }
        let bytes = self.writer.finish_chunk();
        core.stats.sent_bytes.add(bytes);

        self.last_batch_at = Instant::now();
        if bytes > limits::STREAM_BUFFER_KEPT_BYTES {
            self.was_busy = true;
        }

        core.stats.sent_messages.add(count);
        core.shared.appends_out.note(append_count, bytes);

        // Appends use the message stream only while the append stream is down. As in etcd, those
        // count in the member's total above, but not in the statistics of the follower.
        if self.is_append_stream() {
            core.stats.follower.sent.add(append_count);

            // Measure the follower's latency only with entries that are sent for the first time.
            if let Some(last_entry) = last_entry
                && last_entry > self.sent
            {
                self.sent = last_entry;
                core.stats.follower.sending(last_entry);
            }
        }
    }
}

/// The messages that wait for a batch, limited by their number and by the size of their entries.
#[derive(Default)]
struct Queue {
    messages: VecDeque<Message>,
    /// Size of the entries in `messages`.
    entry_bytes: usize,
}

impl Queue {
    /// Adds a message. Entries are taken until the limit is reached, so one message of any size
    /// fits. Messages without entries, such as heartbeats, count only by their number.
    fn push(&mut self, message: Message) -> Result<(), Refused> {
        let bytes = entry_bytes(&message);
        if self.messages.len() >= limits::STREAM_QUEUE_MAX {
            return Err(Refused::Full);
        }
        if bytes > 0 && self.entry_bytes >= limits::STREAM_QUEUE_BYTES_MAX {
            return Err(Refused::Full);
        }

        self.entry_bytes += bytes;
        self.messages.push_back(message);
        Ok(())
    }

    #[inline]
    fn pop(&mut self) -> Option<Message> {
        let message = self.messages.pop_front()?;
        self.entry_bytes -= entry_bytes(&message);
        Some(message)
    }

    fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }
}
