//! Measures round-trip times with `GET /raft/probing` every few seconds.

use std::sync::Arc;
use std::time::Instant;

use http::{Request, StatusCode, Uri};

use crate::dial::{Connection, PeerUrl, full, read_up_to};
use crate::limits;
use crate::peer::PeerCore;

/// Sends a probe now and whenever one is due, until the task is cancelled. A failed probe is
/// ignored, because streams and pipeline decide whether the peer is active.
pub(crate) async fn run(core: Arc<PeerCore>) {
    // The connection is kept, because a TLS handshake costs more than everything else that an idle
    // member does between two probes.
    let mut kept = None;
    loop {
        kept = probe(&core, kept).await;
        core.probe_due.notified().await;
    }
}

/// Sends one probe. Returns the connection if it can be used again.
async fn probe(
    core: &PeerCore,
    kept: Option<(PeerUrl, Connection)>,
) -> Option<(PeerUrl, Connection)> {
    let url = core.picker.pick()?;
    let mut connection = match kept {
        Some((to, connection)) if to == url && connection.is_open() => connection,
        _ => core.dial(&url, limits::IO_TIMEOUT).await.ok()?,
    };

    let mut request = Request::new(full(""));
    *request.uri_mut() = Uri::from_static("/raft/probing");
    let started = Instant::now();
    let response = connection.send_within(request, limits::IO_TIMEOUT).await.ok()?;

    // Any response shows how long the network takes, but the metric counts only successful probes.
    core.contact.responded_in(started.elapsed());
    let is_ok = response.status() == StatusCode::OK;
    read_up_to(response.into_body(), limits::ERROR_BODY_BYTES_MAX).await?;
    if is_ok {
        core.stats.round_trips.observe(started.elapsed());
    }
    Some((url, connection))
}
