//! Tracks the memory of the v2 tree while a snapshot holds a copy of it.
//!
//! The copy shares its nodes with the tree, but keeps each value that is replaced meanwhile. Fast
//! writers could so double the tree.

use v2store::{Event, NodeView};

/// A snapshot's copy of the v2 tree.
pub(super) struct HeldTree {
    /// The v2 index of the copy.
    index: u64,
    /// The memory of all keys when the copy was made, and of the values that were written since and
    /// still exist.
    bytes: usize,
}

impl HeldTree {
    pub(super) fn new(index: u64, key_bytes: usize) -> Self {
        Self { index, bytes: key_bytes }
    }

    /// Counts a change of the tree.
    pub(super) fn count(&mut self, event: &Event) {
        // A refresh keeps its value.
        if event.refresh {
            return;
        }

        // Only a value that is newer than the copy is freed. So rewriting one key costs nothing more.
        let value_bytes = |node: &NodeView| node.value.as_deref().map_or(0, str::len);
        let freed = event.prev_node.as_ref().filter(|node| node.modified_index > self.index);
        self.bytes =
            (self.bytes + value_bytes(&event.node)).saturating_sub(freed.map_or(0, value_bytes));
    }

    /// Whether both trees together need more than this memory.
    pub(super) fn exceeds(&self, bytes_max: usize) -> bool {
        self.bytes > bytes_max
    }
}

#[cfg(test)]
mod tests {
    use v2store::{Lifetime, Store};

    use super::*;

    #[test]
    fn only_the_first_overwrite_of_a_key_takes_more_memory() {
        let mut tree = Store::new();
        let mut set =
            |key| tree.set(key, false, &"v".repeat(100), Lifetime::default()).result.unwrap();
        let mut held = HeldTree::new(set("/1/a").index, 100);

        for _ in 0..10 {
            held.count(&set("/1/a"));
        }
        assert!(!held.exceeds(200));
        held.count(&set("/1/b"));
        assert!(held.exceeds(299));
    }
}
