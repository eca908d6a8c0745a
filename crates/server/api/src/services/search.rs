//! The `etch.Search` service: finds key-value pairs by a part of their key or value.
//!
//! Owns:       the number of matches that may still be sent.
//! Uses:       `runtime::RangeStream`.
//! Never:      keeps more than one chunk in memory for a slow client; continues after the client
//!             has disconnected.
//! Invariants: all response messages refer to the same revision; each message has the matches from
//!             one chunk of key-value pairs.
//! Source:     stored.md 3.

use futures_util::{StreamExt as _, stream};
use memchr::memmem::Finder;
use mvcc::kv::{KvView, Pair};
use proto::StoredKeyValue;
use proto::etcdserverpb::RangeRequest;
use proto::etch::{SearchRequest, SearchResponse};
use runtime::RangeStream;
use types::Revision;
use types::error::GrpcCode;

use super::kv;
use crate::call::Call;
use crate::error::{Error, Result};
use crate::messages::Stream;

/// Maximum number of key-value pairs that are searched for one response message.
const CHUNK_PAIRS: usize = 4096;
/// Maximum size in bytes of the pairs that are searched for one response message; the last pair may
/// exceed it. Searching this much takes less than a millisecond, so no separate thread is needed.
const CHUNK_BYTES: usize = 1 << 20;

pub(crate) async fn open(mut call: Call, request: SearchRequest) -> Result<Stream<SearchResponse>> {
    let SearchRequest { key, range_end, text, limit, revision, serializable, keys_only } = request;
    if text.is_empty() {
        return Err(Error::new(GrpcCode::InvalidArgument, "etch: the text to search for is empty"));
    }

    let mut range = RangeRequest { key, range_end, revision, serializable, ..Default::default() };
    kv::prepare_read(&mut call, &range).await?;

    // Each response names the revision of the search, so it is chosen here.
    if range.revision <= 0 {
        range.revision = call.current_header().revision;
    }
    call.reauthorize(|may| may.read(&range.key, &range.range_end))?;

    let matches = Matches {
        range: call.handle().range_stream(&range).await?,
        call,
        text: Finder::new(&text).into_owned(),
        is_keys_only: keys_only,
        revision: Revision(range.revision),
        left: usize::try_from(limit).ok().filter(|limit| *limit > 0),
        searched: 0,
    };
    Ok(stream::try_unfold(matches, Matches::next).boxed())
}

/// A search in progress.
struct Matches {
    call: Call,
    range: RangeStream,
    text: Finder<'static>,
    is_keys_only: bool,
    revision: Revision,
    /// Number of matches that may still be sent, or `None` if there is no limit.
    left: Option<usize>,
    /// Number of key-value pairs that were searched so far.
    searched: i64,
}

impl Matches {
    async fn next(mut self) -> Result<Option<(SearchResponse, Self)>> {
        if self.left == Some(0) {
            return Ok(None);
        }
        let chunk = self.range.next(CHUNK_PAIRS, CHUNK_BYTES).await?;
        Ok(chunk.map(|chunk| (self.message(&chunk.kvs), self)))
    }

    /// Searches the pairs of one chunk and returns a response message with the matches.
    fn message(&mut self, pairs: &[Pair]) -> SearchResponse {
        let header = self.call.header(self.revision);
        let mut message = SearchResponse { header: Some(header), ..SearchResponse::default() };

        for pair in pairs {
            // Parsing never fails here, because the store has already checked the pairs.
            let Ok(view) = KvView::parse(pair) else { continue };
            self.searched += 1;
            if self.text.find(view.key).is_none() && self.text.find(view.value).is_none() {
                continue;
            }

            let pair = if self.is_keys_only {
                KvView { value: &[], ..view }.encode_pair()
            } else {
                Pair::clone(pair)
            };
            message.kvs.push(StoredKeyValue(pair));

            // The search stops at the limit, so `more` only says that more matches may exist.
            self.left = self.left.map(|left| left - 1);
            if self.left == Some(0) {
                message.more = true;
                break;
            }
        }

        message.searched = self.searched;
        message
    }
}
