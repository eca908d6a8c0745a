//! The IDs of removed members, for the peer streams, which must not wait for the replicated state.

use std::collections::BTreeSet;
use std::sync::{PoisonError, RwLock};

use member::Shared;
use types::NodeId;

/// A copy of the IDs in the replicated state.
#[derive(Default)]
pub(crate) struct RemovedIds(RwLock<BTreeSet<NodeId>>);

impl RemovedIds {
    /// Renews the copy. The caller must not have locked the replicated state.
    pub(crate) fn copy_from(&self, shared: &Shared) {
        let ids = shared.state.read().machine.membership().removed.clone();
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = ids;
    }

    pub(crate) fn contains(&self, id: NodeId) -> bool {
        self.0.read().unwrap_or_else(PoisonError::into_inner).contains(&id)
    }
}
