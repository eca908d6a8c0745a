//! Reads an open stream, and passes its messages to the member.
//!
//! Never:      blocks its thread; reads more than [`limits::STREAM_READ_BYTES_MAX`] and one buffer
//!             before other tasks get their turn.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use executor::Timer;
use proto::raftpb::{Message, MessageType};

use super::ReadError;
use super::response::Response;
use crate::message_codec::StreamError;
use crate::peer::{PeerCore, StreamKind};
use crate::{inbound, limits, lost_host, message_codec, msgapp_codec};

/// How often the timer for the read timeout is moved, and the size of the buffers is reviewed.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
/// Each body part counts as at least this many bytes, so that a run of tiny chunks also makes the
/// reader yield.
const PART_BYTES_MIN: usize = 64;

/// Reads messages until the stream ends.
pub(super) async fn read(core: Arc<PeerCore>, kind: StreamKind, response: Response) -> ReadError {
    let now = Instant::now();
    let mut reader = Reader {
        decoder: Decoder::new(&core, kind),
        silence: core.shared.executor.timer(),
        core,
        response,
        heard_at: now,
        reviewed_at: now,
        review_bytes: 0,
        append_bytes: 0,
    };
    reader.silence.set(now + reader.core.shared.options.network.read_timeout);
    poll_fn(|cx| reader.poll(cx)).await
}

struct Reader {
    core: Arc<PeerCore>,
    response: Response,
    decoder: Decoder,
    /// Fires at the read timeout, or up to [`REVIEW_INTERVAL`] earlier.
    silence: Timer,
    heard_at: Instant,
    reviewed_at: Instant,
    /// Bytes received since `reviewed_at`.
    review_bytes: usize,
    /// Received bytes that will count towards the next append message in the statistics.
    append_bytes: usize,
}

impl Reader {
    /// Passes on the messages that have arrived. Ready when the stream has ended.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ReadError> {
        let mut received = 0;
        let mut budget_used = 0;
        while let Poll::Ready(data) = self.response.poll_data(cx) {
            let data = match data {
                Ok(Some(data)) => data,
                Ok(None) if self.decoder.is_empty() => return Poll::Ready(ReadError::Closed),
                Ok(None) => return Poll::Ready(ReadError::CutShort),
                Err(error) => return Poll::Ready(ReadError::Broken(error)),
            };

            // A part is empty if only the framing of a chunk has arrived.
            let bytes = data.len();
            if bytes > 0 {
                self.decoder.push(data);
                if let Err(error) = self.pass_on(bytes) {
                    return Poll::Ready(error.into());
                }
            }
            received += bytes;

            // A busy stream may never be pending, so yield to other tasks now and then.
            budget_used += bytes.max(PART_BYTES_MIN);
            if budget_used >= limits::STREAM_READ_BYTES_MAX {
                cx.waker().wake_by_ref();
                break;
            }
        }

        if received > 0 {
            self.heard(received);
        }
        self.poll_silence(cx)
    }

    /// Ready when no data has arrived for the read timeout.
    fn poll_silence(&mut self, cx: &mut Context<'_>) -> Poll<ReadError> {
        let limit = self.core.shared.options.network.read_timeout;
        while self.silence.poll_fired(cx).is_ready() {
            if self.heard_at.elapsed() >= limit {
                return Poll::Ready(ReadError::Silent(limit));
            }

            // The timer has fired early, because not every arrival of data resets the timer.
            self.silence.set(self.heard_at + limit);
        }
        Poll::Pending
    }

    /// Passes on the messages that the last `bytes` have completed.
    fn pass_on(&mut self, bytes: usize) -> Result<(), StreamError> {
        let core = &*self.core;
        core.stats.received_bytes.add(bytes);
        self.append_bytes += bytes;

        let mut appends = 0;
        while let Some(message) = self.decoder.next_message()? {
            if message.message_type == MessageType::App {
                appends += 1;
            }
            if message.message_type == MessageType::Heartbeat {
                lost_host::note_heartbeat(core);
            }
            inbound::from_stream(&*core.shared.api, &core.stats, message);
        }

        // The bytes of an incomplete message are carried over, because that message may be an
        // append.
        core.shared.appends_in.note(appends, self.append_bytes);
        if appends > 0 || self.decoder.is_empty() {
            self.append_bytes = 0;
        }
        Ok(())
    }

    /// Records that `bytes` of data have arrived.
    fn heard(&mut self, bytes: usize) {
        let now = Instant::now();
        self.heard_at = now;
        lost_host::note_data(&self.core, now);
        self.review_bytes += bytes;

        if now >= self.reviewed_at + REVIEW_INTERVAL {
            self.review(now);
        }
    }

    /// Restarts the read timeout, and frees large buffers if there was little traffic.
    fn review(&mut self, now: Instant) {
        self.reviewed_at = now;
        self.silence.set(now + self.core.shared.options.network.read_timeout);

        if self.review_bytes < limits::STREAM_READ_BYTES_MAX {
            self.response.shrink();
            self.decoder.shrink();
        }
        self.review_bytes = 0;
    }
}

enum Decoder {
    Append(msgapp_codec::Decoder),
    Message(message_codec::Decoder),
}

impl Decoder {
    fn new(core: &PeerCore, kind: StreamKind) -> Self {
        let limit = limits::MESSAGE_BYTES_MAX;
        match kind {
            StreamKind::Append => {
                let local = core.shared.options.local_id;
                Self::Append(msgapp_codec::Decoder::new(local, core.id, limit))
            }
            StreamKind::Message => Self::Message(message_codec::Decoder::new(limit)),
        }
    }

    fn push(&mut self, chunk: &[u8]) {
        match self {
            Self::Append(decoder) => decoder.push(chunk),
            Self::Message(decoder) => decoder.push(chunk),
        }
    }

    /// Returns the next message that is not a link heartbeat.
    fn next_message(&mut self) -> Result<Option<Message>, StreamError> {
        loop {
            let message = match self {
                // This decoder skips link heartbeats itself.
                Self::Append(decoder) => return decoder.next_message(),
                Self::Message(decoder) => decoder.next_message()?,
            };
            match message {
                Some(message) if message_codec::is_link_heartbeat(&message) => {}
                other => return Ok(other),
            }
        }
    }

    fn is_empty(&self) -> bool {
        match self {
            Self::Append(decoder) => decoder.is_empty(),
            Self::Message(decoder) => decoder.is_empty(),
        }
    }

    fn shrink(&mut self) {
        match self {
            Self::Append(decoder) => decoder.shrink(),
            Self::Message(decoder) => decoder.shrink(),
        }
    }
}
