//! Reads the keys for one render. Each round of the template may ask for more keys, which are added
//! to the same reading.
//!
//! Invariants: all v3 keys are from one revision. A refusal is recorded and does not end the
//!             reading, because the template may turn out not to need the refused span.

mod gaps;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use etch_client::v2::{Error as V2Error, Node};
use futures_util::{StreamExt as _, stream};

use super::v3::{Pairs, Refusal};
use super::{Budget, Expiry, Found, Needs, ReadError, Store};
use crate::span::{Subtree, outermost};

/// Maximum number of concurrent v3 requests of one reading. Further spans wait.
const V3_REQUESTS_MAX: usize = 32;

/// One pass over the store.
pub(crate) struct Reading<'a> {
    store: &'a Store,
    found: Found,
    budget: Budget,
    v2: BTreeMap<Subtree, InV2>,
    /// The indexes at which v2 has responded.
    v2_indexes: BTreeSet<u64>,
    v2_digest: u64,
    /// The keys that v2 has returned, and whether v3 has the same value.
    v2_keys: BTreeMap<Bytes, bool>,
    v3: BTreeMap<Subtree, InV3>,
    has_v3_keys: bool,
}

/// The response of v2 for a span.
enum InV2 {
    Present,
    /// With the error message of v2. An empty root has none.
    Absent(Option<String>),
    Failed(V2Error),
}

/// The response of v3 for a span.
#[derive(Clone)]
enum InV3 {
    Read,
    Refused(Refusal),
}

/// The spans to read from v3.
struct V3Spans {
    required: BTreeSet<Subtree>,
    /// The spans that v2 has. They are optional because the endpoint may be a v2 proxy, without v3.
    optional: BTreeSet<Subtree>,
}

impl<'a> Reading<'a> {
    pub(crate) fn new(store: &'a Store) -> Self {
        Self {
            store,
            found: Found::default(),
            budget: Budget::default(),
            v2: BTreeMap::new(),
            v2_indexes: BTreeSet::new(),
            v2_digest: 0,
            v2_keys: BTreeMap::new(),
            v3: BTreeMap::new(),
            has_v3_keys: false,
        }
    }

    pub(crate) fn found(&self) -> &Found {
        &self.found
    }

    /// Returns a digest of the v2 keys if v2 was written while they were read. v2 has no reads at a
    /// past index, so only a second reading with the same digest shows that they belong together.
    pub(crate) fn doubtful_v2_digest(&self) -> Option<u64> {
        let has_keys = self.v2.values().any(|it| matches!(it, InV2::Present));
        (has_keys && self.v2_indexes.len() > 1).then_some(self.v2_digest)
    }

    /// Reads the parts of `needs` that have not been read yet. Call [`Self::verify`] before using
    /// the keys for a file.
    pub(crate) async fn extend(&mut self, needs: &Needs) -> Result<(), ReadError> {
        if let Some(outage) = self.store.recent_outage() {
            return Err(outage);
        }

        let result = self.extend_both(needs).await;
        if let Err(outage @ ReadError::Outage(_)) = &result {
            self.store.note_outage(outage);
        }
        result
    }

    async fn extend_both(&mut self, needs: &Needs) -> Result<(), ReadError> {
        // v2 comes first, because it decides which spans v3 must serve.
        self.extend_v2(needs).await?;

        let V3Spans { required, optional } = self.v3_spans(needs);
        self.extend_v3(&required).await?;
        self.extend_v3_if_served(&optional).await
    }

    async fn extend_v2(&mut self, needs: &Needs) -> Result<(), ReadError> {
        let v2 = &self.store.v2;
        let is_unread = |span: &Subtree| {
            let is_covered = |outer| matches!(self.v2.get(&outer), Some(InV2::Present));
            !self.v2.contains_key(span) && !span.enclosing().any(is_covered)
        };
        let spans = outermost(&needs.in_v2(self.store.backend)).into_iter().filter(is_unread);
        let least = self.v2_indexes.last().copied().unwrap_or(0);

        for (span, response) in v2.read(spans.collect(), least, &self.budget).await? {
            let response = match response {
                Ok(response) => response,
                // An unavailable v2 is an outage only if the template needs v2. One that only lists
                // services must also work with an endpoint that serves only gRPC.
                Err(error @ V2Error::Unavailable(_))
                    if v2.is_used() || needs.keys.contains(&span) =>
                {
                    return Err(v2.failure(&error));
                }
                Err(error) => {
                    self.v2.insert(span, InV2::Failed(error));
                    continue;
                }
            };

            self.v2_indexes.insert(response.index);
            let state = match response.leaves {
                Ok(leaves) => {
                    leaves.into_iter().for_each(|leaf| self.add_v2(leaf));
                    InV2::Present
                }
                Err(message) => InV2::Absent(message),
            };
            self.v2.insert(span, state);
        }
        Ok(())
    }

    fn add_v2(&mut self, leaf: Node) {
        let expiry = leaf.expiration.map(|_| Expiry::Ttl(leaf.modified_index));
        let (key, value) = (Bytes::from(leaf.key), Bytes::from(leaf.value));
        // An earlier round may have read the key from v3.
        let is_in_v3 = self.found.values.get(&key) == Some(&value);
        self.v2_keys.entry(key.clone()).or_insert(is_in_v3);

        let hash = self.found.add(key, value, leaf.modified_index, expiry);
        self.v2_digest = self.v2_digest.wrapping_add(hash);
    }

    fn v3_spans(&self, needs: &Needs) -> V3Spans {
        let is_in_v2 = |span: &Subtree| matches!(span.find_in(&self.v2), Some(InV2::Present));
        let (optional, mut required): (BTreeSet<_>, BTreeSet<_>) =
            outermost(&needs.merged_with_v3(self.store.backend)).into_iter().partition(is_in_v2);

        required.extend(needs.v3_services.iter().cloned());
        V3Spans { required: outermost(&required), optional }
    }

    fn unread_in_v3(&self, spans: &BTreeSet<Subtree>) -> Vec<Subtree> {
        let is_unread = |span: &&Subtree| {
            let is_covered = |outer| matches!(self.v3.get(&outer), Some(InV3::Read));
            !self.v3.contains_key(span) && !span.enclosing().any(is_covered)
        };
        spans.iter().filter(is_unread).cloned().collect()
    }

    async fn extend_v3(&mut self, spans: &BTreeSet<Subtree>) -> Result<(), ReadError> {
        let v3 = &self.store.v3;
        let mut spans = self.unread_in_v3(spans).into_iter();

        // The first response sets the revision for all others.
        while self.found.revision == 0
            && let Some(span) = spans.next()
        {
            let response = v3.read(&span, 0, &self.budget).await?;
            // A rejected login concerns all spans, and each attempt would cost a password check.
            if let Err(refusal) = &response
                && !refusal.is_denial
            {
                self.v3.extend(spans.by_ref().map(|it| (it, InV3::Refused(refusal.clone()))));
            }
            self.add_v3(span, response);
        }

        let (revision, budget) = (self.found.revision, self.budget.clone());
        let budget = &budget;
        let reads = stream::iter(spans).map(|span| async move {
            let response = v3.read(&span, revision, budget).await;
            (span, response)
        });
        let mut responses = reads.buffered(V3_REQUESTS_MAX);
        while let Some((span, response)) = responses.next().await {
            self.add_v3(span, response?);
        }
        Ok(())
    }

    async fn extend_v3_if_served(&mut self, spans: &BTreeSet<Subtree>) -> Result<(), ReadError> {
        let Store { v2, v3, .. } = self.store;
        let Some(first) = self.unread_in_v3(spans).into_iter().next() else { return Ok(()) };
        if v3.is_used() || self.found.revision != 0 {
            return self.extend_v3(spans).await;
        }
        if v3.was_closed_recently() {
            return Ok(());
        }

        let mut result = self.extend_v3(spans).await;
        if self.is_v3_silent(&result) && v2.present_index(&first).await.is_ok() {
            // If v2 still responds and v3 then fails again, v3 is not served, which is not an
            // outage.
            result = self.extend_v3(spans).await;
            if self.is_v3_silent(&result) {
                v3.close();
                self.store.report_unread_v3("the endpoint does not serve v3");
                return Ok(());
            }
        }
        result
    }

    /// Whether v3 has not responded to any request of this reading.
    fn is_v3_silent(&self, result: &Result<(), ReadError>) -> bool {
        matches!(result, Err(ReadError::Outage(_))) && self.found.revision == 0
    }

    fn add_v3(&mut self, span: Subtree, response: Result<Pairs, Refusal>) {
        let Pairs { revision, pairs } = match response {
            Ok(pairs) => pairs,
            Err(refusal) => {
                self.v3.insert(span, InV3::Refused(refusal));
                return;
            }
        };

        self.found.revision = revision;
        self.has_v3_keys |= !pairs.is_empty();
        for pair in pairs {
            if let Some(is_same) = self.v2_keys.get_mut(&pair.key) {
                *is_same = self.found.values.get(&pair.key) == Some(&pair.value);
            }
            let expiry = Expiry::of_lease(pair.lease);
            self.found.add(pair.key, pair.value, pair.mod_revision.unsigned_abs(), expiry);
        }
        self.v3.insert(span, InV3::Read);
    }
}
