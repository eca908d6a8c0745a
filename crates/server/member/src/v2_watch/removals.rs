//! Finds out from the v2 history whether the removal of a directory has removed a given key.
//!
//! The removal of a directory is a single event, which does not say what the directory contained.
//! To list that event as the delete of a key, the caller must know whether the key existed at the
//! time. This module finds out by searching backwards from the removal, for the newest event that
//! concerns the key's path.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};
use std::ops::Range;

use mvcc::HistoryError;
use types::limits;
use v2store::{Action, EventHead, event_rows};

use crate::shared::Shared;
use crate::v2_watch::history::EventRows;

/// The v2 nodes whose changes a client has asked for: either the node at one path, or all nodes
/// whose paths begin with a prefix.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    /// The path or prefix, including the namespace: the user key `/foo` has the path `/1/foo`.
    pub(crate) path: &'a [u8],
    /// Whether all nodes whose paths begin with `path` are meant.
    pub(crate) is_prefix: bool,
}

/// What existed at the path of a [`Subject`] when a directory above it was removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removed {
    Key,
    Directory,
    /// The subject may or may not have existed. The removed directory was created before the oldest
    /// event in the history, and no remaining event settles the question.
    Unknown,
}

/// What one past event shows about whether the nodes of a [`Subject`] existed. A node is identified
/// by the hash that [`Subject::node_of`] returns.
enum Evidence {
    /// The node with this hash existed after the event, as a key or as a directory.
    Exists(u64, Removed),
    /// The event removed the node with this hash.
    Gone(u64),
    /// A directory above all of the subject's nodes was removed.
    AllGone,
}

impl Subject<'_> {
    /// Returns the events in `rows` that have removed a directory above this subject, by their
    /// indexes. Leaves out the removals at which the subject is known not to have existed.
    ///
    /// # Errors
    /// The database cannot be read, or has a malformed row.
    pub(crate) fn removals(
        self,
        shared: &Shared,
        rows: &EventRows,
    ) -> Result<BTreeMap<u64, Removed>, HistoryError> {
        let mut lifetimes = Vec::new();
        rows.visit(|index, row| {
            if self.is_removed_by(EventHead::parse(row)?) {
                // An event is marked as removing a directory only if its `prev_node` is that
                // directory. So a row without `prev_node` is malformed, and `?` reports it as such.
                let directory = event_rows::decode(index, row)?.prev_node?;
                lifetimes.push(directory.created_index..index);
            }
            Some(())
        })?;

        let mut removals = BTreeMap::new();
        for lifetime in lifetimes {
            let index = lifetime.end;
            removals.extend(self.left_after(shared, lifetime)?.map(|removed| (index, removed)));
        }
        Ok(removals)
    }

    /// Returns what existed of this subject just before a directory above it was removed, or `None`
    /// if nothing did. `lifetime` is the range of event indexes from the directory's creation up to
    /// its removal. A node cannot be older than the directory that contains it, so earlier events
    /// do not matter.
    fn left_after(
        self,
        shared: &Shared,
        lifetime: Range<u64>,
    ) -> Result<Option<Removed>, HistoryError> {
        // The search goes backwards, so the first event that it finds for a node is the newest, and
        // decides whether the node existed. `gone` holds the nodes whose newest event removed them.
        let mut gone = BTreeSet::new();
        let mut end = lifetime.end;
        while end > lifetime.start {
            let start = end.saturating_sub(limits::V2_HISTORY_CHUNK_EVENTS).max(lifetime.start);
            let rows = EventRows::pin_kept(shared, start..end);

            for evidence in self.evidence_in(&rows)?.into_iter().rev() {
                match evidence {
                    Evidence::Exists(node, what) if !gone.contains(&node) => return Ok(Some(what)),
                    // A later event has removed this node.
                    Evidence::Exists(..) => {}
                    // A prefix can match further nodes, so the search has to go on.
                    Evidence::Gone(node) if self.is_prefix => _ = gone.insert(node),
                    Evidence::Gone(_) | Evidence::AllGone => return Ok(None),
                }
            }

            let is_end_of_history = rows.start() > start;
            if is_end_of_history {
                return Ok(Some(Removed::Unknown));
            }
            end = start;
        }

        // The search has reached the creation of the directory, and has found no node of the
        // subject that was still there at the removal.
        Ok(None)
    }

    /// Returns what the events tell about this subject, oldest first.
    fn evidence_in(self, rows: &EventRows) -> Result<Vec<Evidence>, HistoryError> {
        let mut evidence = Vec::new();
        rows.visit(|index, row| {
            let head = EventHead::parse(row)?;
            if self.is_removed_by(head) {
                evidence.push(Evidence::AllGone);
            }
            let Some((node, is_below)) = self.node_of(head.path) else { return Some(()) };

            let event = event_rows::decode(index, row)?;
            evidence.push(match event.action {
                // An event below the node shows that the node existed as a directory. The directory
                // may have no event of its own, because a write creates the missing directories
                // above its key implicitly.
                _ if is_below => Evidence::Exists(node, Removed::Directory),
                Action::Delete | Action::CompareAndDelete | Action::Expire => Evidence::Gone(node),
                _ if event.node.dir => Evidence::Exists(node, Removed::Directory),
                _ => Evidence::Exists(node, Removed::Key),
            });
            Some(())
        })?;
        Ok(evidence)
    }

    /// Whether an event removes a directory above this subject, at any depth.
    fn is_removed_by(self, event: EventHead<'_>) -> bool {
        let rest = self.path.strip_prefix(event.path.as_bytes());
        event.removes_directory && rest.is_some_and(|rest| rest.starts_with(b"/"))
    }

    /// Finds the topmost node that belongs to this subject and is `path` or an ancestor of `path`.
    /// For the prefix `/app/d` and the path `/app/db/host`, that node is `/app/db`.
    ///
    /// Returns a hash that identifies the node, and whether `path` lies below the node; `None` if
    /// there is no such node. A hash is used instead of the node's path, because a search may have
    /// to remember many nodes, and a path can be up to 32 kB long.
    fn node_of(self, path: &str) -> Option<(u64, bool)> {
        let rest = path.as_bytes().strip_prefix(self.path)?;

        // `split` always yields a first piece. Unless the subject is a prefix, that piece must be
        // empty: `/app/db` does not belong to the subject `/app/d`.
        let rest_of_name = rest.split(|byte| *byte == b'/').next()?;
        if !self.is_prefix && !rest_of_name.is_empty() {
            return None;
        }

        let mut hasher = DefaultHasher::new();
        hasher.write(rest_of_name);
        Some((hasher.finish(), rest_of_name.len() < rest.len()))
    }
}
