//! Finds key-value pairs by a part of their key or value. Only etch's own servers support this.
//!
//! Source:     stored.md 3.

use tonic::Code;

use super::client::Client;
use super::error::Error;
use super::etcdserverpb::ResponseHeader;
use super::mvccpb::KeyValue;
use super::stream::{Opening, Stream};
use crate::debug::debug_only;

pub use proto::etch::SearchRequest;

/// The key-value pairs that were found in one part of the range.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SearchResponse {
    /// IDs of the cluster and the member, raft term, and the revision at which the search reads.
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The key-value pairs, sorted by key; empty if nothing was found in this part of the range.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// Number of keys that were searched so far.
    #[prost(int64, tag = "3")]
    pub searched: i64,
    /// Whether the search stopped because of its limit. There may be more matching pairs.
    #[prost(bool, tag = "4")]
    pub more: bool,
}

impl Client {
    /// Searches a range, on the first member that responds. Returns `None` if that member's server
    /// is not etch.
    ///
    /// # Errors
    /// Fails if no member responds, or if a member refuses the request.
    pub async fn search(&self, request: SearchRequest) -> Result<Option<Search>, Error> {
        match self.open(&Opening::new("/etch.Search/Search", request)).await {
            Ok((_, stream)) => Ok(Some(Search { stream })),
            Err(error) if error.code() == Some(Code::Unimplemented) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

/// A running search. Dropping it stops the search.
pub struct Search {
    stream: Stream<SearchRequest, SearchResponse>,
}

debug_only!(Search, |_| {});

impl Search {
    /// Returns the result for the next part of the range; `None` at its end.
    ///
    /// # Errors
    /// Fails if the connection breaks or the member fails.
    pub async fn next(&mut self) -> Result<Option<SearchResponse>, Error> {
        self.stream.next().await
    }
}
