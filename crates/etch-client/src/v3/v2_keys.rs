//! Asks an etch member over gRPC whether v2 has keys, for clients that cannot use the v2 API.
//!
//! Source:     console-api.md.

use proto::etch::{SummaryRequest, SummaryResponse};
use tonic::Code;

use super::client::{Client, Repeat};
use super::error::Error;

impl Client {
    /// Returns whether v2 has a key at or under `path`, which has no trailing slash; the root is the
    /// empty path. Returns `None` if the member cannot tell, as with Go's etcd. The user must be
    /// allowed to read that path in one of the APIs.
    ///
    /// # Errors
    /// Fails if the member refuses the user, or if no member answers in time.
    pub async fn v2_keys_exist(&self, path: &str) -> Result<Option<bool>, Error> {
        let request = SummaryRequest {
            v2: true,
            prefix: format!("{path}/").into(),
            checks_name: true,
            ..SummaryRequest::default()
        };
        match self.call::<SummaryResponse>("/etch.Browse/Summary", Repeat::Freely, request).await {
            Ok(summary) => Ok(Some(summary.keys > 0)),
            Err(error)
                if matches!(error.code(), Some(Code::Unimplemented | Code::FailedPrecondition)) =>
            {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
