//! Frequent calls to other members, over connections that are kept for reuse.
//!
//! Owns:       idle connections.
//! Uses:       `dial`, the request and response types of `client`.
//! Never:      sends raft messages.
//! Invariants: at most [`limits::POOL_CALLS_MAX`] calls are in progress and
//!             [`limits::POOL_KEPT_MAX`] connections are idle; each connection serves one call at a
//!             time.
//! Source:     internals/peer-protocol.md.

use std::sync::Arc;
use std::time::{Duration, Instant};

use http::{Request, Uri};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::client::{Call, ClientError, NoResponse, PeerResponse};
use crate::dial::{Connection, Connector, PeerUrl, full, read_up_to};
use crate::limits;

struct Kept {
    connection: Connection,
    url: PeerUrl,
    used: Instant,
}

/// Makes calls that are safe to repeat: if a reused connection turns out to be closed, the call is
/// repeated on a new one, although the peer may already have processed it.
pub struct CallPool {
    connector: Arc<dyn Connector>,
    kept: Mutex<Vec<Kept>>,
    slots: Semaphore,
}

impl CallPool {
    /// Creates a pool whose connections are created by `connector`.
    #[must_use]
    pub fn new(connector: Arc<dyn Connector>) -> Self {
        let slots = Semaphore::new(limits::POOL_CALLS_MAX);
        Self { connector, kept: Mutex::default(), slots }
    }

    /// Creates another pool with the same connector, whose calls do not wait for this one's.
    #[must_use]
    pub fn separate(&self) -> Self {
        Self::new(Arc::clone(&self.connector))
    }

    /// Sends one request to one URL.
    ///
    /// # Errors
    /// No complete response arrived in time. A response with any status counts as success.
    pub async fn call(
        &self,
        url: &str,
        call: &Call,
        timeout: Duration,
    ) -> Result<PeerResponse, ClientError> {
        let peer =
            PeerUrl::parse(url).ok_or_else(|| ClientError::BadUrl { url: url.to_owned() })?;

        match tokio::time::timeout(timeout, self.exchange(&peer, call, timeout)).await {
            Ok(exchanged) => exchanged.map_err(|error| error.at(url)),
            Err(_elapsed) => Err(NoResponse::late(timeout).at(url)),
        }
    }

    async fn exchange(
        &self,
        url: &PeerUrl,
        call: &Call,
        timeout: Duration,
    ) -> Result<PeerResponse, NoResponse> {
        let _slot = self.slots.acquire().await.map_err(NoResponse::other)?;

        // The peer may have closed a kept connection, so a call that fails there is tried again on
        // a new connection.
        if let Some(kept) = self.take(url) {
            let exchanged = self.exchange_on(kept, url, call).await;
            if let Ok(response) = exchanged {
                return Ok(response);
            }
        }

        let connection =
            Connection::open(&self.connector, url, timeout, limits::IO_TIMEOUT).await?;
        self.exchange_on(connection, url, call).await
    }

    /// Makes the call on `connection`, and keeps the connection if the whole response has arrived.
    async fn exchange_on(
        &self,
        mut connection: Connection,
        url: &PeerUrl,
        call: &Call,
    ) -> Result<PeerResponse, NoResponse> {
        let mut request = Request::new(full(call.body.clone()));
        *request.method_mut() = call.method.clone();
        *request.uri_mut() = call.path.parse::<Uri>().map_err(NoResponse::other)?;
        *request.headers_mut() = call.headers.clone();

        let (head, body) = connection.send(request).await?.into_parts();
        let body = read_up_to(body, limits::FORWARD_RESPONSE_BYTES_MAX).await;
        let body = body.ok_or_else(|| NoResponse::other("response is too long or incomplete"))?;

        self.keep(Kept { connection, url: url.clone(), used: Instant::now() });
        Ok(PeerResponse { status: head.status, headers: head.headers, body })
    }

    /// Returns the most recently used connection to `url`, if it was used recently enough to be
    /// still open at the other end. Closes connections that have been idle for too long.
    fn take(&self, url: &PeerUrl) -> Option<Connection> {
        let mut kept = self.kept.lock();
        kept.retain(|idle| idle.used.elapsed() < limits::PIPELINE_IDLE_MAX);

        let position = kept.iter().rposition(|idle| idle.url == *url)?;
        Some(kept.remove(position).connection)
    }

    /// Stores a connection for reuse, or closes it if the pool is full.
    fn keep(&self, idle: Kept) {
        let mut kept = self.kept.lock();
        if kept.len() < limits::POOL_KEPT_MAX {
            kept.push(idle);
        }
    }
}
