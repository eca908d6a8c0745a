//! Reads the keys under a prefix, of either API, in one form.

use bytes::Bytes;
use cli::{ProgressBar, Stop};
use etch_client::etcdserverpb::RangeRequest;
use etch_client::mvccpb::KeyValue;
use etch_client::op;

use crate::shared::past::{Keys, Source};

/// A key in the store. The key of a v2 directory ends with a slash, and its value is empty.
#[derive(Clone)]
pub(super) struct Stored {
    pub(super) key: Bytes,
    pub(super) value: Bytes,
    /// The mod revision, or v2's modified index.
    pub(super) revision: i64,
    /// Whether the key itself has a lease or a TTL.
    pub(super) expires: bool,
    /// Whether the key belongs to a running process: it expires, or in v2, a node above or under it does.
    pub(super) is_leased: bool,
}

impl From<KeyValue> for Stored {
    fn from(pair: KeyValue) -> Self {
        let KeyValue { key, value, mod_revision, lease, .. } = pair;
        Self { key, value, revision: mod_revision, expires: lease != 0, is_leased: lease != 0 }
    }
}

/// The v3 keys under a prefix at one revision, in pages. Shows its progress on a terminal.
pub(super) struct Listing<'a> {
    pub(super) revision: i64,
    pub(super) total: u64,
    keys: Keys<'a>,
    done: u64,
    bar: ProgressBar,
}

impl<'a> Listing<'a> {
    /// Starts to read at a revision; 0 means the current one.
    pub(super) async fn open(
        source: &'a Source,
        prefix: &[u8],
        revision: i64,
    ) -> Result<Self, Stop> {
        let range = RangeRequest { revision, ..op::get_prefix(prefix) };
        let counted = source.range(RangeRequest { count_only: true, ..range.clone() }).await?;

        let revision =
            if revision > 0 { revision } else { counted.header.unwrap_or_default().revision };
        Ok(Self {
            revision,
            total: counted.count.cast_unsigned(),
            keys: source.keys(RangeRequest { revision, ..range }),
            done: 0,
            bar: ProgressBar::new("read"),
        })
    }

    /// Returns the next page; `None` after the last one.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Stored>>, Stop> {
        // The bar is visible only during the wait, because the caller may print the page.
        self.bar.show(self.done, self.total);
        let page = self.keys.next().await;
        self.bar.end();

        let Some(pairs) = page? else { return Ok(None) };
        self.done += pairs.len() as u64;
        Ok(Some(pairs.into_iter().map(Stored::from).collect()))
    }
}
