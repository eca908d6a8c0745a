//! Refuses writes whose keys would not fit into the member's memory, before they are proposed.
//!
//! Source:     docs/decisions/0083-keys-have-a-memory-limit.md.

use std::pin::Pin;

use apply::Addition;
use member::KeyMemory;
use types::EtcdError;

use crate::handle::Handle;

/// Boxed, so that the futures of all writes stay small.
type Check<'a> = Pin<Box<dyn Future<Output = Result<(), EtcdError>> + Send + 'a>>;

impl Handle {
    /// Returns the memory of the keys, and its limits.
    #[inline]
    #[must_use]
    pub fn key_memory(&self) -> KeyMemory {
        self.inner().shared.key_memory()
    }

    /// Returns the check that a write must pass, or `None` if it needs none. `addition` describes
    /// the write, and is called only if the memory is full. The check fails with `KeyMemoryFull`,
    /// or with the errors of a linearizable read.
    #[inline]
    pub fn key_memory_check(
        &self,
        addition: impl FnOnce() -> Option<Addition>,
    ) -> Option<Check<'_>> {
        if !self.key_memory().is_full() {
            return None;
        }
        Some(Box::pin(self.check_addition(addition()?)))
    }

    async fn check_addition(&self, addition: Addition) -> Result<(), EtcdError> {
        if self.has_memory_for(&addition).await {
            return Ok(());
        }

        // Another member may have acknowledged the write that created the key, and this member may
        // not have applied it yet.
        self.linearize().await?;
        if self.has_memory_for(&addition).await { Ok(()) } else { Err(EtcdError::KeyMemoryFull) }
    }

    /// Whether a write fits into the memory for keys. Only a write that creates no key may use the
    /// reserved part of that memory.
    async fn has_memory_for(&self, addition: &Addition) -> bool {
        let memory = self.key_memory();
        if self.with_machine(|machine| machine.creates_key(addition)).await {
            !memory.is_full()
        } else {
            !memory.is_reserve_used_up()
        }
    }
}
