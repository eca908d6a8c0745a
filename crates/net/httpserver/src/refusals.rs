//! Counts and logs the requests that hyper or h2 refuse. No handler sees those.
//!
//! Owns:       the process-wide refusal count, and the time of the last warning.
//! Never:      logs what the client has sent, or more than once in [`WARNING_INTERVAL`].

use std::fmt::Display;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use h2::Reason;
use parking_lot::Mutex;

/// Shortest time between two warnings. The refusals in between are only counted.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

static REFUSED: AtomicU64 = AtomicU64::new(0);
static WARNED_AT: Mutex<Option<Instant>> = Mutex::new(None);

/// The number of requests that the HTTP libraries have refused in this process.
#[must_use]
pub fn refused_requests() -> u64 {
    REFUSED.load(Ordering::Relaxed)
}

/// Counts the error with which hyper closed a connection, if it means that a request was rejected.
pub(crate) fn note_http1_error(error: &hyper::Error, client: Option<SocketAddr>) {
    if error.is_parse() {
        let remedy = "check that the client speaks HTTP, and uses the scheme of this port";
        report(error, remedy, client);
    }
}

/// Counts the error code of an outgoing `RST_STREAM` or `GOAWAY` frame, if it means that a request
/// was refused. h2 has no other way to report refusals.
#[cold]
pub(crate) fn note_http2_error(code: u32, client: Option<SocketAddr>) {
    let remedy = match Reason::from(code) {
        // These codes end a call or a connection for other reasons than a bad request.
        Reason::NO_ERROR | Reason::CANCEL | Reason::STREAM_CLOSED | Reason::INTERNAL_ERROR => {
            return;
        }
        Reason::REFUSED_STREAM => "open fewer streams, or raise --max-concurrent-streams",
        _ => "check the client for malformed HTTP/2 frames or headers, and headers over 16 KiB",
    };
    report(&format_args!("HTTP/2 {:?}", Reason::from(code)), remedy, client);
}

fn report(error: &dyn Display, remedy: &str, client: Option<SocketAddr>) {
    let total = REFUSED.fetch_add(1, Ordering::Relaxed) + 1;

    let mut warned_at = WARNED_AT.lock();
    if warned_at.is_some_and(|time| time.elapsed() < WARNING_INTERVAL) {
        return;
    }
    *warned_at = Some(Instant::now());
    drop(warned_at);

    let remote_addr = client.map_or_else(|| "@".to_owned(), |client| client.to_string());
    tracing::warn!(remote_addr, %error, total, "refused an HTTP request; {remedy}");
}
