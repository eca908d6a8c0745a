//! The inputs and outputs of the watchers as plain data.
//!
//! Owns:       the types between the watchers and their caller.
//! Uses:       `types`, the events of `txn`.
//! Never:      contains logic.
//! Invariants: a watcher receives nothing except through its sink.
//! Source:     etcd's v3 API.

use std::collections::VecDeque;

use types::{KeyRange, Revision};

use crate::txn::{Event, EventKind};

/// Identifies a watcher among all streams of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatcherKey {
    /// The stream to which the watcher belongs.
    pub stream: u64,
    /// The watcher's ID in the stream, which the client knows.
    pub id: i64,
}

/// The events that a watcher asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchSpec {
    /// The keys to watch.
    pub range: KeyRange,
    /// Whether to leave out put events.
    pub no_put: bool,
    /// Whether to leave out delete events.
    pub no_delete: bool,
    /// Whether each event includes the key-value pair before the change.
    pub prev_kv: bool,
    /// Whether to send progress notifications while there are no events.
    pub progress_notify: bool,
}

impl WatchSpec {
    pub(super) fn wants(&self, kind: EventKind) -> bool {
        match kind {
            EventKind::Put => !self.no_put,
            EventKind::Delete => !self.no_delete,
        }
    }
}

/// The revision at which a new watcher starts, and the store's revisions when the watcher is
/// created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    /// The first revision to deliver, or 0 to start with the revision after `current`.
    pub revision: Revision,
    /// The current revision of the store. Events are delivered some time after they are applied, so
    /// this revision may be higher than [`Watchers::published`](super::Watchers::published).
    pub current: Revision,
    /// The compacted revision of the store.
    pub compacted: Revision,
}

/// The plan for one read of past events: a group of unsynced watchers that share the read, and the
/// range of revisions that they need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backlog {
    /// The first revision.
    pub from: Revision,
    /// The last revision.
    pub to: Revision,
    /// Whether the watchers have *kept up*: they were synced, and fell behind only because the
    /// member did not keep their events in memory, not because their clients were slow. etcd would
    /// have sent those events already, so a compaction must not end these watchers. The compaction
    /// waits for them before it deletes rows. As long as the rows exist, these watchers may read
    /// revisions before the compacted revision.
    pub has_kept_up: bool,
    /// The watchers that have not been given their events from this read yet, in delivery order.
    pub(super) watchers: VecDeque<Lagging>,
}

/// A watcher as it was when its [`Backlog`] was planned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lagging {
    pub(super) key: WatcherKey,
    pub(super) next: Revision,
    pub(super) spec: WatchSpec,
}

/// How far back the history of a store goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Horizon {
    /// The oldest revision that clients may ask for.
    pub compacted: Revision,
    /// The oldest revision whose rows all exist. A compaction raises `compacted` at once, but
    /// deletes rows only later. Until it begins to delete them, `complete` is below `compacted`.
    pub complete: Revision,
}

impl Horizon {
    /// The oldest revision that a watcher can get; see [`Backlog::has_kept_up`].
    pub(super) fn oldest(self, has_kept_up: bool) -> Revision {
        if has_kept_up { self.complete } else { self.compacted }
    }
}

/// Why a watcher was not created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The range cannot contain a key.
    EmptyRange,
    /// The stream already has a watcher with this ID.
    DuplicateId,
    /// The start revision is negative.
    NegativeStart,
    /// The client has used up its share of the memory for watchers.
    TooMany,
    /// The client is not allowed to read the range, for this reason.
    Denied(types::EtcdError),
}

/// The result of creating a watcher.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Created {
    /// The ID of the new watcher in its stream.
    pub id: i64,
    /// The compacted revision, if the requested start is before it. Such a watcher has already
    /// ended.
    pub compacted: Option<Revision>,
}

/// Receives the events and notifications for watchers.
pub trait Sink {
    /// Delivers events of one or more complete revisions to a watcher; `header_revision` is the
    /// revision in the response header. Returns `false` if the stream has no room; it has then
    /// accepted none of the events. An event's previous pair may be only a reference to a database
    /// row, but the reference includes the size of the pair.
    fn events(
        &mut self,
        watcher: WatcherKey,
        prev_kv: bool,
        header_revision: Revision,
        events: &[&Event],
    ) -> bool;

    /// Tells a watcher that it has ended, because the history that it needs is compacted. The sink
    /// must accept this even if the stream has no room.
    fn compacted(&mut self, watcher: WatcherKey, compact_revision: Revision);

    /// Tells a watcher that it has ended, because its events of `revision` need at least `bytes` of
    /// memory, which the member lacks. The sink must accept this even if the stream has no room.
    fn too_large(&mut self, watcher: WatcherKey, revision: Revision, bytes: usize);

    /// Tells a watcher that it has received everything up to `revision`. The sink must accept this
    /// even if the stream has no room.
    fn progress(&mut self, watcher: WatcherKey, revision: Revision);
}
