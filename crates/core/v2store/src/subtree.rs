//! Serves reads whose response may be large. A large response is built without locking the store.

use std::sync::Arc;

use types::V2Error;

use crate::node::Node;
use crate::store::{Depth, Store, listing};
use crate::{Action, Event, NodeView, path};

/// A point-in-time view of a node and its descendants, from which a large response can be built
/// without locking the store. Drop it promptly: it shares its nodes with the store, so while it
/// exists, a write must copy the shared directories on the path that it changes.
pub struct Subtree {
    node: Arc<Node>,
    path: String,
    depth: Depth,
    index: u64,
}

impl Store {
    /// Like [`Store::get`], but returns `None` if the response needs more than `bytes_max` of
    /// memory.
    /// The size that is compared includes hidden nodes, although the response omits them.
    ///
    /// # Errors
    /// As [`Store::get`].
    pub fn get_within(
        &self,
        path: &str,
        recursive: bool,
        bytes_max: usize,
    ) -> Result<Option<Event>, V2Error> {
        let path = path::clean(path);
        let depth = depth(recursive);
        let node = self.find_for_read(&path)?;

        let fits = bytes_left(node, path.len(), depth, bytes_max).is_some();
        Ok(fits.then(|| event(node, &path, depth, self.index)))
    }

    #[inline]
    pub(crate) fn find_for_read(&self, path: &str) -> Result<&Node, V2Error> {
        let found = self.find(path);
        self.reads.count(found.is_ok());
        found
    }

    /// Returns a point-in-time view of the node at `path`, for a response that
    /// [`Store::get_within`] has found too large. `get_within` has already counted the read in the
    /// statistics, so this function does not count it again.
    ///
    /// # Errors
    /// As [`Store::get`].
    pub fn subtree(&self, path: &str, recursive: bool) -> Result<Subtree, V2Error> {
        let path = path::clean(path).into_owned();
        self.find(&path)?;

        // `find` has produced the error for a missing node, but it returns only a reference. The
        // `Subtree` needs the node's `Arc`, so walk down the path again.
        let node =
            path::elements(&path).try_fold(&self.root, |node, name| node.children()?.get(name));
        let node = Arc::clone(node.expect("found above"));
        Ok(Subtree { node, path, depth: depth(recursive), index: self.index })
    }
}

impl Subtree {
    /// The memory that the response needs, including its values. The result can be too high,
    /// because it includes hidden nodes, which the response omits.
    #[must_use]
    pub fn response_bytes(&self) -> usize {
        // `bytes_left` subtracts the size of the response from a budget. Give it the largest
        // possible budget, and see how much it subtracts.
        usize::MAX - bytes_left(&self.node, self.path.len(), self.depth, usize::MAX).unwrap_or(0)
    }

    /// Builds the response.
    #[must_use]
    pub fn into_event(self) -> Event {
        event(&self.node, &self.path, self.depth, self.index)
    }
}

pub(crate) fn depth(recursive: bool) -> Depth {
    if recursive { Depth::All } else { Depth::Children }
}

#[inline]
pub(crate) fn event(node: &Node, path: &str, depth: Depth, index: u64) -> Event {
    let node = listing(node, path.into(), depth);
    Event { action: Action::Get, node, prev_node: None, index, is_created: false, refresh: false }
}

/// Returns `budget` minus the size of a listing, or `None` as soon as the listing exceeds `budget`.
/// Hidden nodes are counted too, although a listing omits them.
fn bytes_left(node: &Node, path_bytes: usize, depth: Depth, budget: usize) -> Option<usize> {
    let left = budget.checked_sub(size_of::<NodeView>() + path_bytes + node.value().len())?;
    if depth == Depth::Nothing {
        return Some(left);
    }
    let Some(children) = node.children() else { return Some(left) };
    let below = if depth == Depth::All { Depth::All } else { Depth::Nothing };
    children.iter().try_fold(left, |left, (name, child)| {
        bytes_left(child, path_bytes + 1 + name.len(), below, left)
    })
}
