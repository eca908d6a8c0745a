//! Lets one reader keep an up-to-date copy of the keys under given prefixes.
//!
//! Invariants: the reader does all the work, and the `Apply` step only queues the changes. Reading
//!             all keys releases the state lock after each chunk, so it delays `Apply` only
//!             briefly.
//! Source:     docs/decisions/0059-dns-catches-up-before-each-answer.md.

use std::sync::Arc;

use mvcc::kv::KvView;
use mvcc::{EventKind, HistoryError};

use crate::shared::Shared;
use crate::shared::changed_keys::ChangedKeys;

/// Maximum number of keys read per acquisition of the state lock.
const CHUNK_KEYS: usize = 500;

/// One update that brings the reader's copy closer to the current keys.
#[derive(Clone, Copy, Debug)]
pub enum Change<'a> {
    /// Discard all keys of the copy. A [`Change::Put`] for each existing key follows.
    Clear,
    /// A key has this value and lease.
    Put(KvView<'a>),
    /// A key is gone.
    Delete(&'a [u8]),
}

/// A feed of changes to the keys under given prefixes.
pub struct Feed {
    shared: Arc<Shared>,
    changed: Arc<ChangedKeys>,
}

impl Feed {
    /// Opens the feed of a member. The first [`Feed::catch_up`] delivers all existing keys under
    /// `prefixes`.
    ///
    /// # Panics
    /// If the member has had a feed before.
    #[must_use]
    pub fn open(shared: &Arc<Shared>, prefixes: Vec<Vec<u8>>) -> Self {
        let changed = Arc::new(ChangedKeys::new(prefixes));
        changed.everything_changed();
        assert!(shared.changed_keys.set(Arc::clone(&changed)).is_ok(), "a second feed");
        Self { shared: Arc::clone(shared), changed }
    }

    /// Calls `copy` with each change since the last call. Afterwards the reader's copy has every
    /// write that this member had applied before this call. If nothing has changed, the call costs
    /// only the read of one atomic flag.
    ///
    /// # Errors
    /// A value could not be read from the database. The next call begins again with all keys.
    pub fn catch_up(&mut self, copy: &mut dyn FnMut(Change<'_>)) -> Result<(), HistoryError> {
        // Reading all keys is not atomic: keys may change between its chunks. A second iteration
        // applies those changes, so that the copy shows one revision. If the second iteration must
        // read all keys too, the changes made meanwhile are left for the next call.
        for _ in 0..2 {
            let Some(news) = self.changed.take() else { break };
            if news.is_everything {
                // A failed read leaves the copy incomplete, so the next call must start over.
                self.read_all(copy).inspect_err(|_| self.changed.everything_changed())?;
                continue;
            }

            for (kind, pair) in &news.changes {
                let pair = KvView::parse(pair).expect("the store has encoded the pair");
                copy(match kind {
                    EventKind::Put => Change::Put(pair),
                    EventKind::Delete => Change::Delete(pair.key),
                });
            }
            break;
        }
        Ok(())
    }

    /// Makes the next [`Feed::catch_up`] begin again with all keys.
    pub fn rewind(&mut self) {
        self.changed.everything_changed();
    }

    fn read_all(&self, copy: &mut dyn FnMut(Change<'_>)) -> Result<(), HistoryError> {
        copy(Change::Clear);

        let state = &*self.shared.state;
        let mut chunk = Vec::new();
        for (start, end) in &self.changed.prefixes {
            let mut next = Some(start.clone());
            while let Some(from) = next {
                let add_to_chunk = |latest: &mvcc::Latest| chunk.push(latest.clone());
                next = state.blocking_read().machine.store().scan_latest(
                    &from,
                    end.as_deref(),
                    CHUNK_KEYS,
                    add_to_chunk,
                );

                // The lock is released here, so loading values does not delay apply.
                for latest in chunk.drain(..) {
                    // The value may have to be read from the database. If its row is gone, the key
                    // has changed since the scan, and that change is queued for the reader.
                    let Some(pair) = state.load(&latest)? else { continue };
                    let pair =
                        KvView::parse(&pair).map_err(|error| HistoryError(error.to_string()))?;
                    copy(Change::Put(pair));
                }
            }
        }
        Ok(())
    }
}
