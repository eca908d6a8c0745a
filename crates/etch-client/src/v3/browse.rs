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

    /// Like [`Client::find`], for all pages.
    #[must_use]
    pub fn find_all(&self, request: FindRequest) -> FindPages {
        FindPages::new(self.for_store(request.v2), request)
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

/// The pages of a search. Each shows the keys at the time of its request.
#[derive(Debug)]
pub struct FindPages {
    client: Client,
    /// The request for the next page; `None` after the last one.
    next: Option<FindRequest>,
}

impl FindPages {
    /// The most entries that a member puts into a page.
    const ENTRIES: i64 = 1000;

    pub(super) fn new(client: Client, request: FindRequest) -> Self {
        Self { client, next: Some(FindRequest { limit: Self::ENTRIES, ..request }) }
    }

    /// Returns the next page, which may be empty; `None` after the last one.
    ///
    /// # Errors
    /// As [`Client::find`], and with the code `Unimplemented` if no endpoint is etch.
    pub async fn next(&mut self) -> Result<Option<Vec<PageEntry>>, Error> {
        let Some(request) = self.next.clone() else { return Ok(None) };
        let page = self.client.call_etch("/etch.Browse/Find", request.clone()).await?;
        let page: Page = page.ok_or_else(|| tonic::Status::unimplemented("no endpoint is etch"))?;

        let is_last = page.next.is_empty();
        self.next = if is_last { None } else { Some(FindRequest { from: page.next, ..request }) };
        Ok(Some(page.entries))
    }
}
