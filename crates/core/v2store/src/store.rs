//! The store: applies requests and returns events and changed rows.
//!
//! Besides the HTTP methods, a request can be `QGET`, a read that goes through the raft log, or
//! `SYNC`, which carries a time and removes the nodes that have expired by then.
//!
//! Owns:       [`Store`].
//! Uses:       `operations` for each kind of request, `node`, `history`, `stats`.
//! Never:      decides whether a request is permitted; it has already been validated and
//!             authorised.
//! Invariants: as in the crate header; see [`Store::check_invariants`].
//! Source:     etcd `apply_v2.go`, `v2store/store.go`.

use std::collections::BTreeSet;
use std::sync::Arc;

use proto::v2_request::V2Request;
use types::{V2Code, V2Error};

use crate::node::{Content, Node};
use crate::operations::Done;
use crate::stats::ReadStats;
use crate::{Action, Event, History, NodeView, RowChange, Stats, path, rows, subtree, time};

/// The v2 store: the tree of keys, with its index, recent events and counters.
///
/// A clone is cheap, because it shares the tree with the original. But the next write must then
/// copy each directory on its path. So clone the store to take a snapshot, but not for each read.
#[derive(Clone, Debug)]
pub struct Store {
    pub(crate) root: Arc<Node>,
    pub(crate) index: u64,
    /// The value of [`Node::tree_bytes`] for the root.
    pub(crate) tree_bytes: usize,
    /// All expirations with the paths of their nodes, earliest first.
    pub(crate) deadlines: Arc<BTreeSet<(i64, String)>>,
    pub(crate) history: Arc<History>,
    pub(crate) stats: Stats,
    pub(crate) reads: ReadStats,
    pub(crate) now: Option<i64>,
    /// See [`Store::discard_keys`].
    pub(crate) is_discarded: bool,
}

/// The highest index that is accepted from a snapshot or from the database. It is low enough that
/// later increments cannot overflow.
pub(crate) const INDEX_MAX: u64 = u64::MAX / 2;

/// How a write sets the expiration of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lifetime {
    /// The expiration in unix nanoseconds, or `None` for no expiration.
    pub expiration: Option<i64>,
    /// Whether the write only renews the expiration: it then keeps the value of the node and
    /// notifies no watcher.
    pub refresh: bool,
}

/// The result of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "the rows have to reach the engine"]
pub struct Applied {
    /// The reply to the client. Nobody reads the reply to a SYNC request (which removes expired
    /// nodes), so that reply is a placeholder: an `expire` event for `/`.
    pub result: Result<Event, V2Error>,
    /// The events for watchers, in order; only SYNC has more than one. Events that only renew a TTL
    /// are marked as `refresh` and must not be sent to watchers.
    pub events: Vec<Arc<Event>>,
    /// For each event, the paths of all nodes that it removed. Deleting `/a` also lists `/a/b`, so
    /// that a watcher of `/a/b` receives the event, although the event's key is `/a`.
    pub removed: Vec<Vec<String>>,
    /// The rows that the caller must write to the database or delete from it.
    pub changes: Vec<RowChange>,
}

impl Default for Store {
    fn default() -> Self {
        Self::new()
    }
}

/// Two stores are equal if their trees and indexes are; history and counters are not compared.
impl PartialEq for Store {
    fn eq(&self, other: &Self) -> bool {
        self.index == other.index && self.root == other.root
    }
}

impl Eq for Store {}

impl Store {
    /// Creates a store at index 0 that has only the empty directories `/0` and `/1`.
    #[must_use]
    pub fn new() -> Self {
        Self::from_root(Node::directory(0), 0)
    }

    /// Creates a store from a tree, and adds the directories `/0` and `/1` if they are missing.
    pub(crate) fn from_root(root: Node, index: u64) -> Self {
        let mut root = Arc::new(root);
        for space in [path::CLUSTER, path::KEYS] {
            if root.find(space).is_err() {
                Node::insert(&mut root, space, Node::directory(0), 0);
            }
        }

        // Neither snapshots nor rows store the set of deadlines, so rebuild it from the tree.
        let mut deadlines = BTreeSet::new();
        let mut tree_bytes = 0;
        root.visit("/", &mut |path, node| {
            tree_bytes += node.bytes(path);
            deadlines.extend(node.expiration.map(|expiration| (expiration, path.to_owned())));
        });

        Self {
            root,
            index,
            tree_bytes,
            deadlines: Arc::new(deadlines),
            history: Arc::new(History::empty_at(index)),
            stats: Stats::default(),
            reads: ReadStats::default(),
            now: None,
            is_discarded: false,
        }
    }

    /// The index of the last change.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Estimates the memory of the tree.
    #[must_use]
    pub fn tree_bytes(&self) -> usize {
        self.tree_bytes
    }

    /// Whether there is a node at `path`.
    #[must_use]
    pub fn exists(&self, path: &str) -> bool {
        self.root.find(&path::clean(path)).is_ok()
    }

    /// The newest events: 1000, unless [`Store::trim_history`] has dropped some.
    #[must_use]
    pub fn history(&self) -> &History {
        &self.history
    }

    /// Drops the oldest events from memory; see [`History::trim`].
    #[inline]
    pub fn trim_history(&mut self, bytes_max: usize) {
        // A clone of the store shares the history, which must not be copied for nothing.
        if self.history.bytes() > bytes_max {
            Arc::make_mut(&mut self.history).trim(bytes_max);
        }
    }

    /// Restores the history and the counters of this store.
    #[must_use]
    pub fn with_history(mut self, history: History, stats: Stats) -> Self {
        self.history = Arc::new(history);
        self.stats = stats;
        self.reads = ReadStats::new(stats.gets_success, stats.gets_fail);
        self
    }

    /// Discards the events in memory, so that the history starts after the store's current index.
    /// One use is a restored history that has gaps or ends before that index.
    #[must_use]
    pub fn without_history(mut self) -> Self {
        self.history = Arc::new(History::empty_at(self.index));
        self
    }

    /// Replaces the contents of a directory by these files, which must have no TTL. Index, events
    /// and counters stay unchanged, as if the files had always existed.
    pub fn replace(&mut self, directory: &str, files: &[(String, String)]) {
        let _ = Node::detach(&mut self.root, directory);
        for (path, value) in files {
            let content = Content::File(value.as_str().into());
            let file = Node { content, ..Node::directory(self.index) };
            let _ = Node::insert(&mut self.root, path, file, self.index);
        }
        self.tree_bytes = self.root.tree_bytes("/");
    }

    /// Frees the clients' keys in a store that is about to be replaced; members and users stay.
    /// Afterwards a read of a key fails, because "not found" would be wrong.
    pub fn discard_keys(&mut self) {
        self.replace(path::KEYS, &[]);
        self.deadlines = Arc::default();
        self.is_discarded = true;
    }

    /// The operation counters.
    #[must_use]
    pub fn stats(&self) -> Stats {
        let (gets_success, gets_fail) = self.reads.values();
        Stats { gets_success, gets_fail, ..self.stats }
    }

    /// Whether any node has an expiration. Nodes expire only when a SYNC request is applied.
    #[must_use]
    pub fn has_deadlines(&self) -> bool {
        !self.deadlines.is_empty()
    }

    /// The earliest expiration in unix nanoseconds.
    #[must_use]
    pub fn next_deadline(&self) -> Option<i64> {
        self.deadlines.first().map(|(expiration, _)| *expiration)
    }

    /// Returns the time to put into the next SYNC request, which removes all nodes that have
    /// expired by that time. Returns `None` if no node has an expiration, or if `max` is 0.
    ///
    /// The result is normally `now_unix_ns`. If more than `max` nodes have expired, it is the
    /// expiration of the `max`-th earliest node, so that applying the request does not take long.
    /// The request can still remove more than `max` nodes, for example if several have the same
    /// expiration.
    #[must_use]
    pub fn sync_time(&self, now_unix_ns: i64, max: usize) -> Option<i64> {
        let batch_end =
            self.deadlines.iter().take(max).next_back().map(|(expiration, _)| *expiration)?;

        // A SYNC entry removes every node that has expired by its time, and all other writes wait
        // meanwhile. The entry has no field for a count, so the only way to limit its work is to
        // give it an earlier time (decision 0032).
        let exceeds_batch = self.deadlines.len() > max;
        Some(if exceeds_batch { batch_end.min(now_unix_ns) } else { now_unix_ns })
    }

    /// Tells the store the time on this member's clock. The time is used only to compute the `ttl`
    /// field of later events. It never decides whether a request succeeds or a node expires.
    pub fn observe_time(&mut self, now_unix_ns: i64) {
        self.now = Some(now_unix_ns);
    }

    /// Reads a node. Children are returned in byte order of their keys, even if `sorted` is false.
    ///
    /// # Errors
    /// Code 100 or 104, with the path up to the element that is missing or is a file.
    pub fn get(&self, path: &str, recursive: bool, sorted: bool) -> Result<Event, V2Error> {
        let _ = sorted;
        let path = path::clean(path);
        Ok(subtree::event(self.find_for_read(&path)?, &path, subtree::depth(recursive), self.index))
    }

    /// Paths and values of all files at and below `path`, including hidden ones, in byte order of
    /// names at each level. Empty if there is no such node.
    #[must_use]
    pub fn files(&self, path: &str) -> Vec<(String, String)> {
        let mut files = Vec::new();
        let path = path::clean(path);
        if let Ok(node) = self.root.find(&path) {
            node.visit(&path, &mut |path, node| {
                if let Content::File(value) = &node.content {
                    files.push((path.to_owned(), value.as_ref().to_owned()));
                }
            });
        }

        files
    }

    /// Whether a directory has any children, including hidden ones.
    #[must_use]
    pub fn has_children(&self, path: &str) -> bool {
        let directory = self.root.find(&path::clean(path));
        directory.is_ok_and(|node| match &node.content {
            Content::Directory(children) => !children.is_empty(),
            Content::File(_) => false,
        })
    }

    /// All nodes at and below `path`, including hidden ones. A node is listed before its children
    /// and does not contain them. Empty if there is no such node.
    #[must_use]
    pub fn nodes(&self, path: &str) -> Vec<NodeView> {
        let mut nodes = Vec::new();
        let path = path::clean(path);
        if let Ok(node) = self.root.find(&path) {
            node.visit(&path, &mut |path, node| {
                nodes.push(listing(node, path.into(), Depth::Nothing));
            });
        }

        nodes
    }

    /// Applies one committed request.
    pub fn apply(&mut self, request: &V2Request) -> Applied {
        let path = request.path.as_str();
        let lifetime = Lifetime {
            expiration: (request.expiration != 0).then_some(request.expiration),
            refresh: request.refresh == Some(true),
        };

        match request.method.as_str() {
            "POST" => self.create_in_order(path, request.dir, &request.val, lifetime),
            "PUT" => self.apply_put(request, lifetime),
            "DELETE" if is_conditional(request) => {
                self.compare_and_delete(path, &request.prev_value, request.prev_index)
            }
            "DELETE" => self.delete(path, request.dir, request.recursive),
            // A quorum read goes through the log, so it sees all writes committed before it.
            "QGET" => Applied::reply(self.get(path, request.recursive, request.sorted)),
            // The time comes from the entry, so all members expire the same nodes.
            "SYNC" => self.expire(request.time),
            _ => {
                let cause = "etcdserver: unknown method";
                Applied::reply(Err(V2Error::new(V2Code::RaftInternal, cause, 0)))
            }
        }
    }

    fn apply_put(&mut self, request: &V2Request, lifetime: Lifetime) -> Applied {
        let V2Request { path, val, dir, prev_value, prev_index, .. } = request;
        match request.prev_exist {
            // `prevExist=false` asks for a new node, so `prev_value` and `prev_index` are ignored.
            Some(false) => self.create(path, *dir, val, lifetime),
            // `prevExist` is true or absent. Either way, the comparison requires an existing node.
            _ if is_conditional(request) => {
                self.compare_and_swap(path, prev_value, *prev_index, val, lifetime)
            }
            Some(true) => self.update(path, val, lifetime),
            None => self.set(path, *dir, val, lifetime),
        }
    }

    /// Writes a node whether it exists or not, but never replaces a directory.
    pub fn set(&mut self, path: &str, dir: bool, value: &str, lifetime: Lifetime) -> Applied {
        let result = self.do_set(&path::clean(path), dir, value, lifetime);
        let stats = &mut self.stats;
        count(&result, &mut stats.sets_success, &mut stats.sets_fail);
        self.conclude(result)
    }

    /// Creates a node; fails if it exists.
    pub fn create(&mut self, path: &str, dir: bool, value: &str, lifetime: Lifetime) -> Applied {
        let result = self.do_create(&path::clean(path), dir, value, lifetime);
        self.conclude_create(result)
    }

    /// Creates a node below `path`. The node's name is the index of this operation.
    pub fn create_in_order(
        &mut self,
        path: &str,
        dir: bool,
        value: &str,
        lifetime: Lifetime,
    ) -> Applied {
        // Padding with zeros makes the byte order of the names equal to their order of creation.
        let path = format!("{path}/{:020}", self.index + 1);
        let path = path::clean(&path);
        let result = self.do_create(&path, dir, value, lifetime);
        self.conclude_create(result)
    }

    /// Changes an existing node.
    pub fn update(&mut self, path: &str, value: &str, lifetime: Lifetime) -> Applied {
        let path = path::clean(path);
        let result = self.do_update(&path, value, lifetime);
        let stats = &mut self.stats;
        count_misses(&result, &mut stats.update_success, &mut stats.update_fail);
        self.conclude(result)
    }

    /// Changes a file if its value and modified index are the expected ones. An empty `prev_value`
    /// and a `prev_index` of 0 match anything.
    pub fn compare_and_swap(
        &mut self,
        path: &str,
        prev_value: &str,
        prev_index: u64,
        value: &str,
        lifetime: Lifetime,
    ) -> Applied {
        let path = path::clean(path);
        let result = self.do_compare_and_swap(&path, prev_value, prev_index, value, lifetime);
        let stats = &mut self.stats;
        count_unless_read_only(
            &path,
            &result,
            &mut stats.compare_and_swap_success,
            &mut stats.compare_and_swap_fail,
        );
        self.conclude(result)
    }

    /// Removes a node. A directory is removed only if it is empty and `dir` is set, or if
    /// `recursive` is set.
    pub fn delete(&mut self, path: &str, dir: bool, recursive: bool) -> Applied {
        let path = path::clean(path);
        let result = self.do_delete(&path, dir, recursive);
        let stats = &mut self.stats;
        count_unless_read_only(&path, &result, &mut stats.delete_success, &mut stats.delete_fail);
        self.conclude(result)
    }

    /// Removes a file if its value and modified index are the expected ones.
    pub fn compare_and_delete(&mut self, path: &str, prev_value: &str, prev_index: u64) -> Applied {
        let result = self.do_compare_and_delete(&path::clean(path), prev_value, prev_index);
        let stats = &mut self.stats;
        count_misses(
            &result,
            &mut stats.compare_and_delete_success,
            &mut stats.compare_and_delete_fail,
        );
        self.conclude(result)
    }

    /// Removes every node whose expiration is at or before `now` (unix nanoseconds): earliest
    /// first, then in byte order of paths.
    pub fn expire(&mut self, now: i64) -> Applied {
        let mut applied = Applied::reply(Ok(Event {
            action: Action::Expire,
            node: NodeView { key: "/".into(), dir: true, ..NodeView::default() },
            prev_node: None,
            index: self.index,
            is_created: false,
            refresh: false,
        }));

        // Removing a directory also removes the deadlines under it, so look up the first deadline
        // again after each removal.
        while let Some((expiration, path)) = self.deadlines.first().cloned() {
            if expiration > now {
                break;
            }

            let done = self.do_expire(&path);
            increment(&mut self.stats.expire_count);
            let event = self.remember(done.event);
            applied.events.push(event);
            applied.removed.push(done.removed);
            applied.changes.extend(done.changes);
        }

        // Each removal has advanced the index of the store.
        if let Ok(event) = &mut applied.result {
            event.index = self.index;
        }
        applied
    }

    /// The rows of the whole tree without its root, in ascending order of their keys.
    #[must_use]
    pub fn rows(&self) -> Vec<(String, bytes::Bytes)> {
        let mut rows = Vec::new();
        self.root.visit("/", &mut |path, node| {
            if path != "/" {
                rows.push((path.to_owned(), rows::encode(node)));
            }
        });

        // The traversal returns `/a/x` before `/a-x`, but in byte order `/a-x` comes first.
        rows.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        rows
    }

    /// Asserts the invariants between requests.
    ///
    /// # Panics
    /// If an invariant does not hold; meant for tests and simulation.
    pub fn check_invariants(&self) {
        let mut deadlines = BTreeSet::new();
        self.root.visit("/", &mut |path, node| {
            assert!(
                node.created_index <= node.modified_index,
                "{path} was changed before it was created"
            );
            assert!(node.modified_index <= self.index, "{path} is newer than the store");
            assert!(path::check_limits(path, 0).is_ok(), "{path} is beyond the limits");
            deadlines.extend(node.expiration.map(|expiration| (expiration, path.to_owned())));
        });

        assert_eq!(self.tree_bytes, self.root.tree_bytes("/"), "size of the tree");
        assert_eq!(*self.deadlines, deadlines, "deadlines do not mirror the tree");
        assert!(self.root.find(path::CLUSTER).is_ok_and(Node::is_directory), "/0 is missing");
        assert!(self.root.find(path::KEYS).is_ok_and(Node::is_directory), "/1 is missing");
        assert!(self.history.last_index() <= self.index, "history is ahead of the store");
    }

    fn conclude_create(&mut self, result: Result<Done, V2Error>) -> Applied {
        let stats = &mut self.stats;
        count(&result, &mut stats.create_success, &mut stats.create_fail);

        // If a create fails because one of the parents is a file, Go counts it both as a failed
        // create and as a failed set.
        if result.as_ref().is_err_and(|error| error.code == V2Code::NotDirectory) {
            increment(&mut stats.sets_fail);
        }

        self.conclude(result)
    }

    /// Turns the result of an operation into [`Applied`], and adds its event to the history.
    fn conclude(&mut self, result: Result<Done, V2Error>) -> Applied {
        match result {
            Ok(Done { event, changes, removed }) => {
                let result = Ok(event.clone());
                let event = self.remember(event);
                Applied { result, events: vec![event], removed: vec![removed], changes }
            }
            Err(error) => Applied::reply(Err(error)),
        }
    }

    /// Adds an event to the history.
    fn remember(&mut self, event: Event) -> Arc<Event> {
        let event = Arc::new(event);
        Arc::make_mut(&mut self.history).push(Arc::clone(&event));
        event
    }
}

impl Applied {
    fn reply(result: Result<Event, V2Error>) -> Self {
        Self { result, events: Vec::new(), removed: Vec::new(), changes: Vec::new() }
    }
}

/// How many levels below a directory a reply shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    Nothing,
    Children,
    All,
}

/// Converts a node to the form that replies show, with its descendants down to `depth`. Descendants
/// whose name starts with `_` are hidden, along with everything under them.
pub(crate) fn listing(node: &Node, key: Arc<str>, depth: Depth) -> NodeView {
    let children = if depth == Depth::Nothing { None } else { node.children() };
    let below = if depth == Depth::All { Depth::All } else { Depth::Nothing };
    let nodes = children.map(|children| {
        let visible = children.iter().filter(|(name, _)| !path::is_hidden(name));
        visible.map(|(name, child)| listing(child, path::join(&key, name).into(), below)).collect()
    });

    NodeView {
        value: (!node.is_directory()).then(|| node.shared_value()),
        dir: node.is_directory(),
        expiration: node.expiration,
        ttl: None,
        nodes,
        modified_index: node.modified_index,
        created_index: node.created_index,
        key,
    }
}

/// The remaining seconds until `expiration`. Returns `None` if the node does not expire, or if the
/// store has no time yet because [`Store::observe_time`] has not been called.
pub(crate) fn ttl_at(expiration: Option<i64>, now: Option<i64>) -> Option<i64> {
    expiration.zip(now).map(|(expiration, now)| time::ttl_seconds(expiration, now))
}

fn is_conditional(request: &V2Request) -> bool {
    request.prev_index > 0 || !request.prev_value.is_empty()
}

fn count(result: &Result<Done, V2Error>, success: &mut u64, fail: &mut u64) {
    increment(if result.is_ok() { success } else { fail });
}

/// Like `count`, but only a missing path counts as a failure: Go counts all other failures of
/// update and compare-and-delete as successes.
fn count_misses(result: &Result<Done, V2Error>, success: &mut u64, fail: &mut u64) {
    let misses = |error: &V2Error| matches!(error.code, V2Code::KeyNotFound | V2Code::NotDirectory);
    increment(if result.as_ref().is_err_and(misses) { fail } else { success });
}

/// Like `count`, but a refused attempt to change `/`, `/0` or `/1` counts as a success, as in Go.
fn count_unless_read_only(
    path: &str,
    result: &Result<Done, V2Error>,
    success: &mut u64,
    fail: &mut u64,
) {
    increment(if result.is_ok() || path::is_read_only(path) { success } else { fail });
}

/// Wraps around as Go does, because a snapshot can set a counter to any value.
fn increment(counter: &mut u64) {
    *counter = counter.wrapping_add(1);
}

#[cfg(test)]
mod tests;
