//! Unary calls with encoded messages, for programs that forward requests.

use bytes::Bytes;

use super::client::{Chunks, Client, Method, Repeat};
use super::error::Error;

impl Client {
    /// Calls the method at a gRPC path. A request that a member may have received is not repeated.
    ///
    /// # Errors
    /// Fails if the cluster rejects the request, or if no member responds in time.
    pub async fn relay(&self, path: &'static str, request: Bytes) -> Result<Bytes, Error> {
        let Chunks(mut messages) =
            self.call_method(Method::Unary(path), Repeat::Unsent, request).await?;
        Ok(messages.pop().unwrap_or_default())
    }

    /// Returns a client whose requests a member rejects while it has no leader.
    #[must_use]
    pub fn requiring_leader(&self) -> Self {
        self.with_metadata("hasleader", "true".to_owned())
    }
}
