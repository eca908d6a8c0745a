//! Reads a range of any size, in pages.

use etch_client::etcdserverpb::RangeRequest;
use etch_client::{Client, Error, RangeResponse};

/// Intended size of a page. It is small enough to keep several pages in memory, and large enough that the round trips
/// do not matter.
const PAGE_BYTES: usize = 4 << 20;
/// Maximum size of a page with more than one key. A larger page is rejected and requested again
/// with fewer keys.
const PAGE_MAX_BYTES: usize = 16 << 20;
/// The factor by which the number of keys is reduced after a page that was too large.
const SHRINKAGE: i64 = 8;
/// Number of keys in the first page, when the size of the values is not known yet.
const FIRST_PAGE_KEYS: i64 = 100;
/// Maximum number of keys in a page. Kubernetes has the same limit.
const PAGE_KEYS_MAX: i64 = 10_000;

/// Reads a range in pages. All pages are read at the revision of the first one.
pub(in crate::v3) struct Pages {
    client: Client,
    /// The request for the next page; `None` after the last one.
    next: Option<RangeRequest>,
}

impl Pages {
    /// Starts at the first key of the range. The request must have no limit and no sort order.
    pub(in crate::v3) fn new(client: Client, range: RangeRequest) -> Self {
        Self { client, next: Some(RangeRequest { limit: FIRST_PAGE_KEYS, ..range }) }
    }

    /// Returns the next page; `None` after the last one.
    pub(in crate::v3) async fn next(&mut self) -> Result<Option<RangeResponse>, Error> {
        let Some(mut request) = self.next.take() else { return Ok(None) };
        let page = loop {
            let bytes_max = if request.limit > 1 { PAGE_MAX_BYTES } else { usize::MAX };
            match self.client.with_response_limit(bytes_max).range(request.clone()).await {
                Err(error) if error.is_too_large() && request.limit > 1 => {
                    request.limit = (request.limit / SHRINKAGE).max(1);
                }
                page => break page?,
            }
        };
        if let Some(last) = page.kvs.last().filter(|_| page.more) {
            let header = page.header.unwrap_or_default();
            let bytes = page.kvs.iter().map(|pair| pair.key.len() + pair.value.len()).sum();
            self.next = Some(RangeRequest {
                // The next page starts at the lowest key that can follow the last key: the last key
                // with a zero byte at its end.
                key: [&last.key[..], &[0]].concat().into(),
                revision: if request.revision > 0 { request.revision } else { header.revision },
                limit: next_limit(request.limit, bytes),
                ..request
            });
        }
        Ok(Some(page))
    }
}

/// Returns the limit for the next page, given the limit and the size of the current page. The limit
/// at most doubles, because the next values may be larger.
fn next_limit(limit: i64, bytes: usize) -> i64 {
    let times = PAGE_BYTES as f64 / bytes.max(1) as f64;
    let limit = limit as f64 * times.min(2.0);
    #[expect(clippy::cast_possible_truncation, reason = "it is at most twice a small number")]
    let limit = limit as i64;
    limit.clamp(1, PAGE_KEYS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_limit_is_adjusted_towards_the_target_size_in_bytes() {
        for (limit, bytes, expected) in [
            (100, 0, 200),
            (100, PAGE_BYTES, 100),
            (100, PAGE_BYTES * 4, 25),
            (1, usize::MAX, 1),
            (PAGE_KEYS_MAX, 10, PAGE_KEYS_MAX),
        ] {
            assert_eq!(next_limit(limit, bytes), expected);
        }
    }
}
