//! Detects clients that ping too often, by grpc-go's rules. It parses the frame headers of a
//! connection in both directions.
//!
//! Owns:       the position in the stream of HTTP/2 frames; the set of open HTTP/2 streams.
//! Never:      changes a byte of the connection.
//! Invariants: a client that keeps to the allowed ping interval is never disconnected.
//! Source:     grpc-go 1.82 `internal/transport/http2_server.go` (handlePing).

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::frames::{DATA, Frames, GOAWAY, HEADERS, Head, PING, RST_STREAM, SETTINGS};

/// Number of pings that a client may send too early before it is disconnected.
const STRIKES_MAX: u32 = 2;
/// Shortest allowed time between pings from a client that has no open stream.
const IDLE_MIN_TIME: Duration = Duration::from_secs(2 * 3600);

/// A flag of DATA and HEADERS frames.
const END_STREAM: u8 = 1;
/// A flag of SETTINGS and PING frames.
const ACK: u8 = 1;
/// The error code and the explanation in the GOAWAY frame, as grpc-go sends them.
const ENHANCE_YOUR_CALM: u32 = 11;
const DEBUG_DATA: &[u8] = b"too_many_pings";

/// Checks the pings of one connection.
#[derive(Debug)]
pub struct Pings {
    inbound: Frames,
    outbound: Frames,
    streams: OpenStreams,
    limit: PingLimit,
    /// When the client first acknowledged the settings of the server. `h2` does not report this
    /// time, from which the round trip is calculated.
    pub(crate) acknowledged_at: Option<Instant>,
}

impl Pings {
    /// Starts to check a connection after its HTTP/2 preface. `min_time` is
    /// `--grpc-keepalive-min-time`; `None` allows any rate.
    #[must_use]
    pub fn new(min_time: Option<Duration>) -> Self {
        Self {
            inbound: Frames::default(),
            outbound: Frames::default(),
            streams: OpenStreams::default(),
            limit: PingLimit { min_time, ..PingLimit::default() },
            acknowledged_at: None,
        }
    }

    /// Looks for pings and stream changes in bytes received from the client.
    pub fn received(&mut self, bytes: &[u8], now: impl Fn() -> Instant) {
        self.inbound.push(bytes, |head| match head.kind {
            HEADERS => self.streams.open(head.stream),
            RST_STREAM => self.streams.close(head.stream),
            SETTINGS if head.flags & ACK != 0 => {
                self.acknowledged_at.get_or_insert_with(&now);
            }
            PING if head.flags & ACK == 0 => self.limit.count_ping(now(), &self.streams),
            _ => {}
        });
    }

    /// Looks for stream changes in bytes sent to the client, and shows each frame to `seen`.
    pub(crate) fn sent(&mut self, bytes: &[u8], seen: impl Fn(&Head<'_>)) {
        self.outbound.push(bytes, |head| {
            seen(&head);

            match head.kind {
                DATA | HEADERS => {
                    self.limit.is_next_ping_free = true;
                    if head.flags & END_STREAM != 0 {
                        self.streams.close(head.stream);
                    }
                }
                RST_STREAM => self.streams.close(head.stream),
                _ => {}
            }
        });
    }

    /// Whether the client has sent so many early pings that the connection must be closed.
    pub(crate) fn are_too_many(&self) -> bool {
        self.limit.is_exceeded
    }

    /// Returns the GOAWAY frame that tells the client why it is disconnected, or `None` if the
    /// server is in the middle of sending another frame.
    pub(crate) fn goaway(&self) -> Option<Vec<u8>> {
        if !self.outbound.is_between() {
            return None;
        }

        // The header: three bytes of length, the type, no flags, and stream 0.
        let length = 2 * size_of::<u32>() + DEBUG_DATA.len();
        let length = u32::try_from(length).unwrap_or(0).to_be_bytes();
        let mut frame = length[1..].to_vec();
        frame.extend_from_slice(&[GOAWAY, 0, 0, 0, 0, 0]);

        frame.extend_from_slice(&self.streams.newest.to_be_bytes());
        frame.extend_from_slice(&ENHANCE_YOUR_CALM.to_be_bytes());
        frame.extend_from_slice(DEBUG_DATA);
        Some(frame)
    }
}

/// The streams that the client has opened, and that are neither reset nor ended by the server.
#[derive(Debug, Default)]
struct OpenStreams {
    ids: BTreeSet<u32>,
    /// The highest ID that the client has used.
    newest: u32,
}

impl OpenStreams {
    fn open(&mut self, id: u32) {
        // The IDs of new streams ascend. Other headers from the client are trailers.
        if id > self.newest {
            self.newest = id;
            self.ids.insert(id);
        }
    }

    fn close(&mut self, id: u32) {
        self.ids.remove(&id);
    }
}

/// Counts the pings that come too early. Each of them is called a strike.
#[derive(Debug, Default)]
struct PingLimit {
    /// Shortest allowed time between pings while a stream is open. `None` allows any rate.
    min_time: Option<Duration>,
    last_ping_at: Option<Instant>,
    strikes: u32,
    /// Whether the server has sent headers or data since the last ping from the client. If so, the
    /// next ping is allowed at any time.
    is_next_ping_free: bool,
    is_exceeded: bool,
}

impl PingLimit {
    fn count_ping(&mut self, now: Instant, streams: &OpenStreams) {
        let Some(min_time) = self.min_time else { return };
        let previous = self.last_ping_at.replace(now);

        // gRPC clients also ping when data arrives, to measure the bandwidth.
        if self.is_next_ping_free {
            self.is_next_ping_free = false;
            self.strikes = 0;
            return;
        }

        let min_time = if streams.ids.is_empty() { IDLE_MIN_TIME } else { min_time };
        if previous.is_some_and(|previous| now.saturating_duration_since(previous) < min_time) {
            self.strikes += 1;
        }
        if self.strikes > STRIKES_MAX {
            self.is_exceeded = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frames::HEAD_BYTES;

    fn frame(kind: u8, flags: u8, stream: u8, payload: usize) -> Vec<u8> {
        let mut frame = vec![0, 0, u8::try_from(payload).unwrap(), kind, flags, 0, 0, 0, stream];
        frame.resize(HEAD_BYTES + payload, 0xff);
        frame
    }

    /// Sends a ping every `seconds`, at most ten times. Returns the number of pings after which the
    /// client is disconnected.
    fn cut_off_after(pings: &mut Pings, seconds: u64) -> Option<u64> {
        let began = Instant::now();
        (1..=10).find(|number| {
            let now = began + Duration::from_secs(number * seconds);
            for byte in frame(PING, 0, 0, 8) {
                pings.received(&[byte], || now);
            }
            pings.are_too_many()
        })
    }

    #[test]
    fn a_client_is_disconnected_only_for_pinging_too_often() {
        let pings = || Pings::new(Some(Duration::from_secs(5)));
        // No stream is open: every ping after the first is too early, and two early pings are
        // tolerated.
        assert_eq!(cut_off_after(&mut pings(), 6), Some(4));
        assert_eq!(cut_off_after(&mut pings(), 7200), None);
        assert_eq!(cut_off_after(&mut Pings::new(None), 1), None);
        let mut busy = pings();
        busy.received(&frame(HEADERS, 4, 1, 30), Instant::now);
        assert_eq!(cut_off_after(&mut busy, 5), None);
        assert_eq!(cut_off_after(&mut busy, 4), Some(3));
        // A stream that has ended does not count as open, whichever side ended it.
        let mut ended = pings();
        ended.received(&frame(HEADERS, 4, 1, 30), Instant::now);
        ended.sent(&frame(HEADERS, 5, 1, 30), |_| {});
        assert_eq!(cut_off_after(&mut ended, 6), Some(4));
        let mut reset = pings();
        reset.received(&frame(HEADERS, 4, 1, 30), Instant::now);
        reset.received(&frame(RST_STREAM, 0, 1, 4), Instant::now);
        assert_eq!(cut_off_after(&mut reset, 6), Some(4));
    }

    #[test]
    fn the_ping_limit_ignores_acks_and_pings_that_follow_sent_data() {
        let mut pings = Pings::new(Some(Duration::from_secs(5)));
        let now = Instant::now();
        for _ in 0..20 {
            pings.received(&frame(PING, 0, 0, 8), || now);
            pings.sent(&frame(DATA, 0, 1, 200), |_| {});
            pings.received(&frame(PING, ACK, 0, 8), || now);
        }
        assert!(!pings.are_too_many());
    }

    #[test]
    fn goaway_is_sent_only_between_frames() {
        let mut pings = Pings::new(Some(Duration::from_secs(5)));
        pings.received(&frame(HEADERS, 4, 7, 3), Instant::now);
        let half = frame(DATA, 0, 1, 20);
        pings.sent(&half[..15], |_| {});
        assert_eq!(pings.goaway(), None);
        pings.sent(&half[15..], |_| {});
        let expected = b"\0\0\x16\x07\0\0\0\0\0\0\0\0\x07\0\0\0\x0btoo_many_pings";
        assert_eq!(pings.goaway().as_deref(), Some(&expected[..]));
    }
}
