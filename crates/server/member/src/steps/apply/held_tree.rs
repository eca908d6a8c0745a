//! Tracks the memory of the v2 tree while a snapshot holds a copy of it.
//!
//! The copy shares its nodes with the tree, but keeps each value that is replaced meanwhile. Fast
//! writers could so double the tree.

use v2store::{Event, NodeView};

/// Replaced values may take this part of the memory for keys. The rest of the memory may be in use,
/// for example by paused clients.
const REPLACED_DIVISOR: usize = 8;

/// A snapshot's copy of the v2 tree.
pub(super) struct HeldTree {
    /// The v2 index of the copy.
    index: u64,
    /// The values that only the copy still has.
    replaced_bytes: usize,
    /// The keys of the copy, and the newer values. Unlike `replaced_bytes`, this covers a directory
    /// that is deleted and filled again.
    total_bytes: usize,
}

impl HeldTree {
    pub(super) fn new(index: u64, key_bytes: usize) -> Self {
        Self { index, replaced_bytes: 0, total_bytes: key_bytes }
    }

    /// Counts a change of the tree.
    pub(super) fn count(&mut self, event: &Event) {
        // A refresh keeps its value.
        if event.refresh {
            return;
        }

        let value_bytes = |node: &NodeView| node.value.as_deref().map_or(0, str::len);
        self.total_bytes += value_bytes(&event.node);

        // A value that is newer than the copy is freed, so rewriting one key costs nothing more.
        match &event.prev_node {
            Some(old) if old.modified_index > self.index => {
                self.total_bytes = self.total_bytes.saturating_sub(value_bytes(old));
            }
            Some(old) => self.replaced_bytes += value_bytes(old),
            None => {}
        }
    }

    /// Whether the copy costs too much for a member whose keys may take this memory.
    pub(super) fn exceeds(&self, key_bytes_max: usize) -> bool {
        self.replaced_bytes > key_bytes_max / REPLACED_DIVISOR || self.total_bytes > key_bytes_max
    }
}

#[cfg(test)]
mod tests {
    use v2store::{Lifetime, Store};

    use super::*;

    #[test]
    fn neither_new_keys_nor_repeated_overwrites_count_as_replaced() {
        let mut tree = Store::new();
        let mut set =
            |key| tree.set(key, false, &"v".repeat(100), Lifetime::default()).result.unwrap();
        set("/1/a");
        let mut held = HeldTree::new(set("/1/b").index, 200);

        for key in ["/1/a", "/1/new"].repeat(10) {
            held.count(&set(key));
        }
        assert!(!held.exceeds(800));

        held.count(&set("/1/b"));
        assert!(held.exceeds(800));
    }
}
