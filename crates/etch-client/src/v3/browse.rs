//! etch-only methods that look at the keys of either API.
//!
//! Source:     console-api.md.

use super::client::Client;
use super::error::Error;

pub use proto::etch::{
    FindRequest, KeySpan, Page, PageEntry, SessionRequest, SessionResponse, StoreSession,
};

/// Whether one of the spans holds all keys with a prefix.
#[must_use]
pub fn covers(spans: &[KeySpan], prefix: &[u8]) -> bool {
    // A single zero byte means the lowest key as a start, and no upper bound as an end.
    let first = if prefix.is_empty() { &[0] } else { prefix };
    let end = crate::prefix_end(prefix);
    spans.iter().any(|span| {
        let reaches_end = span.until.is_empty() || (end != [0] && *span.until >= *end);
        *span.from <= *first && reaches_end
    })
}

impl Client {
    /// Lists one page of the keys under a prefix that the user may read, or of those that match a
    /// pattern. A page may be empty although more follow. Returns `None` if no endpoint is etch.
    ///
    /// # Errors
    /// Fails if the cluster refuses the request, or if no member answers in time.
    pub async fn find(&self, request: FindRequest) -> Result<Option<Page>, Error> {
        self.for_store(request.v2).call_etch("/etch.Browse/Find", request).await
    }

    /// Asks one member what this client may read and write in each API. With `is_v2_user`, the
    /// user logs in as v2 requires. Works without a user. Returns `None` if no endpoint is etch.
    ///
    /// # Errors
    /// Fails if no member answers in time.
    pub async fn rights(&self, is_v2_user: bool) -> Result<Option<SessionResponse>, Error> {
        self.for_store(is_v2_user).call_etch("/etch.Browse/Session", SessionRequest {}).await
    }
}
