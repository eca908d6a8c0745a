//! Fits the stream window of a connection to its round trip, which the first exchange of settings
//! measures. Windows start small, because each waiting request buffers a whole window of data.

use std::time::Instant;

use crate::server::Limits;

/// The rate that the window allows one stream: 50 MB/s.
const BYTES_PER_MICROSECOND: u128 = 50;

/// A window that may still grow.
pub(super) struct Growth {
    began: Instant,
    window_bytes: u32,
    max_bytes: u32,
    received_bytes: usize,
    is_allowed: fn(u32) -> bool,
}

impl Growth {
    pub(super) fn new(limits: &Limits) -> Self {
        Self {
            began: Instant::now(),
            window_bytes: limits.stream_window_bytes,
            max_bytes: limits.stream_window_max_bytes,
            received_bytes: 0,
            is_allowed: limits.may_grow_window,
        }
    }

    /// Counts received bytes. Returns the final window once the client has sent enough to need it.
    pub(super) fn decide(&mut self, bytes: usize, acknowledged_at: Option<Instant>) -> Option<u32> {
        self.received_bytes = self.received_bytes.saturating_add(bytes);

        // A stream can send one window per round trip. The window never shrinks.
        let round_trip = acknowledged_at?.duration_since(self.began);
        let wanted = u32::try_from(round_trip.as_micros() * BYTES_PER_MICROSECOND);
        let wanted = wanted.unwrap_or(u32::MAX).min(self.max_bytes).max(self.window_bytes);

        // A client that has sent less than one window in total was never slowed down by the window.
        if self.received_bytes < self.window_bytes as usize {
            return None;
        }
        (self.is_allowed)(wanted).then_some(wanted)
    }
}
