//! Notices that the leader's machine has vanished, sooner than the election timeout does.
//!
//! A kernel accepts or refuses a connection even if the process behind it is slow. So if a silent
//! leader's machine does neither, the machine or the route to it is gone.
//!
//! Owns:       one task per peer; when the peer was last heard, and how long a round trip takes.
//! Never:      decides about leaders; it gives raft the same hint as a refused connection.
//! Invariants: a peer is tested at most once after its last heartbeat.
//! Source:     docs/decisions/0025-elect-early-when-a-leader-exits.md.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::time::timeout;

use crate::peer::PeerCore;
use crate::shared_timer::SharedTimer;

/// Minimum number of heartbeat intervals without any data before a leader's machine is probed.
const SILENT_INTERVALS_MIN: u32 = 2;
/// The probe starts this long before half of the election timeout has passed. That leaves time for
/// the probe and the election at the default timeout, and hardly counts at longer ones.
const PROBE_LEAD: Duration = Duration::from_millis(300);
/// The timeout of a connection attempt is at least the election timeout divided by this.
const ATTEMPTS_PER_ELECTION_TIMEOUT: u32 = 20;
/// Number of connections that must fail, so that a single lost packet causes no false alarm.
const ATTEMPTS: usize = 2;
/// The timeout of a connection attempt is at least this many round trips.
const TIMEOUT_FACTOR: u32 = 4;
/// The assumed round trip before the first response. It keeps the estimate low if the peer happens
/// to be paused during the first requests.
const FIRST_ROUND_TRIP: Duration = Duration::from_millis(10);

/// When a peer was last heard from, and how long a round trip to it takes.
pub(crate) struct Contact {
    heard_at: Mutex<Option<Instant>>,
    round_trip: Mutex<Option<Duration>>,
    /// Whether the peer has sent a heartbeat since it was last tested.
    is_watched: AtomicBool,
    /// Fires when a watched peer has been silent for too long. Any data from the peer restarts it.
    silence: SharedTimer,
}

impl Contact {
    pub(crate) fn new(silence: SharedTimer) -> Self {
        Self {
            heard_at: Mutex::default(),
            round_trip: Mutex::default(),
            is_watched: AtomicBool::new(false),
            silence,
        }
    }

    /// Records how long a request took on an open connection.
    pub(crate) fn responded_in(&self, took: Duration) {
        let mut estimate = self.round_trip.lock();
        *estimate = Some(next_estimate(*estimate, took));
    }

    fn round_trip(&self) -> Duration {
        self.round_trip.lock().unwrap_or_default()
    }

    /// Returns when data last arrived on a stream from the peer.
    pub(crate) fn heard_at(&self) -> Option<Instant> {
        *self.heard_at.lock()
    }
}

/// Updates the round-trip estimate with a new sample. A slow sample at most doubles it, because a
/// lost packet or a busy peer says little about the network path.
fn next_estimate(estimate: Option<Duration>, took: Duration) -> Duration {
    took.min(2 * estimate.unwrap_or(FIRST_ROUND_TRIP))
}

/// Records a raft heartbeat, which only leaders send. [`note_data`] must follow.
pub(crate) fn note_heartbeat(core: &PeerCore) {
    core.contact.is_watched.store(true, Ordering::Relaxed);
}

/// Records that data has arrived from the peer.
pub(crate) fn note_data(core: &PeerCore, now: Instant) {
    let mut heard_at = core.contact.heard_at.lock();
    *heard_at = Some(now);

    // Without an interval, `--detect-lost-host` is off.
    let Some(interval) = core.shared.options.network.heartbeat_interval else { return };
    if core.contact.is_watched.load(Ordering::Relaxed) {
        core.contact.silence.set(now + silence_max(interval, core.shared.options.election_timeout));
    }
}

/// Returns how long a leader may be silent before its machine is probed. Operators raise the
/// election timeout to ride out network outages, so this must grow with it.
fn silence_max(heartbeat_interval: Duration, election_timeout: Duration) -> Duration {
    (election_timeout / 2).saturating_sub(PROBE_LEAD).max(SILENT_INTERVALS_MIN * heartbeat_interval)
}

/// Watches a peer whenever it leads, until the task is cancelled.
pub(crate) async fn run(core: Arc<PeerCore>, heartbeat_interval: Duration) {
    let contact = &core.contact;
    let election_timeout = core.shared.options.election_timeout;
    let silence_max = silence_max(heartbeat_interval, election_timeout);
    let attempt_timeout =
        (heartbeat_interval / 2).max(election_timeout / ATTEMPTS_PER_ELECTION_TIMEOUT);
    loop {
        contact.silence.fired().await;

        // Data may have arrived since the timer fired.
        let heard_at = contact.heard_at();
        if heard_at.is_none_or(|at| at.elapsed() < silence_max) {
            continue;
        }
        contact.is_watched.store(false, Ordering::Relaxed);

        // A member that has handed over its leadership is expected to fall silent.
        if !core.shared.api.is_leader(core.id) {
            continue;
        }

        let is_lost = is_unreachable(&core, attempt_timeout).await;
        if !is_lost {
            tracing::info!(peer = %core.id, "the last leader is silent, but its machine answers");
        } else if contact.heard_at() == heard_at {
            // The connection attempts have failed, and no data has arrived from the peer in the
            // meantime.
            tracing::warn!(peer = %core.id, "the last leader's machine does not answer");
            core.shared.api.exited(core.id);
        }
    }
}

/// Returns whether the peer's machine neither accepts nor refuses any of [`ATTEMPTS`] connections.
async fn is_unreachable(core: &PeerCore, timeout_min: Duration) -> bool {
    // Probe with plain TCP: the peer's kernel accepts that even while the process is paused, but a
    // TLS handshake would need the process.
    let Some(url) = core.picker.pick().map(|url| url.without_tls()) else { return false };
    let time_limit = timeout_min.max(TIMEOUT_FACTOR * core.contact.round_trip());

    for _ in 0..ATTEMPTS {
        let attempt =
            timeout(time_limit, core.shared.options.network.connector.connect(&url)).await;
        let is_silent = match attempt {
            Err(_elapsed) => true,
            Ok(Err(error)) => {
                matches!(error.kind(), ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable)
            }
            Ok(Ok(_connection)) => false,
        };
        if !is_silent {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_peer_silence_timeout_grows_with_the_election_timeout() {
        let ms = Duration::from_millis;
        for (heartbeat, election, expected) in [
            (10, 100, 20),
            (100, 1000, 200),
            (100, 5000, 2200),
            (500, 5000, 2200),
            (200, 1000, 400),
        ] {
            assert_eq!(silence_max(ms(heartbeat), ms(election)), ms(expected));
        }
    }

    #[test]
    fn the_round_trip_estimate_follows_lasting_delays_but_not_one_outlier() {
        let table: [(&[u64], u64); 4] =
            [(&[2000, 2000, 2000], 80), (&[1000, 2], 2), (&[2, 1000], 4), (&[20, 70, 70], 70)];
        for (responses_ms, expected_ms) in table {
            let responses = responses_ms.iter().map(|ms| Duration::from_millis(*ms));
            let estimate = responses.fold(None, |it, took| Some(next_estimate(it, took)));
            assert_eq!(estimate, Some(Duration::from_millis(expected_ms)), "{responses_ms:?}");
        }
    }
}
