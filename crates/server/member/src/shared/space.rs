//! Tells which keys and writers take the space that the quota counts.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use apply::StampRows;
use authors::{Authorship, Reader, Series};
use mvcc::kv::KvView;
use mvcc::{HistoryError, Store};
use types::{Bucket, RevKey, Revision};

use crate::shared::history::{ViewSource, read_error};
use crate::shared::state::State;

/// A page ends after this many bytes of the database, or of its own names. So no view of the database
/// is held for long, and a response stays small.
const READ_BYTES_MAX: u64 = 32 << 20;
const NAMES_BYTES_MAX: usize = 1 << 20;
/// The memory of a row, apart from its key.
const ROW_BYTES: usize = 32;
/// The number of keys that are looked up while `Apply` may have to wait.
const LOCKED_KEYS: usize = 128;

/// The rows of one key, or of one writer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Space {
    /// The number of rows, including tombstones.
    pub revisions: u64,
    /// The space of the current values.
    pub live_bytes: u64,
    /// The space that a compaction would free.
    pub old_bytes: u64,
}

/// What a page adds up by.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Grouping {
    /// The whole key.
    Key,
    /// The name of [`writer_name`].
    Writer,
}

/// The sums of some revisions.
pub struct SpacePage {
    /// By key or writer.
    pub sums: BTreeMap<Vec<u8>, Space>,
    /// Where the next page begins, if there is one.
    pub next: Option<RevKey>,
}

struct Row {
    key: Vec<u8>,
    revision: RevKey,
    is_tombstone: bool,
    bytes: u64,
}

impl Row {
    fn is_live_at(&self, revision: Revision, store: &Store) -> bool {
        let is_latest = || {
            store
                .latest(&self.key)
                .is_some_and(|it| it.without_value().mod_revision == self.revision.main)
        };
        !self.is_tombstone
            && store.freed_at(&self.key, self.revision).map_or_else(is_latest, |at| at > revision)
    }
}

/// Adds up the committed rows of the keys under `prefix`, from `from` up to `last`. Each row counts
/// with its share of its page, as it does for the quota, and as live if it was current at `last`.
///
/// # Errors
/// The database cannot be read.
pub fn space_page(
    state: &State,
    prefix: &[u8],
    from: RevKey,
    last: Revision,
    grouping: Grouping,
) -> Result<SpacePage, HistoryError> {
    let view = state.view();
    let mut rows: Vec<Row> = Vec::new();
    let (mut read_bytes, mut names_bytes, mut next) = (0, 0, None);
    let scanned = view.scan_sized(Bucket::Key, &from.to_live(), &mut |key, value, page_share| {
        let Some((revision, is_tombstone)) = RevKey::parse(key) else {
            return ControlFlow::Continue(());
        };
        if revision.main > last {
            return ControlFlow::Break(());
        }
        if read_bytes >= READ_BYTES_MAX || names_bytes >= NAMES_BYTES_MAX {
            next = Some(revision);
            return ControlFlow::Break(());
        }

        read_bytes += page_share;
        if let Some(pair) = KvView::parse(value).ok().filter(|pair| pair.key.starts_with(prefix)) {
            names_bytes += pair.key.len() + ROW_BYTES;
            rows.push(Row { key: pair.key.to_vec(), revision, is_tombstone, bytes: page_share });
        }
        ControlFlow::Continue(())
    });
    scanned.map_err(|error| read_error(&error))?;

    let mut are_live = Vec::with_capacity(rows.len());
    for chunk in rows.chunks(LOCKED_KEYS) {
        let published = state.blocking_read();
        are_live.extend(chunk.iter().map(|row| row.is_live_at(last, published.machine.store())));
    }

    let source = ViewSource { view: &*view, threads: 1 };
    let stamp_rows = StampRows(&source);
    let mut stamps = Reader::new(&stamp_rows, Series::V3);
    let mut sums = BTreeMap::<Vec<u8>, Space>::new();
    for (Row { key, revision, bytes, .. }, is_live) in rows.into_iter().zip(are_live) {
        let name = match grouping {
            Grouping::Key => key,
            Grouping::Writer => {
                author_name(&stamps.stamp(revision.main.0.cast_unsigned())?.into()).into_bytes()
            }
        };

        let sum = sums.entry(name).or_default();
        sum.revisions += 1;
        *(if is_live { &mut sum.live_bytes } else { &mut sum.old_bytes }) += bytes;
    }
    Ok(SpacePage { sums, next })
}

/// Returns a key as text, with escapes for what cannot be printed.
#[must_use]
pub fn key_text(key: &[u8]) -> String {
    let parts = key.utf8_chunks().flat_map(|it| {
        [it.valid().escape_debug().to_string(), it.invalid().escape_ascii().to_string()]
    });
    parts.collect()
}

/// Returns a name such as `ann@10.0.0.7`, from a user or certificate and an address. Either may be empty.
#[must_use]
pub fn writer_name(parts: [&str; 2]) -> String {
    let known = Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty()));
    if known.is_empty() { "unknown".to_owned() } else { known.join("@") }
}

pub(crate) fn author_name(Authorship { user, certificate, address, .. }: &Authorship) -> String {
    writer_name([if user.is_empty() { certificate } else { user }, address])
}
