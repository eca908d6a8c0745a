//! Applies v2 log entries, and stores the v2 tree in database rows.
//!
//! The *history* is the list of past v2 events, which an `EventLog` stores in rows; it is not the
//! raft log. The *base* is the raft snapshot from which the raft log is replayed after a restart.
//!
//! Owns:       the rows of the buckets `etchV2` and `etchV2Events`, and the decision whether they
//!             are trusted.
//! Uses:       `v2store`, `cluster` for the two kinds of v2 entries that concern members.
//! Never:      applies a v2 change twice. An entry whose changes are already in the v2 tree does
//!             not change the tree.
//! Invariants: the rows in the database match the v2 tree.
//! Source:     docs/format/engine-rows.md, v2-rows.md, v2-events.md; internals/peer-protocol.md;
//!             etcd 3.4's v2 API.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use membership::v2_tree::{self, V2Write};
use membership::{Membership, json};
use proto::raftpb::Entry;
use proto::v2_request::V2Request;
use types::{Bucket, ClusterId, LogIndex, Op, V2Code, V2Error};
use v2store::event_rows::{self, row_key};
use v2store::{
    Event, EventLog, History, Lifetime, RowChange, RowError, Stats, Store, TreeBuilder, event_log,
    history,
};

use crate::cluster::Stage;
use crate::contract::{Applied, FatalError, Reply, Restored, Settings, SnapshotBase, Source};
use crate::key_memory::recent_v2_bytes_max;
use crate::machine::{Machine, Position, bad_entry};
use crate::position::{V2_POSITION, V2Position, bad_row};
use crate::restore::{V2_ROWS_DIFFER, visit_rows};
use crate::system::parse_version;

/// The path in the v2 tree under which the cluster stores its members and version.
const CLUSTER_SPACE: &str = "/0";

impl Machine {
    /// Applies a log entry that contains a v2 request.
    pub(crate) fn apply_v2(
        &mut self,
        stage: Stage,
        entry: &Entry,
        request: &V2Request,
        applied: &mut Applied,
    ) -> Result<(), FatalError> {
        // etcd 3.4 has no v3 requests for publishing a member or setting the cluster version. It
        // writes both as v2 PUTs to reserved paths, which must change the membership too. etch uses
        // this form as well, as long as etcd 3.4 may have to read the log.
        if is_plain_put(request) {
            if let Some(id) = v2_tree::attributes_owner(&request.path) {
                let (name, client_urls) = json::attributes_from_json(request.val.as_bytes())
                    .map_err(|error| bad_entry(entry, &error.to_string()))?;
                let effect = self
                    .cluster
                    .publish(stage, id, &name, &client_urls)
                    .map_err(|reason| bad_entry(entry, &reason))?;
                self.add_cluster_results(effect, applied);
                self.reply_mirrored(request, applied);
                return Ok(());
            }

            if request.path == v2_tree::VERSION_PATH {
                let version = parse_version(entry, &request.val)?;
                let server = self.settings.server_version;
                let effect = self.cluster.set_version(stage, version, server)?;
                self.add_cluster_results(effect, applied);
                self.reply_mirrored(request, applied);
                return Ok(());
            }
        }

        // This entry may enable v2 auth. During a replay, the state of v3 auth is that of a later
        // entry, and the database already has the result.
        if request.path == v2auth::paths::ENABLED && stage == Stage::New && !self.is_v2_auth_on() {
            self.is_v3_auth_first = self.auth.is_enabled();
        }

        // A replayed request is skipped if the tree that was read from the database already has its
        // changes.
        if self.wants_v2() {
            let outcome = self.v2.apply(request);
            let result = add_results(outcome, &mut self.v2_events, applied);
            applied.reply = Some(Reply::V2(result.map(Box::new).map_err(Box::new)));
            self.v2.trim_history(recent_v2_bytes_max(&self.settings));

            // A v3 value that can be dropped has at least some tens of bytes. So a search of one key
            // for each byte of the entry keeps up with the tree.
            self.make_room_for_v2(entry.data.len());
        }
        Ok(())
    }

    /// Sets the reply to a v2 PUT that publishes a member's attributes or sets the cluster version.
    /// The reply is the event that the PUT produced in the v2 tree. Publishing the attributes of a
    /// removed member produces no event, so the reply is then a "key not found" error. A replayed
    /// entry may produce no event either, but [`Machine::finish`] discards the reply to it.
    fn reply_mirrored(&self, request: &V2Request, applied: &mut Applied) {
        let missing = || V2Error::new(V2Code::KeyNotFound, request.path.as_str(), self.v2.index());
        let result = applied.v2_events.last().map(|event| event.as_ref().clone());
        let result = result.ok_or_else(missing);
        applied.reply = Some(Reply::V2(result.map(Box::new).map_err(Box::new)));
    }
}

/// Writes a change of the members or the cluster version into the v2 tree. The write cannot fail
/// if the tree's copy of the membership is intact. If it fails nevertheless, the tree stays
/// unchanged on every member.
pub(crate) fn write_to(tree: &mut Store, write: &V2Write) -> v2store::Applied {
    let forever = Lifetime::default();
    let is_dir = false;
    match write {
        V2Write::Create { path, value } => tree.create(path, is_dir, value, forever),
        V2Write::Set { path, value } => tree.set(path, is_dir, value, forever),
        V2Write::Update { path, value } => tree.update(path, value, forever),
        V2Write::DeleteTree { path } => {
            let is_dir = true;
            let is_recursive = true;
            tree.delete(path, is_dir, is_recursive)
        }
    }
}

/// Adds the events and changed rows of a v2 operation to `applied`, and appends the events to
/// `log`, the history of v2 events in the database. Returns the result for the client.
pub(crate) fn add_results(
    outcome: v2store::Applied,
    log: &mut EventLog,
    applied: &mut Applied,
) -> Result<Event, V2Error> {
    let v2store::Applied { result, events, removed, changes } = outcome;
    applied.ops.extend(changes.into_iter().map(row_op));
    for event in &events {
        log.push(event, &mut applied.ops);
    }
    applied.v2_events.extend(events);
    applied.v2_removed.extend(removed);
    result
}

/// Returns whether a v2 request is a PUT without conditions. As in Go etcd 3.4, only such requests
/// can publish a member or set the cluster version.
///
/// The caller also requires that the request's whole path is one of the reserved paths. Go etcd is
/// less strict: if a client's key merely contains `/0/members/<id>/attributes`, Go etcd treats the
/// value as a member's attributes, and can then crash.
fn is_plain_put(request: &V2Request) -> bool {
    request.method == "PUT"
        && request.prev_exist.is_none()
        && request.prev_index == 0
        && request.prev_value.is_empty()
}

fn row_op(change: RowChange) -> Op {
    Op { bucket: Bucket::V2, key: change.path.into(), value: change.row }
}

/// The v2 tree and its history of events. Both were read from the database, or will be written to
/// it.
pub(crate) struct StoredTree {
    pub(crate) tree: Store,
    pub(crate) events: EventLog,
}

/// Reads the v2 tree and its history of past events from the database.
///
/// Returns `None` if the caller must rebuild the tree from the raft snapshot (`base`) and the log.
/// A rebuild is needed if the tree's rows cannot be trusted, for example because they were written
/// at an earlier log entry than the rest of the database. A rebuild is also chosen, where possible,
/// if the event history is missing. Otherwise `base` may lose the clients' keys.
pub(crate) fn restore_stored_tree(
    source: &dyn Source,
    settings: &Settings,
    consistent: Position,
    base: &mut SnapshotBase,
    restored: &mut Restored,
) -> Result<Option<StoredTree>, FatalError> {
    let Some(position) = trusted_position(source, settings.cluster_id, consistent)? else {
        return Ok(None);
    };

    let stored_history = restore_history(source, settings, position.v2_index)?;

    // If the history is missing, rebuilding the tree from the snapshot and the raft log recovers
    // the recent events. That needs a snapshot with a tree, or a log that starts at entry 1.
    let is_log_complete = base.index == LogIndex(0);
    let can_rebuild = base.v2.is_some() || is_log_complete;
    if stored_history.is_none() && can_rebuild {
        return Ok(None);
    }

    // Two trees may not fit into memory. So the snapshot's tree is either used, or freed first. It
    // can be compared with the rows only if both are at the same log entry.
    let tree = match &mut base.v2 {
        Some(tree) if base.index == consistent.index => {
            if !has_rows_of(source, tree, position)? {
                restored.notes.push(V2_ROWS_DIFFER.to_owned());
                return Ok(None);
            }
            tree.clone()
        }
        older => {
            older.iter_mut().for_each(Store::discard_keys);
            restore_tree(source, position)?
        }
    };

    Ok(Some(match stored_history {
        Some((events, stats, newest)) => {
            StoredTree { tree: tree.with_history(newest, stats), events }
        }
        None => start_history(source, settings, tree.without_history(), restored)?,
    }))
}

/// Returns the log entry at which the rows of the v2 tree were last written. Returns `None` if the
/// rows cannot be trusted: that entry is unknown, it differs from the last entry in the database
/// (the argument `consistent`), or the rows belong to another cluster.
fn trusted_position(
    source: &dyn Source,
    cluster_id: ClusterId,
    consistent: Position,
) -> Result<Option<V2Position>, FatalError> {
    let Some(row) = source.get(Bucket::V2Meta, V2_POSITION)? else { return Ok(None) };
    Ok(V2Position::parse(&row).filter(|position| {
        position.cluster_id == cluster_id
            && position.index == consistent.index
            && position.term == consistent.term
    }))
}

/// Builds the v2 tree from database rows that are trusted.
fn restore_tree(source: &dyn Source, position: V2Position) -> Result<Store, FatalError> {
    let corrupt = |error: RowError| bad_row(Bucket::V2, error.path.as_bytes(), error.to_string());
    let mut builder = TreeBuilder::new(position.v2_index).map_err(corrupt)?;
    visit_rows(source, Bucket::V2, |key, row| builder.push(key, row).map_err(corrupt))?;
    Ok(builder.finish())
}

/// Whether the database has exactly the rows of `tree`.
fn has_rows_of(
    source: &dyn Source,
    tree: &Store,
    position: V2Position,
) -> Result<bool, FatalError> {
    let mut comparison = tree.compare_rows();
    visit_rows(source, Bucket::V2, |key, row| {
        comparison.push(key, row);
        Ok(())
    })?;
    Ok(comparison.is_equal() && tree.index() == position.v2_index)
}

/// The v2 event history as read from the database: the range of stored events, the saved operation
/// counters, and the newest events, which are kept in memory.
type StoredHistory = (EventLog, Stats, History);

/// Reads the v2 event history from the database. Returns `None` if the history does not end at
/// `index` (the current index of the v2 tree), if a row that is needed is missing or malformed, or
/// if the server that wrote the database kept no history.
fn restore_history(
    source: &dyn Source,
    settings: &Settings,
    index: u64,
) -> Result<Option<StoredHistory>, FatalError> {
    let Some(state) = source.get(Bucket::V2Meta, event_log::STATE_KEY)? else { return Ok(None) };
    let total_at = |index| {
        let row = source.get(Bucket::V2Events, &row_key(index))?;
        Ok::<_, FatalError>(row.and_then(|row| event_rows::total_of(&row)))
    };
    let Some((log, past)) = EventLog::restore(&state, index, settings.v2_history, total_at)? else {
        return Ok(None);
    };

    // Only the newest events are kept in memory. Their rows must be consecutive, so the scan stops
    // at the first row that is missing or malformed.
    let oldest = log.first().max((index + 1).saturating_sub(history::CAPACITY as u64));
    let mut newest = History::resumed(past.front, index);
    let mut next = oldest;
    source.scan(Bucket::V2Events, &row_key(oldest), &mut |key, row| {
        let is_expected = next <= index && *key == row_key(next);
        if !is_expected {
            return ControlFlow::Break(());
        }

        let Some(event) = event_rows::decode(next, row) else { return ControlFlow::Break(()) };
        newest.push(Arc::new(event));
        newest.trim(recent_v2_bytes_max(settings));
        next += 1;
        ControlFlow::Continue(())
    })?;

    let is_whole = next == index + 1;
    Ok(is_whole.then_some((log, past.stats, newest)))
}

/// Adds writes to `restored` that replace the stored v2 tree, which cannot be trusted, with `tree`.
/// The [`V2Position`] row is not among the writes, because every commit to the database writes it.
pub(crate) fn rebuild(
    source: &dyn Source,
    settings: &Settings,
    tree: Store,
    restored: &mut Restored,
) -> Result<StoredTree, FatalError> {
    let rows = tree.rows();
    let wanted: BTreeSet<&[u8]> = rows.iter().map(|(path, _)| path.as_bytes()).collect();
    let before = restored.ops.len();
    visit_rows(source, Bucket::V2, |key, _| {
        if !wanted.contains(key) {
            restored.ops.push(Op::delete(Bucket::V2, Bytes::copy_from_slice(key)));
        }
        Ok(())
    })?;
    if restored.ops.len() > before {
        restored.notes.push("the v2 rows of the database are outdated; rebuilding them".to_owned());
    }

    restored.ops.extend(rows.into_iter().map(|(path, row)| Op::put(Bucket::V2, path, row)));
    start_history(source, settings, tree, restored)
}

/// Starts a new history of v2 events in the database, with the events that `tree` holds in memory.
/// If the database has rows of an earlier history, they are deleted gradually, not here.
fn start_history(
    source: &dyn Source,
    settings: &Settings,
    tree: Store,
    restored: &mut Restored,
) -> Result<StoredTree, FatalError> {
    // Find the range of indexes that the rows of the earlier history cover.
    let mut stale = 0..0;
    visit_rows(source, Bucket::V2Events, |key, _| {
        // A key that is not eight bytes long belongs to no event. The index `u64::MAX` is left out
        // because `index + 1` would overflow.
        if let Some(index) = event_rows::index_of(key).filter(|index| *index < u64::MAX) {
            stale = if stale.is_empty() { index..index + 1 } else { stale.start..index + 1 };
        }
        Ok(())
    })?;

    let limits = settings.v2_history;
    let index = tree.index();
    let first = tree.history().events().next().map_or(index + 1, |event| event.node.modified_index);
    let mut events = EventLog::new(limits, first.saturating_sub(1), stale.clone());
    let mut ops = Vec::new();
    for event in tree.history().events() {
        events.push(event, &mut ops);
    }

    if events.bounds() != (first..index + 1) {
        // The events in memory have gaps, or do not end at the index of the v2 tree. No etcd
        // version produces events like these, so they are discarded and the history starts empty.
        let events = EventLog::new(limits, index, stale);
        return Ok(StoredTree { tree: tree.without_history(), events });
    }

    restored.ops.extend(ops);
    Ok(StoredTree { tree, events })
}

/// Whether clients have stored anything in a v2 tree: keys, users or roles.
#[must_use]
pub fn has_v2_data(tree: &Store) -> bool {
    // The v2 API stores the keys of clients under `/1`, and its users and roles under `/2`.
    ["/1", "/2/users", "/2/roles"].iter().any(|directory| tree.has_children(directory))
}

/// Creates a v2 tree that contains only the members.
pub(crate) fn tree_of(members: &Membership) -> Store {
    let mut tree = Store::new();
    for (path, value) in members.to_v2_leaves() {
        let is_dir = false;
        let _ = tree.create(&path, is_dir, &value, Lifetime::default());
    }
    tree
}

/// Reads the members from a v2 tree.
pub(crate) fn members_of(tree: &Store, settings: &Settings) -> Result<Membership, FatalError> {
    let leaves = tree.files(CLUSTER_SPACE);
    let mut members = Membership::from_v2_leaves(settings.cluster_id, leaves)
        .map_err(|error| FatalError::BadSnapshot { reason: error.to_string() })?;
    members.max_learners = settings.max_learners;
    Ok(members)
}
