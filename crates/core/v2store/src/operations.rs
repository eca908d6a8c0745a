//! The operations that change the tree, without counters and history.
//!
//! Owns:       the rules of each v2 operation.
//! Uses:       `node`, `store`.
//! Never:      changes anything before the operation is certain to succeed.
//! Source:     etcd `v2store/store.go`, `v2store/node.go`.

use std::sync::Arc;

use types::{V2Code, V2Error};

use crate::node::{Blocked, Content, Node};
use crate::store::{Depth, Lifetime, Store, listing, ttl_at};
use crate::{Action, Event, NodeView, RowChange, path, rows};

/// A node that is created with an earlier expiration than this never expires. etcd uses this rule
/// to ignore invalid times. The value is 2000-01-01T00:00:00Z in unix nanoseconds.
const EXPIRATION_MIN: i64 = 946_684_800_000_000_000;

/// The result of a successful change.
pub(crate) struct Done {
    pub(crate) event: Event,
    pub(crate) changes: Vec<RowChange>,
    pub(crate) removed: Vec<String>,
}

impl Store {
    pub(crate) fn do_set(
        &mut self,
        path: &str,
        dir: bool,
        value: &str,
        lifetime: Lifetime,
    ) -> Result<Done, V2Error> {
        // A *refresh* only renews the TTL and keeps the node's value, so it fails if the node does
        // not exist.
        let value =
            if lifetime.refresh { self.find(path)?.shared_value() } else { Arc::from(value) };

        let mut done = self.put(path, dir, value, lifetime.expiration, Action::Set)?;
        done.event.refresh = lifetime.refresh;
        Ok(done)
    }

    pub(crate) fn do_create(
        &mut self,
        path: &str,
        dir: bool,
        value: &str,
        lifetime: Lifetime,
    ) -> Result<Done, V2Error> {
        self.put(path, dir, value.into(), lifetime.expiration, Action::Create)
    }

    /// Writes a new node at `path`. If a node exists there, the write fails, unless `action` is
    /// `Action::Set` and the existing node is a file.
    fn put(
        &mut self,
        path: &str,
        dir: bool,
        value: Arc<str>,
        expiration: Option<i64>,
        action: Action,
    ) -> Result<Done, V2Error> {
        self.check_writable(path)?;
        path::check_limits(path, self.index)?;

        let key: Arc<str> = path.into();
        let mut replaced_bytes = 0;
        let prev_node = match self.root.find(path) {
            Ok(_) if action != Action::Set => return Err(self.error(V2Code::KeyExists, path)),
            Ok(node) if node.is_directory() => return Err(self.error(V2Code::NotFile, path)),
            Ok(node) => {
                replaced_bytes = node.bytes(path);
                Some(self.view(node, &key))
            }
            // The node does not exist. If its parent directories are missing too, they are created.
            Err((V2Code::KeyNotFound, _)) => None,
            // One of the parents is a file. `find` has no other error.
            Err(blocked) => return Err(self.refuse(blocked)),
        };

        // All checks have passed. A failed request must not use up an index.
        self.index += 1;
        let expiration = expiration.filter(|expiration| *expiration >= EXPIRATION_MIN);
        let node = Node {
            created_index: self.index,
            modified_index: self.index,
            expiration,
            content: if dir {
                Content::Directory(Default::default())
            } else {
                Content::File(value)
            },
        };

        self.reschedule(path, prev_node.as_ref().and_then(|node| node.expiration), expiration);
        let view = self.view(&node, &key);
        let row = RowChange { path: path.to_owned(), row: Some(rows::encode(&node)) };
        self.tree_bytes += node.bytes(path);
        self.tree_bytes -= replaced_bytes;

        let made = Node::insert(&mut self.root, path, node, self.index)
            .expect("no file is in the way: checked above");
        self.tree_bytes +=
            made.iter().map(|parent| Node::directory(0).bytes(parent)).sum::<usize>();

        // The database stores one row per node. Each new parent directory needs a row too, or the
        // tree could not be restored from the database.
        let parents = made
            .into_iter()
            .map(|path| RowChange { path, row: Some(rows::encode(&Node::directory(self.index))) });
        let changes = parents.chain([row]).collect();

        let mut event = self.event(action, view, prev_node);
        event.is_created = action == Action::Create || event.prev_node.is_none();
        Ok(Done { event, changes, removed: Vec::new() })
    }

    pub(crate) fn do_update(
        &mut self,
        path: &str,
        value: &str,
        lifetime: Lifetime,
    ) -> Result<Done, V2Error> {
        self.check_writable(path)?;

        // An update may change the expiration of a directory, but a directory has no value.
        let node = self.find(path)?;
        if node.is_directory() && !value.is_empty() {
            return Err(self.error(V2Code::NotFile, path));
        }

        Ok(self.rewrite(path, value, lifetime, Action::Update))
    }

    pub(crate) fn do_compare_and_swap(
        &mut self,
        path: &str,
        prev_value: &str,
        prev_index: u64,
        value: &str,
        lifetime: Lifetime,
    ) -> Result<Done, V2Error> {
        self.check_writable(path)?;
        self.compare(path, prev_value, prev_index)?;
        Ok(self.rewrite(path, value, lifetime, Action::CompareAndSwap))
    }

    /// Changes the value and the expiration of an existing node.
    fn rewrite(&mut self, path: &str, value: &str, lifetime: Lifetime, action: Action) -> Done {
        let key: Arc<str> = path.into();
        let prev_node = self.view(self.root.find(path).expect("found before"), &key);

        self.index += 1;
        let index = self.index;
        let node = Node::find_mut(&mut self.root, path).expect("found before");
        self.tree_bytes -= node.bytes(path);
        node.expiration = lifetime.expiration;
        if let Content::File(content) = &mut node.content {
            // Only a file gets the new modified index. A directory keeps its old one, although the
            // event shows the new index: Go's etcd 3.4 refuses to write to a directory, but ignores
            // that error (internals/api-quirks.md). In etcd 3.5 and later, the whole update fails.
            node.modified_index = index;
            if !lifetime.refresh {
                *content = value.into();
            }
        }
        self.tree_bytes += node.bytes(path);

        let changes = vec![RowChange { path: path.to_owned(), row: Some(rows::encode(node)) }];
        self.reschedule(path, prev_node.expiration, lifetime.expiration);

        let mut view = self.view(self.root.find(path).expect("found before"), &key);
        view.modified_index = index;
        let mut event = self.event(action, view, Some(prev_node));
        event.refresh = lifetime.refresh;
        Done { event, changes, removed: Vec::new() }
    }

    pub(crate) fn do_delete(
        &mut self,
        path: &str,
        dir: bool,
        recursive: bool,
    ) -> Result<Done, V2Error> {
        self.check_writable(path)?;

        let node = self.find(path)?;
        if let Some(children) = node.children() {
            if !dir && !recursive {
                return Err(self.error(V2Code::NotFile, path));
            }
            if !children.is_empty() && !recursive {
                return Err(self.error(V2Code::DirectoryNotEmpty, path));
            }
        }

        Ok(self.remove(path, Action::Delete))
    }

    pub(crate) fn do_compare_and_delete(
        &mut self,
        path: &str,
        prev_value: &str,
        prev_index: u64,
    ) -> Result<Done, V2Error> {
        // Like Go, this operation does not check whether the path is a namespace such as `/1`. It
        // fails for a namespace anyway, because namespaces are directories.
        self.compare(path, prev_value, prev_index)?;
        Ok(self.remove(path, Action::CompareAndDelete))
    }

    pub(crate) fn do_expire(&mut self, path: &str) -> Done {
        self.remove(path, Action::Expire)
    }

    /// Removes an existing node with everything below it.
    fn remove(&mut self, path: &str, action: Action) -> Done {
        self.index += 1;
        let node = Node::detach(&mut self.root, path).expect("found before");

        // The nodes under a directory are removed with it. Collect them all, because each has a
        // database row, and may have watchers and an expiration.
        let mut removed = Vec::new();
        node.visit(path, &mut |path, node| {
            self.tree_bytes -= node.bytes(path);
            removed.push(path.to_owned());
            if let Some(expiration) = node.expiration {
                Arc::make_mut(&mut self.deadlines).remove(&(expiration, path.to_owned()));
            }
        });

        // List children before their parents, because Go removes nodes and notifies their watchers
        // in this order.
        removed.reverse();

        let key: Arc<str> = path.into();
        let view = NodeView {
            key: Arc::clone(&key),
            dir: node.is_directory(),
            modified_index: self.index,
            created_index: node.created_index,
            ..NodeView::default()
        };
        let event = self.event(action, view, Some(self.view(&node, &key)));
        let changes =
            removed.iter().map(|path| RowChange { path: path.clone(), row: None }).collect();
        Done { event, changes, removed }
    }

    /// Checks the value and the modified index of a file. An empty `prev_value` and a `prev_index`
    /// of 0 match anything.
    fn compare(&self, path: &str, prev_value: &str, prev_index: u64) -> Result<(), V2Error> {
        let node = self.find(path)?;
        if node.is_directory() {
            return Err(self.error(V2Code::NotFile, path));
        }

        // The error names each comparison that failed, so do not stop at the first.
        let value = node.value();
        let index = node.modified_index;
        let mut causes = Vec::new();
        if !prev_value.is_empty() && prev_value != value {
            causes.push(format!("[{prev_value} != {value}]"));
        }
        if prev_index != 0 && prev_index != index {
            causes.push(format!("[{prev_index} != {index}]"));
        }

        if causes.is_empty() {
            return Ok(());
        }
        Err(self.error(V2Code::CompareFailed, &causes.join(" ")))
    }

    pub(crate) fn find(&self, path: &str) -> Result<&Node, V2Error> {
        if self.is_discarded {
            return Err(self.error(V2Code::RaftInternal, "the member is stopping"));
        }
        self.root.find(path).map_err(|blocked| self.refuse(blocked))
    }

    fn check_writable(&self, path: &str) -> Result<(), V2Error> {
        if path::is_read_only(path) {
            return Err(self.error(V2Code::RootReadOnly, "/"));
        }
        Ok(())
    }

    fn error(&self, code: V2Code, cause: &str) -> V2Error {
        V2Error::new(code, cause, self.index)
    }

    fn refuse(&self, (code, cause): Blocked) -> V2Error {
        V2Error::new(code, cause, self.index)
    }

    /// A node as shown in an event: without children, and with its remaining TTL.
    fn view(&self, node: &Node, key: &Arc<str>) -> NodeView {
        let ttl = ttl_at(node.expiration, self.now);
        NodeView { ttl, ..listing(node, Arc::clone(key), Depth::Nothing) }
    }

    fn event(&self, action: Action, node: NodeView, prev_node: Option<NodeView>) -> Event {
        Event { action, node, prev_node, index: self.index, is_created: false, refresh: false }
    }

    /// Updates the store's set of deadlines when the expiration of the node at `path` changes from
    /// `before` to `after`. `None` means no expiration.
    fn reschedule(&mut self, path: &str, before: Option<i64>, after: Option<i64>) {
        // Copies of the store share the set of deadlines, so `make_mut` may copy the whole set.
        // Most writes have no TTL and need not pay for that.
        if before == after {
            return;
        }

        let deadlines = Arc::make_mut(&mut self.deadlines);
        if let Some(expiration) = before {
            deadlines.remove(&(expiration, path.to_owned()));
        }
        if let Some(expiration) = after {
            deadlines.insert((expiration, path.to_owned()));
        }
    }
}
