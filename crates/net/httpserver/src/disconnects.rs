//! Logs why the server closes a connection that its client still wants.
//!
//! Owns:       the time of the last warning for each reason.
//! Never:      warns of a reason more than once in [`WARNING_INTERVAL`]; repeats are logged at the
//!             debug level.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Why a connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Disconnect {
    TooManyPings,
    PingTimeout,
    RequestTimeout,
}

impl Disconnect {
    #[cold]
    pub(crate) fn log(self, client: Option<SocketAddr>) {
        static WARNED_AT: Mutex<BTreeMap<Disconnect, Instant>> = Mutex::new(BTreeMap::new());
        let mut warned_at = WARNED_AT.lock();
        let is_repeat = warned_at.get(&self).is_some_and(|time| time.elapsed() < WARNING_INTERVAL);
        if !is_repeat {
            warned_at.insert(self, Instant::now());
        }
        drop(warned_at);

        let remote_addr = client.map_or_else(|| "@".to_owned(), |client| client.to_string());
        if is_repeat {
            tracing::debug!(remote_addr, "closed a client connection: {}", self.explanation());
        } else {
            tracing::warn!(remote_addr, "closed a client connection: {}", self.explanation());
        }
    }

    fn explanation(self) -> &'static str {
        match self {
            Self::TooManyPings => {
                "too_many_pings; let the client ping only during calls and less often, or lower \
                 --grpc-keepalive-min-time"
            }
            Self::PingTimeout => {
                "no response to a ping; if the client is only slow, raise --grpc-keepalive-timeout"
            }
            Self::RequestTimeout => "the head of a request did not arrive in time",
        }
    }
}
