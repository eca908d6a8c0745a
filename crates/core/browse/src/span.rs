//! Intervals of keys.

/// The keys from `from` (inclusive) to `until` (exclusive).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    /// The first key.
    pub from: Vec<u8>,
    /// The first key after the span, or `None` if the span has no end.
    pub until: Option<Vec<u8>>,
}

impl Span {
    /// Returns the keys that begin with `prefix`.
    #[must_use]
    pub fn below(prefix: &[u8]) -> Self {
        // The span ends at the prefix with its last byte incremented. A byte 0xff cannot be
        // incremented, so it is dropped. If no other byte remains, the span has no end.
        let last = prefix.iter().rposition(|byte| *byte != u8::MAX);
        let until = last.map(|last| [&prefix[..last], &[prefix[last] + 1]].concat());
        Self { from: prefix.to_vec(), until }
    }

    /// Returns the part of this span that is not before `key`.
    #[must_use]
    pub fn starting_at(&self, key: &[u8]) -> Self {
        Self { from: key.max(&self.from).to_vec(), until: self.until.clone() }
    }

    /// Whether a key is in this span.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        *self.from <= *key && !self.ends_before(key)
    }

    pub(crate) fn ends_before(&self, key: &[u8]) -> bool {
        self.until.as_deref().is_some_and(|until| until <= key)
    }

    /// Returns the keys that are in both spans, if there can be any.
    #[must_use]
    pub fn overlap(&self, other: &Self) -> Option<Self> {
        let from = (&self.from).max(&other.from);
        let until = self.until.iter().chain(&other.until).min();
        let span = Self { from: from.clone(), until: until.cloned() };
        (!span.ends_before(from)).then_some(span)
    }
}
