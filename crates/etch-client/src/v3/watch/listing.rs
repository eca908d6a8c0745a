//! The summary of a listing, by which a watcher recognises the history that its caller has read.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use prost::Message as _;

use crate::v3::etcdserverpb::{RangeRequest, WatchCreateRequest};
use crate::v3::mvccpb::KeyValue;
use crate::v3::{Client, Error, RangeResponse, op};

/// A comparison reads all keys and values, so this many bytes delay the next one by a second.
const COMPARE_BYTES_PER_SECOND: u64 = 32 << 10;

/// What a caller has read before it watches: all pairs of the range, with their values, at one
/// revision. It keeps only a digest and one pair. See [`Watcher::after_listing`](super::Watcher::after_listing).
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// 0 before the first page.
    pub(super) revision: i64,
    /// The pair that was written last.
    pub(super) newest: Option<KeyValue>,
    digest: DefaultHasher,
    bytes: u64,
}

impl Listing {
    /// Adds the next page, in ascending key order. The header of the first one gives the revision.
    pub fn add(&mut self, page: &RangeResponse) {
        if self.revision == 0 {
            self.revision = page.header.unwrap_or_default().revision;
        }

        for pair in &page.kvs {
            (&pair.key, &pair.value, pair.mod_revision).hash(&mut self.digest);
            self.bytes += pair.encoded_len() as u64;
        }

        // The pair is copied, or its bytes would keep the whole page in memory.
        let newest = page.kvs.iter().chain(&self.newest).max_by_key(|pair| pair.mod_revision);
        self.newest = newest.map(|pair| KeyValue {
            key: op::owned(&pair.key),
            value: op::owned(&pair.value),
            ..*pair
        });
    }

    /// The shortest time between two comparisons.
    pub(super) fn compare_interval(&self) -> Duration {
        Duration::from_secs(self.bytes / COMPARE_BYTES_PER_SECOND)
    }

    /// Reads the watched range again, at the listing's revision. Returns the cluster's revision if
    /// the pairs differ. Fails if the revision is compacted, which is no evidence of a change.
    pub(super) async fn compare(
        &self,
        client: &Client,
        watch: &WatchCreateRequest,
    ) -> Result<Option<i64>, Error> {
        let range = RangeRequest {
            key: watch.key.clone(),
            range_end: watch.range_end.clone(),
            revision: self.revision,
            ..RangeRequest::default()
        };

        let mut again = Self::default();
        let mut pages = client.pages(range.clone());
        while let Some(page) = pages.try_next().await? {
            again.add(&page);
        }
        if again.digest.finish() == self.digest.finish() {
            return Ok(None);
        }

        // The headers of pages have the revision at which they were read.
        let present = client.range(RangeRequest { count_only: true, ..range }).await?;
        Ok(Some(present.header.unwrap_or_default().revision))
    }
}
