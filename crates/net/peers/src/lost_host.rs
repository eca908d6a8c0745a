//! Notices that the leader's machine has vanished, sooner than the election timeout does.
//!
//! A kernel accepts or refuses a connection even if the process behind it is slow. So if a silent
//! leader's machine does neither, the machine or the way to it is gone.
//!
//! Owns:       one task per peer; when the peer was last heard, and how long a round trip takes.
//! Never:      decides about leaders; it gives raft the same hint as a refused connection.
//! Invariants: a peer is tested at most once after its last heartbeat.
//! Source:     docs/decisions/0025-elect-early-when-a-leader-exits.md.

use std::io::ErrorKind;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};

use crate::activity::lock;
use crate::peer::PeerCore;

/// Number of heartbeat intervals without any data after which a leader's machine is tested.
const SILENT_INTERVALS: u32 = 2;
/// Number of connections that must fail, so that a single lost packet means nothing.
const ATTEMPTS: usize = 2;
/// An attempt may take this many round trips.
const PATIENCE_FACTOR: u32 = 4;
/// The assumed round trip before the first answer. It keeps the estimate low if the peer happens to
/// be paused during the first requests.
const FIRST_ROUND_TRIP: Duration = Duration::from_millis(10);

/// What is known about the way to a peer.
#[derive(Debug, Default)]
pub(crate) struct Contact {
    heard_at: Mutex<Option<Instant>>,
    round_trip: Mutex<Option<Duration>>,
    heartbeat: Notify,
}

impl Contact {
    /// Records that data has arrived from the peer.
    pub(crate) fn heard(&self) {
        *lock(&self.heard_at) = Some(Instant::now());
    }

    /// Records how long a request took on an open connection. A slow answer at most doubles the
    /// estimate, because a lost packet or a busy peer says little about the way to it.
    pub(crate) fn answered_in(&self, took: Duration) {
        let mut estimate = lock(&self.round_trip);
        *estimate = Some(took.min(2 * estimate.unwrap_or(FIRST_ROUND_TRIP)));
    }

    fn round_trip(&self) -> Duration {
        lock(&self.round_trip).unwrap_or_default()
    }

    fn heard_at(&self) -> Option<Instant> {
        *lock(&self.heard_at)
    }
}

/// Records a raft heartbeat, which only leaders send.
pub(crate) fn note_heartbeat(core: &PeerCore) {
    core.shared.heartbeat_from.store(core.id.0, Ordering::Relaxed);
    core.contact.heartbeat.notify_one();
}

/// Watches a peer whenever it leads, until the task is aborted.
pub(crate) async fn run(core: Arc<PeerCore>, heartbeat_interval: Duration) {
    let contact = &core.contact;
    loop {
        contact.heartbeat.notified().await;
        while core.shared.heartbeat_from.load(Ordering::Relaxed) == core.id.0
            && let Some(heard_at) = contact.heard_at()
        {
            sleep_until(heard_at + SILENT_INTERVALS * heartbeat_interval).await;
            let is_silent = || contact.heard_at() == Some(heard_at);
            let still_leads = core.shared.heartbeat_from.load(Ordering::Relaxed) == core.id.0;
            if !still_leads || !is_silent() {
                continue;
            }
            // This consumes the notice of an earlier heartbeat.
            std::pin::pin!(contact.heartbeat.notified()).enable();
            if !is_unreachable(&core, heartbeat_interval / 2).await {
                tracing::info!(peer = %core.id, "the last leader is silent, but its machine answers");
            } else if is_silent() {
                tracing::warn!(peer = %core.id, "the last leader's machine does not answer");
                core.shared.api.exited(core.id);
            }
            break;
        }
    }
}

async fn is_unreachable(core: &PeerCore, patience_min: Duration) -> bool {
    // Probe with plain TCP: the peer's kernel accepts that even while the process is paused, but a
    // TLS handshake would need the process.
    let Some(url) = core.picker.pick().map(|url| url.without_tls()) else { return false };
    let patience = patience_min.max(PATIENCE_FACTOR * core.contact.round_trip());
    for _ in 0..ATTEMPTS {
        let attempt = timeout(patience, core.shared.options.network.connector.connect(&url)).await;
        match attempt.map(|connected| connected.map_err(|error| error.kind())) {
            Err(_) | Ok(Err(ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable)) => {}
            Ok(_) => return false,
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_answer_hardly_counts_but_a_longer_way_does() {
        let table: [(&[u64], u64); 4] =
            [(&[2000, 2000, 2000], 80), (&[1000, 2], 2), (&[2, 1000], 4), (&[20, 70, 70], 70)];
        for (answers_ms, expected_ms) in table {
            let contact = Contact::default();
            answers_ms.iter().for_each(|ms| contact.answered_in(Duration::from_millis(*ms)));
            assert_eq!(contact.round_trip(), Duration::from_millis(expected_ms), "{answers_ms:?}");
        }
    }
}
