//! A copy of the few values in the replicated state that raft, the peer streams and client streams
//! need. One entry can keep that state locked for seconds, and these readers must not wait for the
//! lock.
//!
//! Invariants: the copy is updated before the replicated state is unlocked.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use apply::Machine;
use membership::Membership;
use parking_lot::RwLock;
use proto::history::{Claim, Mark};
use types::{NodeId, Revision};

use crate::history_mark;

/// The values as of the last entry whose effects a reader of the replicated state can see.
pub struct Summary {
    membership: RwLock<Arc<Membership>>,
    revision: AtomicI64,
    compacted: AtomicI64,
    has_v2_data: AtomicBool,
    key_bytes: AtomicUsize,
    mark: OnceLock<Mark>,
}

impl Summary {
    pub(crate) fn of(machine: &Machine) -> Self {
        Self {
            membership: Arc::new(machine.membership().clone()).into(),
            revision: machine.store().current_revision().0.into(),
            compacted: machine.store().compacted_revision().0.into(),
            has_v2_data: apply::has_v2_data(machine.v2()).into(),
            key_bytes: machine.key_bytes().into(),
            mark: machine.history_mark().map(OnceLock::from).unwrap_or_default(),
        }
    }

    /// Returns the members and the cluster version.
    pub fn membership(&self) -> Arc<Membership> {
        Arc::clone(&self.membership.read())
    }

    /// Returns the revision of the key-value store.
    pub fn revision(&self) -> Revision {
        Revision(self.revision.load(Ordering::Acquire))
    }

    /// Returns the current and the compacted revision. The compacted revision is never higher.
    pub(crate) fn revisions(&self) -> (Revision, Revision) {
        // This reads in the opposite order of `update`. Otherwise a newer compaction could be
        // paired with an older revision.
        let compacted = Revision(self.compacted.load(Ordering::Acquire));
        (self.revision(), compacted)
    }

    /// Whether there are v2 keys, users or roles.
    pub(crate) fn has_v2_data(&self) -> bool {
        self.has_v2_data.load(Ordering::Acquire)
    }

    /// Returns [`Machine::key_bytes`].
    #[inline]
    pub(crate) fn key_bytes(&self) -> usize {
        self.key_bytes.load(Ordering::Relaxed)
    }

    /// Returns the history mark.
    pub(crate) fn mark(&self) -> Option<Mark> {
        self.mark.get().copied()
    }

    /// Returns what the member `local` says about its history to `peer`.
    pub fn claim(&self, local: NodeId, peer: NodeId) -> Claim {
        history_mark::claim(self.mark(), local, peer, &self.membership())
    }

    pub(crate) fn update(&self, machine: &Machine) {
        if *self.membership() != *machine.membership() {
            let copy = Arc::new(machine.membership().clone());
            *self.membership.write() = copy;
        }

        if let Some(mark) = machine.history_mark() {
            self.mark.get_or_init(|| mark);
        }

        self.revision.store(machine.store().current_revision().0, Ordering::Release);
        self.compacted.store(machine.store().compacted_revision().0, Ordering::Release);
        self.has_v2_data.store(apply::has_v2_data(machine.v2()), Ordering::Release);
        self.key_bytes.store(machine.key_bytes(), Ordering::Relaxed);
    }
}
