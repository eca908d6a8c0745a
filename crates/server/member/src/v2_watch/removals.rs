//! Finds out from the v2 history whether the removal of a directory has removed a given key.
//!
//! The removal of a directory is a single event, which does not say what the directory contained.
//! To list that event as the delete of a key, one must know whether the key existed at the time.
//! The newest earlier event that concerns the key's path tells that.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hasher as _};
use std::ops::Range;

use mvcc::HistoryError;
use types::limits;
use v2store::{Action, EventHead, event_rows};

use crate::shared::Shared;
use crate::v2_watch::history::EventRows;

/// The nodes whose history is listed.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    /// The path with its namespace.
    pub(crate) path: &'a [u8],
    /// Whether all nodes whose paths begin with `path` are meant.
    pub(crate) is_prefix: bool,
}

/// What the removal of a directory has removed of a [`Subject`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Removed {
    Key,
    Directory,
    /// The directory is older than the history, and the events that would tell are gone.
    Unknown,
}

/// What an event tells about a [`Subject`].
enum Evidence {
    /// The node with this [`Subject::node_of`] existed after the event.
    Exists(u64, Removed),
    /// The node with this [`Subject::node_of`] was removed.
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

    /// Returns what existed of this subject after the events of a directory's lifetime. Nothing is
    /// older than the directory that holds it, so earlier events do not matter.
    fn left_after(
        self,
        shared: &Shared,
        lifetime: Range<u64>,
    ) -> Result<Option<Removed>, HistoryError> {
        // The search goes backwards, so the first evidence about each node is final.
        let mut gone = BTreeSet::new();
        let mut end = lifetime.end;
        while end > lifetime.start {
            let start = end.saturating_sub(limits::V2_HISTORY_CHUNK_EVENTS).max(lifetime.start);
            let rows = EventRows::pin_kept(shared, start..end);

            for evidence in self.evidence_in(&rows)?.into_iter().rev() {
                match evidence {
                    Evidence::Exists(node, what) if !gone.contains(&node) => return Ok(Some(what)),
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
                // A write creates the missing directories above its key, without events of their
                // own.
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

    /// Returns the topmost node of this subject on the way to `path`, and whether `path` lies below
    /// that node. For the prefix `/app/d` and the path `/app/db/host`, the node is `/app/db`. It is
    /// identified by a hash, because a search may have to remember many paths of up to 32 kB.
    fn node_of(self, path: &str) -> Option<(u64, bool)> {
        let rest = path.as_bytes().strip_prefix(self.path)?;
        let rest_of_name = rest.split(|byte| *byte == b'/').next()?;
        if !self.is_prefix && !rest_of_name.is_empty() {
            return None;
        }

        let mut hasher = DefaultHasher::new();
        hasher.write(rest_of_name);
        Some((hasher.finish(), rest_of_name.len() < rest.len()))
    }
}
