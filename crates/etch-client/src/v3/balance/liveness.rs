//! Tells a slow member from a dead one, by whether bytes move.
//!
//! The response to a health check or a ping waits behind all data that was sent before it. So their
//! timeouts count silence, not the time since the request.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

use super::pool::StreamLimit;
use crate::connect::PREFACE;

const FRAME_HEADER_BYTES: usize = 9;
/// The type and flags of an HTTP/2 ping, and of its response.
const PING: [u8; 2] = [6, 0];
const PING_ACK: [u8; 2] = [6, 1];
/// The ID of the setting `MAX_CONCURRENT_STREAMS`, and the size of a setting with its value.
const STREAM_LIMIT_SETTING: [u8; 2] = [0, 3];
const SETTING_BYTES: usize = 6;
/// How much of a server's first frame is searched for that setting.
const GREETING_MAX_BYTES: usize = 512;

/// When bytes last moved on a connection.
#[derive(Clone)]
pub(in crate::v3) struct Activity {
    moved_at: Arc<Mutex<Instant>>,
    connections: Arc<AtomicUsize>,
}

impl Activity {
    pub(super) fn new() -> Self {
        Self { moved_at: Arc::new(Mutex::new(Instant::now())), connections: Arc::default() }
    }

    pub(in crate::v3) fn is_connected(&self) -> bool {
        self.connections.load(Ordering::Relaxed) > 0
    }

    pub(super) fn silence(&self) -> Duration {
        self.moved_at.lock().unwrap_or_else(PoisonError::into_inner).elapsed()
    }

    /// Returns the result of `work`; `None` if the member is silent for `limit` meanwhile.
    pub(in crate::v3) async fn unless_silent<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = std::pin::pin!(work);
        let mut remaining = limit;
        loop {
            if let Ok(result) = tokio::time::timeout(remaining, &mut work).await {
                return Some(result);
            }

            // Bytes may have moved during the wait. `limit` then counts from when the last byte
            // moved.
            remaining = limit.checked_sub(self.silence())?;
        }
    }
}

/// The keepalive settings of [`crate::v3::Config`].
#[derive(Clone, Copy)]
pub(super) struct Pings {
    pub(super) interval: Duration,
    pub(super) timeout: Duration,
}

/// An HTTP/2 connection that records its activity, and fails if a ping is followed by silence. This
/// replaces hyper's ping timeout, which accepts nothing but the ping's response. It also
/// records the server's limit of streams, which hyper does not expose.
pub(super) struct Monitored<S> {
    io: S,
    activity: Activity,
    pings: Pings,
    sent: Frames,
    received: Frames,
    /// The first bytes from the server, until they have shown its limit.
    greeting: Option<(Vec<u8>, Arc<StreamLimit>)>,
    /// Set while a ping awaits its response.
    ping_deadline: Option<Instant>,
    /// Set while the socket is full, when no ping can be sent.
    write_deadline: Option<Instant>,
    timer: Pin<Box<Sleep>>,
}

impl<S> Monitored<S> {
    pub(super) fn new(io: S, activity: Activity, pings: Pings, limit: Arc<StreamLimit>) -> Self {
        activity.connections.fetch_add(1, Ordering::Relaxed);
        Self {
            io,
            activity,
            pings,
            sent: Frames { skip_bytes: PREFACE.len(), ..Frames::default() },
            received: Frames::default(),
            greeting: Some((Vec::new(), limit)),
            ping_deadline: None,
            write_deadline: None,
            timer: Box::pin(sleep_until(Instant::now())),
        }
    }

    /// Records that bytes have moved, which restarts the deadlines that are set.
    fn record_activity(&mut self) {
        let now = Instant::now();
        *self.activity.moved_at.lock().unwrap_or_else(PoisonError::into_inner) = now;

        let Pings { interval, timeout } = self.pings;
        if let Some(deadline) = &mut self.ping_deadline {
            *deadline = now + timeout;
        }
        if let Some(deadline) = &mut self.write_deadline {
            *deadline = now + interval + timeout;
        }
    }

    fn read_greeting(&mut self, bytes: &[u8]) {
        let Some((greeting, limit)) = &mut self.greeting else { return };
        greeting.extend(bytes.iter().take(GREETING_MAX_BYTES - greeting.len()));
        if let Some(streams) = stream_limit_in(greeting) {
            limit.set(streams);
            self.greeting = None;
        }
    }

    /// Fails after a deadline, and otherwise has the task woken at it.
    fn check_deadlines(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let Some(deadline) = self.ping_deadline.or(self.write_deadline) else { return Ok(()) };
        if self.timer.deadline() != deadline {
            self.timer.as_mut().reset(deadline);
        }
        match self.timer.as_mut().poll(context) {
            Poll::Ready(()) => Err(io::Error::new(io::ErrorKind::TimedOut, "keepalive timed out")),
            Poll::Pending => Ok(()),
        }
    }
}

impl<S> Drop for Monitored<S> {
    fn drop(&mut self) {
        self.activity.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Monitored<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.io).poll_read(context, buffer);
        let bytes = &buffer.filled()[before..];
        if bytes.is_empty() {
            self.check_deadlines(context)?;
            return read;
        }

        self.record_activity();
        self.read_greeting(bytes);
        let has_ping_response = self.received.scan(bytes, PING_ACK);
        if has_ping_response {
            self.ping_deadline = None;
        }
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Monitored<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Pings { interval, timeout } = self.pings;
        let written = Pin::new(&mut self.io).poll_write(context, bytes)?;

        if let Poll::Ready(count) = written {
            // A full socket gets room only when the other end acknowledges data. Any other write
            // proves nothing about the member.
            if self.write_deadline.is_some() {
                self.write_deadline = None;
                self.record_activity();
            }

            let has_sent_ping = self.sent.scan(&bytes[..count], PING);
            if has_sent_ping {
                self.ping_deadline = Some(Instant::now() + timeout);
            }
        } else if self.write_deadline.is_none() {
            // No ping can be sent now, so allow as much silence as a ping would have allowed.
            self.write_deadline = Some(Instant::now() + interval + timeout);
        }

        self.check_deadlines(context)?;
        written.map(Ok)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

/// Returns the limit of streams in the settings with which every server begins, or `None` if they are
/// incomplete.
fn stream_limit_in(greeting: &[u8]) -> Option<usize> {
    let payload_bytes = big_endian(greeting.get(..3)?);
    let end = (FRAME_HEADER_BYTES + payload_bytes).min(GREETING_MAX_BYTES);
    let (settings, _) = greeting.get(FRAME_HEADER_BYTES..end)?.as_chunks::<SETTING_BYTES>();

    // In HTTP/2, the last value of a setting counts. Without this setting, there is no limit.
    let limit = settings.iter().rfind(|setting| setting.starts_with(&STREAM_LIMIT_SETTING));
    Some(limit.map_or(usize::MAX, |setting| big_endian(&setting[2..])))
}

fn big_endian(bytes: &[u8]) -> usize {
    bytes.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte))
}

/// The position in one direction's HTTP/2 frames.
#[derive(Default)]
struct Frames {
    /// The distance to the next header.
    skip_bytes: usize,
    header: Vec<u8>,
}

impl Frames {
    /// Consumes the next bytes. Returns whether they complete a header with this type and flags.
    fn scan(&mut self, mut bytes: &[u8], wanted: [u8; 2]) -> bool {
        let mut is_found = false;
        while let Some([byte, rest @ ..]) = bytes.get(self.skip_bytes..) {
            bytes = rest;
            self.skip_bytes = 0;
            self.header.push(*byte);

            // A header begins with three bytes for the payload's length, then the type and flags.
            if self.header.len() == FRAME_HEADER_BYTES {
                is_found |= self.header[3..5] == wanted;
                self.skip_bytes = big_endian(&self.header[..3]);
                self.header.clear();
            }
        }

        // The remaining bytes all lie before the next header.
        self.skip_bytes -= bytes.len();
        is_found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stream_limit_is_known_once_the_first_frame_is_complete() {
        let settings = [0, 0, 12, 4, 0, 0, 0, 0, 0, 0, 3, 0, 0, 1, 2, 0, 4, 0, 0, 0, 3];
        assert_eq!(stream_limit_in(&settings), Some(258));
        assert!((0..settings.len()).all(|end| stream_limit_in(&settings[..end]).is_none()));
        assert_eq!(stream_limit_in(&[0, 0, 0, 4, 0, 0, 0, 0, 0]), Some(usize::MAX));
    }

    #[test]
    fn ping_frames_are_detected_across_chunk_boundaries_but_not_inside_data_frames() {
        let ping = [&[0, 0, 8, 6, 0, 0, 0, 0, 0][..], &[0; 8]].concat();
        let data = [&[0, 1, 16, 0, 0, 0, 0, 0, 1][..], &ping.repeat(16)].concat();
        let bytes = [&data[..], &ping, &data].concat();
        for size in 1..=bytes.len() {
            let mut frames = Frames::default();
            assert_eq!(bytes.chunks(size).filter(|it| frames.scan(it, PING)).count(), 1);
        }
    }
}
