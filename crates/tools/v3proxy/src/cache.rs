//! Recent responses to serializable ranges.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::upstream::Caller;

/// How long an entry is valid. This bounds staleness after a key or permission change that bypasses
/// this proxy.
const LIFETIME: Duration = Duration::from_secs(2);
/// Beyond this number of entries, the oldest is evicted.
const ENTRIES_MAX: usize = 2048;
/// Beyond this size of all entries, the oldest is evicted.
const TOTAL_MAX_BYTES: usize = 64 << 20;
/// Larger responses are not kept.
const ENTRY_MAX_BYTES: usize = 4 << 20;

/// The keys from `start` to just before `end`.
pub(crate) struct CachedRange {
    start: Vec<u8>,
    end: Option<Vec<u8>>,
}

impl CachedRange {
    pub(crate) const ALL: Self = Self { start: Vec::new(), end: None };

    pub(crate) fn new(key: &[u8], range_end: &[u8]) -> Self {
        let end = match range_end {
            [] => Some([key, &[0]].concat()),
            [0] => None,
            end => Some(end.to_vec()),
        };
        Self { start: key.to_vec(), end }
    }

    fn overlaps(&self, other: &Self) -> bool {
        let starts_before_end =
            |a: &Self, b: &Self| b.end.as_ref().is_none_or(|end| a.start < *end);
        starts_before_end(self, other) && starts_before_end(other, self)
    }
}

/// The caller, and the encoded request.
pub(crate) type Key = (Caller, Vec<u8>);

struct Entry {
    span: CachedRange,
    asked_at: Instant,
    /// Distinguishes this entry from an earlier one that a write has removed.
    ticket: u64,
    response: Option<Bytes>,
    size_bytes: usize,
}

/// An entry is created before the request goes to a member, so that a write in the meantime can
/// remove it.
#[derive(Default)]
pub(crate) struct Cache {
    entries: BTreeMap<Key, Entry>,
    tickets: u64,
    size_bytes: usize,
}

impl Cache {
    /// Returns the response if there is one, and the ticket for [`Cache::fill`].
    pub(crate) fn look_up(
        &mut self,
        key: &Key,
        span: CachedRange,
        now: Instant,
    ) -> (Option<Bytes>, u64) {
        if let Some(entry) = self.entries.get(key).filter(|it| now - it.asked_at < LIFETIME) {
            return (entry.response.clone(), entry.ticket);
        }
        self.tickets += 1;
        // The span holds up to two more copies of the key.
        let size_bytes = key.0.size_bytes() + 3 * key.1.len();
        let entry = Entry { span, asked_at: now, ticket: self.tickets, response: None, size_bytes };
        self.size_bytes += size_bytes;
        self.size_bytes -= self.entries.insert(key.clone(), entry).map_or(0, |old| old.size_bytes);
        self.trim();
        (None, self.tickets)
    }

    pub(crate) fn fill(&mut self, key: &Key, ticket: u64, response: &[u8]) {
        let Some(entry) = self.entries.get_mut(key) else { return };
        if entry.ticket == ticket && entry.response.is_none() && response.len() <= ENTRY_MAX_BYTES {
            entry.response = Some(Bytes::copy_from_slice(response));
            entry.size_bytes += response.len();
            self.size_bytes += response.len();
            self.trim();
        }
    }

    /// Removes what overlaps `spans`, and what has expired.
    pub(crate) fn forget(&mut self, spans: &[CachedRange], now: Instant) {
        self.remove(|it| {
            now - it.asked_at >= LIFETIME || spans.iter().any(|span| span.overlaps(&it.span))
        });
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    fn trim(&mut self) {
        while self.entries.len() > ENTRIES_MAX || self.size_bytes > TOTAL_MAX_BYTES {
            let Some(oldest) = self.entries.values().map(|it| it.ticket).min() else { return };
            // Removing several at once makes this search rare.
            let last = oldest + (self.tickets - oldest) / 8;
            self.remove(|it| it.ticket <= last);
        }
    }

    fn remove(&mut self, must_go: impl Fn(&Entry) -> bool) {
        self.entries.retain(|_, entry| !must_go(entry));
        self.size_bytes = self.entries.values().map(|it| it.size_bytes).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_are_evicted_by_writes_age_or_size() {
        let (mut cache, key, now) = (Cache::default(), Key::default(), Instant::now());
        let span = || CachedRange::new(b"b", b"d");
        let (_, overtaken) = cache.look_up(&key, span(), now);
        cache.forget(&[CachedRange::new(b"c", b"")], now);
        let (_, ticket) = cache.look_up(&key, span(), now);
        cache.fill(&key, overtaken, b"old");
        cache.fill(&key, ticket, b"new");
        cache.forget(&[CachedRange::new(b"a", b"b"), CachedRange::new(b"d", b"\0")], now);
        assert_eq!(cache.look_up(&key, span(), now).0.unwrap(), "new");
        assert_eq!(cache.look_up(&key, span(), now + LIFETIME).0, None);
        for number in 0..2 * ENTRIES_MAX {
            cache.look_up(&(Caller::default(), number.to_be_bytes().into()), span(), now);
            assert!(cache.len() <= ENTRIES_MAX);
        }
    }
}
