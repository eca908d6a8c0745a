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

/// The lowest flag of a frame: `END_STREAM` in DATA and HEADERS frames, `ACK` in others.
const FLAG_ONE: u8 = 1;
const ENHANCE_YOUR_CALM: u32 = 11;
const DEBUG_DATA: &[u8] = b"too_many_pings";

/// Checks the pings of one connection.
#[derive(Debug)]
pub struct Pings {
    min_time: Option<Duration>,
    inbound: Frames,
    outbound: Frames,
    open: BTreeSet<u32>,
    newest: u32,
    last: Option<Instant>,
    strikes: u32,
    /// Whether the server has sent headers or data since the last ping from the client. If so, the
    /// next ping is allowed at any time.
    ping_allowed: bool,
    too_many: bool,
    /// When the client first acknowledged the settings of the server.
    pub(crate) acknowledged_at: Option<Instant>,
}

impl Pings {
    /// Starts to check a connection after its HTTP/2 preface. `min_time` is
    /// `--grpc-keepalive-min-time`; `None` allows any rate.
    #[must_use]
    pub fn new(min_time: Option<Duration>) -> Self {
        Self {
            min_time,
            inbound: Frames::default(),
            outbound: Frames::default(),
            open: BTreeSet::new(),
            newest: 0,
            last: None,
            strikes: 0,
            ping_allowed: false,
            too_many: false,
            acknowledged_at: None,
        }
    }

    /// Looks for pings and stream changes in bytes received from the client.
    pub fn received(&mut self, bytes: &[u8], now: impl Fn() -> Instant) {
        let mut inbound = std::mem::take(&mut self.inbound);
        inbound.push(bytes, |head| match head.kind {
            HEADERS if head.stream > self.newest => {
                self.newest = head.stream;
                self.open.insert(head.stream);
            }
            RST_STREAM => {
                self.open.remove(&head.stream);
            }
            SETTINGS if head.flags & FLAG_ONE != 0 => {
                self.acknowledged_at.get_or_insert_with(&now);
            }
            PING if head.flags & FLAG_ONE == 0 => self.check_ping(now()),
            _ => {}
        });
        self.inbound = inbound;
    }

    /// Looks for stream changes in bytes sent to the client, and shows each frame to `seen`.
    pub(crate) fn sent(&mut self, bytes: &[u8], seen: impl Fn(&Head<'_>)) {
        let mut outbound = std::mem::take(&mut self.outbound);
        outbound.push(bytes, |head| {
            seen(&head);
            self.ping_allowed |= matches!(head.kind, DATA | HEADERS);
            let ends = matches!(head.kind, DATA | HEADERS) && head.flags & FLAG_ONE != 0;
            if ends || head.kind == RST_STREAM {
                self.open.remove(&head.stream);
            }
        });
        self.outbound = outbound;
    }

    /// Whether the client has sent so many early pings that the connection must be closed.
    pub(crate) fn are_too_many(&self) -> bool {
        self.too_many
    }

    /// Returns the GOAWAY frame that tells the client why it is disconnected, or `None` if the
    /// server is in the middle of sending another frame.
    pub(crate) fn goaway(&self) -> Option<Vec<u8>> {
        if !self.outbound.is_between() {
            return None;
        }
        let length = 8 + DEBUG_DATA.len();
        let length = u32::try_from(length).unwrap_or(0).to_be_bytes();
        let mut frame = length[1..].to_vec();
        frame.extend_from_slice(&[GOAWAY, 0, 0, 0, 0, 0]);
        frame.extend_from_slice(&self.newest.to_be_bytes());
        frame.extend_from_slice(&ENHANCE_YOUR_CALM.to_be_bytes());
        frame.extend_from_slice(DEBUG_DATA);
        Some(frame)
    }

    fn check_ping(&mut self, now: Instant) {
        let Some(min_time) = self.min_time else { return };
        let before = self.last.replace(now);
        if std::mem::take(&mut self.ping_allowed) {
            self.strikes = 0;
            return;
        }
        let min_time = if self.open.is_empty() { IDLE_MIN_TIME } else { min_time };
        if before.is_some_and(|before| now.saturating_duration_since(before) < min_time) {
            self.strikes += 1;
        }
        self.too_many |= self.strikes > STRIKES_MAX;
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
            pings.received(&frame(PING, FLAG_ONE, 0, 8), || now);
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
