//! The memory limit of a running member, which can change.

use std::sync::atomic::Ordering;

use crate::host::Host;
use crate::key_memory::KeyMemory;
use crate::message::{Message, ToApply, ToRaft};
use crate::options::memory_budget::MemoryBudget;
use crate::shared::Shared;

impl Shared {
    /// Returns the memory of the keys as of the last applied entry.
    #[inline]
    pub fn key_memory(&self) -> KeyMemory {
        KeyMemory::new(self.summary.key_bytes(), self.memory_limit_bytes())
    }

    /// Returns [`MemoryBudget::total_bytes`].
    pub fn memory_limit_bytes(&self) -> usize {
        self.memory_limit_bytes.load(Ordering::Relaxed)
    }

    /// Returns [`MemoryBudget::proposal_bytes`].
    #[inline]
    pub fn proposal_bytes(&self) -> usize {
        self.proposal_bytes.load(Ordering::Relaxed)
    }

    /// Applies new limits to the running member. `value_bytes` limits the memory that holds the
    /// current values of keys. The call moves no value: later writes drop the values that exceed the
    /// limit, and values that are only on disk stay there until their keys are written again.
    pub fn resize(&self, memory: MemoryBudget, value_bytes: usize, host: &dyn Host) {
        self.memory_limit_bytes.store(memory.total_bytes, Ordering::Relaxed);
        self.proposal_bytes.store(memory.proposal_bytes(), Ordering::Relaxed);
        self.watch.resize(&memory);

        host.send(Message::Raft(ToRaft::Resize(memory.raft)));
        host.send(Message::Apply(ToApply::Resize(Box::new(memory), value_bytes)));
    }
}
