//! Events: the result of an operation, as replies and watchers show it.

use std::sync::Arc;

/// Kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are etcd's")]
pub enum Action {
    Get,
    Create,
    Set,
    Update,
    Delete,
    CompareAndSwap,
    CompareAndDelete,
    Expire,
}

impl Action {
    /// All actions.
    pub const ALL: [Self; 8] = [
        Self::Get,
        Self::Create,
        Self::Set,
        Self::Update,
        Self::Delete,
        Self::CompareAndSwap,
        Self::CompareAndDelete,
        Self::Expire,
    ];

    /// The text of the field `action`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Create => "create",
            Self::Set => "set",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::CompareAndSwap => "compareAndSwap",
            Self::CompareAndDelete => "compareAndDelete",
            Self::Expire => "expire",
        }
    }

    /// The action with this name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|action| action.name() == name)
    }
}

/// One event: the reply to a request, or a change that watchers see.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The kind of the event.
    pub action: Action,
    /// The node after the event; for a removal, only its key, its indexes and `dir`.
    pub node: NodeView,
    /// The node before the event, without children.
    pub prev_node: Option<NodeView>,
    /// The store index of the reply (`X-Etcd-Index`). For a change it equals the modified index of
    /// `node`.
    pub index: u64,
    /// Whether the reply has status 201: after a `create`, or a `set` of a node that did not exist.
    pub is_created: bool,
    /// Whether this is a renewal of a TTL, which watchers do not see.
    pub refresh: bool,
}

impl Event {
    /// Returns the size of the keys and values, without those of children.
    #[inline]
    #[must_use]
    pub fn text_bytes(&self) -> usize {
        self.strings().map(str::len).sum()
    }

    #[inline]
    pub(crate) fn strings(&self) -> impl Iterator<Item = &str> {
        let nodes = std::iter::once(&self.node).chain(&self.prev_node);
        nodes.flat_map(|node| [&*node.key, node.value.as_deref().unwrap_or_default()])
    }
}

/// A node as shown in an event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeView {
    /// The full path, including the namespace prefix, such as `/1` for user keys.
    pub key: Arc<str>,
    /// The value of a file, shared with the tree; `None` for a directory, and in the
    /// [`Event::node`] of a removal.
    pub value: Option<Arc<str>>,
    /// Whether the node is a directory.
    pub dir: bool,
    /// The expiration in unix nanoseconds, or `None` if the node does not expire.
    pub expiration: Option<i64>,
    /// The remaining TTL in seconds when the event happened. If this is `None` for a node that
    /// expires, the TTL is computed from `expiration` when the reply is written.
    pub ttl: Option<i64>,
    /// The visible children, if the directory was listed.
    pub nodes: Option<Vec<Self>>,
    /// The store index of the last change of the node.
    pub modified_index: u64,
    /// The store index of the creation of the node.
    pub created_index: u64,
}
