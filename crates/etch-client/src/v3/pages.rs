//! Reads a range of any size, in pages.

use futures_util::StreamExt as _;
use futures_util::stream::{self, BoxStream};
use tonic::Status;

use super::etcdserverpb::RangeRequest;
use super::etcdserverpb::range_request::SortOrder;
use super::{Client, Error, RangeResponse};
use crate::Reason;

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

impl Client {
    /// Reads a range in key order, in pages of about 4 MiB, and of at most `request.limit` keys
    /// unless that is 0. A page that is too large is requested again with fewer keys. All pages
    /// show one revision, which is in their headers.
    ///
    /// The stream ends with an error if that revision is compacted meanwhile
    /// ([`Error::is_compacted`]), or if the request asks for another order.
    pub fn pages(&self, request: RangeRequest) -> BoxStream<'static, Result<RangeResponse, Error>> {
        let has_limit = request.limit > 0;
        let limit = if has_limit { request.limit } else { FIRST_PAGE_KEYS };
        let keys_max = if has_limit { request.limit } else { PAGE_KEYS_MAX };
        let first = Some((self.clone(), RangeRequest { limit, ..request }));

        let pages = stream::try_unfold(first, move |next| async move {
            let Some((client, mut request)) = next else { return Ok(None) };
            let mut page = client.page(&mut request).await?;

            // All pages are read at the revision of the first page. A member puts its current
            // revision into the header, so overwrite the header's revision.
            let header = page.header.get_or_insert_default();
            if request.revision <= 0 {
                request.revision = header.revision;
            }
            header.revision = request.revision;

            let last = match page.kvs.last() {
                Some(last) if page.more => last,
                _ => return Ok(Some((page, None))),
            };

            // The lowest key after the last one is that key with a zero byte at its end.
            request.key = [&last.key[..], &[0]].concat().into();
            let bytes = page.kvs.iter().map(|pair| pair.key.len() + pair.value.len()).sum();
            request.limit = next_limit(request.limit, bytes).min(keys_max);
            Ok(Some((page, Some((client, request)))))
        });
        pages.boxed()
    }

    /// Reads one page, and leaves the request in the form in which it has succeeded.
    async fn page(&self, request: &mut RangeRequest) -> Result<RangeResponse, Error> {
        if request.sort_target != 0 || request.sort_order() == SortOrder::Descend {
            return Err(Status::invalid_argument("pages must be in ascending key order").into());
        }

        loop {
            // A page with one key cannot be made smaller, so only the client's own limit applies.
            let bytes_max = if request.limit > 1 { PAGE_MAX_BYTES } else { usize::MAX };
            match self.with_response_limit(bytes_max).range(request.clone()).await {
                Err(error) if error.is_too_large() && request.limit > 1 => {
                    request.limit = (request.limit / SHRINKAGE).max(1);
                }
                // This member lags behind the one that sent the earlier pages. A linearizable read
                // waits until it has caught up.
                Err(error) if request.serializable && error.is(Reason::FutureRevision) => {
                    request.serializable = false;
                }
                outcome => return outcome,
            }
        }
    }
}

/// Returns the limit for the next page, given the limit and the size of the current page. The limit
/// at most doubles, because the next values may be larger.
fn next_limit(limit: i64, bytes: usize) -> i64 {
    let times = PAGE_BYTES as f64 / bytes.max(1) as f64;
    let limit = limit as f64 * times.min(2.0);
    #[expect(clippy::cast_possible_truncation, reason = "it is at most twice a small number")]
    let limit = limit as i64;
    limit.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_limit_is_adjusted_towards_the_target_size_in_bytes() {
        for (limit, bytes, expected) in
            [(100, 0, 200), (100, PAGE_BYTES, 100), (100, PAGE_BYTES * 4, 25), (1, usize::MAX, 1)]
        {
            assert_eq!(next_limit(limit, bytes), expected);
        }
    }
}
