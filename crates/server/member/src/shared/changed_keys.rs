//! Collects changes to the keys under given prefixes for a [`Feed`](crate::Feed).
//!
//! Invariants: a change is queued under the same lock that applies it. So the change is in the
//!             queue before any client can read it, and before its writer gets a reply.

use std::sync::atomic::{AtomicBool, Ordering};

use apply::Applied;
use mvcc::kv::Pair;
use mvcc::{EventKind, Store};
use parking_lot::Mutex;

/// Maximum size of the queued changes. Above it, the changes are dropped, and the feed reads all
/// its keys again.
const QUEUED_MAX_BYTES: usize = 8 << 20;
/// Memory that a queued change takes in addition to its key and value.
const CHANGE_BYTES: usize = 64;

/// A prefix, and the exclusive end of its key range; `None` if the range has no end.
pub(crate) type Prefix = (Vec<u8>, Option<Vec<u8>>);

pub(crate) struct ChangedKeys {
    pub(crate) prefixes: Vec<Prefix>,
    /// Whether the queue has changes. Can be read without the lock.
    has_news: AtomicBool,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    news: News,
    bytes: usize,
}

/// The changes since the last poll.
#[derive(Default)]
pub(crate) struct News {
    pub(crate) changes: Vec<(EventKind, Pair)>,
    /// Whether any key may have changed, so that the feed must read all its keys again. If so,
    /// `changes` is empty.
    pub(crate) is_everything: bool,
}

/// Returns the exclusive end of the keys under a prefix; `None` if they have no end.
pub(super) fn end_of(prefix: &[u8]) -> Option<Vec<u8>> {
    // The range ends at the prefix with its last byte incremented. Trailing 0xff bytes cannot be
    // incremented and are cut off.
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&prefix[..last], &[prefix[last] + 1]].concat())
}

impl ChangedKeys {
    pub(crate) fn new(prefixes: Vec<Vec<u8>>) -> Self {
        let with_end = |prefix: Vec<u8>| {
            let end = end_of(&prefix);
            (prefix, end)
        };
        let prefixes = prefixes.into_iter().map(with_end).collect();
        Self { prefixes, has_news: AtomicBool::new(false), queue: Mutex::default() }
    }

    /// Queues the changes that `entries` have made to keys under the prefixes. `store` is the state
    /// after these entries.
    #[cold]
    pub(crate) fn applied(&self, entries: &[Applied], store: &Store) {
        let events = entries.iter().flat_map(|applied| &applied.events);
        let mut queue = self.queue.lock();
        let is_followed =
            |key: &[u8]| self.prefixes.iter().any(|(prefix, _)| key.starts_with(prefix));
        for event in events.filter(|event| is_followed(&event.key)) {
            queue.bytes += CHANGE_BYTES + event.kv.len();
            queue.news.changes.push((event.kind, Pair::clone(&event.kv)));
        }

        // A large delete hides its keys from readers immediately, but produces its events later. If
        // it covers keys under the prefixes, the feed would keep those keys until the events
        // arrive. So the feed must read all its keys again.
        let loses_keys = entries.iter().filter(|entry| entry.deferred_keys > 0).any(|delete| {
            let mut prefixes = self.prefixes.iter();
            prefixes
                .any(|(from, to)| store.is_deleting_between(delete.revision, from, to.as_deref()))
        });

        // If `is_everything` is set already, it is set again to drop the changes that were just
        // queued. The feed gets them anyway when it reads all its keys.
        if loses_keys || queue.news.is_everything || queue.bytes > QUEUED_MAX_BYTES {
            drop(queue);
            self.everything_changed();
        } else if !queue.news.changes.is_empty() {
            self.has_news.store(true, Ordering::Release);
        }
    }

    /// Drops the queued changes, and makes the feed read all its keys again.
    pub(crate) fn everything_changed(&self) {
        let mut queue = self.queue.lock();
        queue.news = News { changes: Vec::new(), is_everything: true };
        queue.bytes = 0;
        self.has_news.store(true, Ordering::Release);
    }

    pub(crate) fn take(&self) -> Option<News> {
        if !self.has_news.load(Ordering::Acquire) {
            return None;
        }

        let mut queue = self.queue.lock();
        self.has_news.store(false, Ordering::Release);
        queue.bytes = 0;
        Some(std::mem::take(&mut queue.news))
    }
}
