//! Caches answers built from many records, so that a query for a large service costs only as much
//! as the part of the answer that is sent.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::answer::{Answer, Kind};
use crate::name::Name;
use crate::select::VISITS_MAX;

/// An answer made of fewer keys than this is cheap to rebuild, and is not kept.
const VISITS_MIN: usize = 32;
/// Maximum number of cached answers; above it, the cache is cleared. The limit is low because each
/// change of a key must check every cached answer, to see whether the answer is stale.
const ANSWERS_MAX: usize = 256;
/// Maximum number of keys in all cached answers, at about 200 bytes each.
const VISITS_KEPT_MAX: usize = 2 * VISITS_MAX;

#[derive(Default)]
pub(crate) struct Cache {
    /// The cached answers by query. Each has a *scope*: the common prefix of all paths that were
    /// read to build it. A change of a key with that prefix drops the answer from the cache.
    answers: BTreeMap<(Name, Kind), (Arc<Answer>, Vec<u8>)>,
    /// The sum of the `visits` of all answers that were cached since the cache was last emptied. It
    /// is only an upper bound for the answers that are in the cache now, because `changed` does not
    /// lower it.
    visits: usize,
    /// The Unix time, in seconds, at which the answers were made. Their TTLs and serial numbers
    /// depend on it.
    unix_seconds: u32,
}

impl Cache {
    /// Returns a cached answer. Empties the cache first if its answers were made at a different
    /// `unix_seconds`.
    pub(crate) fn find(
        &mut self,
        question: &(Name, Kind),
        unix_seconds: u32,
    ) -> Option<Arc<Answer>> {
        if unix_seconds != self.unix_seconds {
            *self = Self { unix_seconds, ..Self::default() };
        }

        self.answers.get(question).map(|(answer, _)| Arc::clone(answer))
    }

    /// Keeps an answer if it was costly to build. `visits` is the number of keys and paths that
    /// were looked at for it, and `scope` is the common prefix of these paths.
    pub(crate) fn offer(
        &mut self,
        question: (Name, Kind),
        answer: &Arc<Answer>,
        scope: Vec<u8>,
        visits: usize,
    ) {
        if visits < VISITS_MIN {
            return;
        }

        if self.answers.len() == ANSWERS_MAX || self.visits + visits > VISITS_KEPT_MAX {
            self.clear();
        }
        self.visits += visits;
        self.answers.insert(question, (Arc::clone(answer), scope));
    }

    /// Forgets the answers that may depend on the key at a path.
    pub(crate) fn changed(&mut self, path: &[u8]) {
        self.answers.retain(|_, (_, scope)| !path.starts_with(scope));
    }

    pub(crate) fn clear(&mut self) {
        self.answers.clear();
        self.visits = 0;
    }
}
