//! Tracks whether a peer is connected and since when, and its signs of life outside streams.

use std::time::{Duration, Instant};

use parking_lot::Mutex;
use types::NodeId;

use crate::stats::PeerStats;

/// How long a peer may stay down after a clean shutdown before a warning is logged.
const RESTART_GRACE: Duration = Duration::from_secs(5 * 60);

/// The latest state of a stream from the peer.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum LastStream {
    Opened,
    /// The peer closed it cleanly, as it does when it is told to stop.
    Closed(Instant),
    /// It has broken, or there has never been one.
    #[default]
    Lost,
}

#[derive(Debug, Default)]
pub(crate) struct Activity {
    since: Mutex<Option<Instant>>,
    last_stream: Mutex<LastStream>,
    /// When the peer last responded to a status request.
    responded_at: Mutex<Option<Instant>>,
    /// When the peer last sent a message with `POST /raft`.
    posted_at: Mutex<Option<Instant>>,
}

impl Activity {
    pub(crate) fn note(&self, stream: LastStream) {
        *self.last_stream.lock() = stream;
    }

    /// Returns whether the peer has closed its streams cleanly, shortly before `now`.
    pub(crate) fn has_just_stopped(&self, now: Instant) -> bool {
        matches!(*self.last_stream.lock(), LastStream::Closed(at) if now < at + RESTART_GRACE)
    }

    pub(crate) fn activate(&self, id: NodeId) {
        let mut since = self.since.lock();
        if since.is_none() {
            tracing::info!(peer = %id, "peer became active");
            *since = Some(Instant::now());
        }
    }

    pub(crate) fn deactivate(&self, id: NodeId, stats: &PeerStats, reason: &str) {
        let mut since = self.since.lock();
        if since.is_none() {
            tracing::debug!(peer = %id, reason, "peer is still inactive");
            return;
        }

        *since = None;
        stats.disconnects.add(1);

        // A message can fail before the orderly end of a stream has been read. If that stream turns
        // out to be broken instead, its reader warns.
        if matches!(*self.last_stream.lock(), LastStream::Lost) {
            tracing::warn!(peer = %id, reason, "peer became inactive");
        } else {
            tracing::info!(peer = %id, reason, "peer became inactive");
        }
    }

    /// Returns since when the peer has been active; `None` while it is not.
    pub(crate) fn since(&self) -> Option<Instant> {
        *self.since.lock()
    }

    pub(crate) fn note_response(&self) {
        *self.responded_at.lock() = Some(Instant::now());
    }

    pub(crate) fn responded_at(&self) -> Option<Instant> {
        *self.responded_at.lock()
    }

    pub(crate) fn note_post(&self) {
        *self.posted_at.lock() = Some(Instant::now());
    }

    pub(crate) fn has_posted_within(&self, window: Duration) -> bool {
        self.posted_at.lock().is_some_and(|at| at.elapsed() < window)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cleanly_stopped_peer_gets_a_restart_grace_period() {
        let (activity, now) = (Activity::default(), Instant::now());
        for (last, later, expected) in [
            (LastStream::Closed(now), RESTART_GRACE / 2, true),
            (LastStream::Closed(now), RESTART_GRACE, false),
            (LastStream::Opened, Duration::ZERO, false),
            (LastStream::Lost, Duration::ZERO, false),
        ] {
            activity.note(last);
            assert_eq!(activity.has_just_stopped(now + later), expected, "{last:?}");
        }
    }
}
