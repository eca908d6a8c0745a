//! Restores the state machine from the rows of the database and the latest raft snapshot.
//!
//! The *base* is that snapshot. The database may be ahead of the base, and the log entries in
//! between are *replayed* after the restore.
//!
//! Owns:       the decision which rows of the database are trusted.
//! Uses:       the functions of other modules that restore their part of the state.
//! Never:      writes; it returns the rows that must be rewritten.
//! Invariants: a state machine restored from the rows of another one is equal to it.
//! Source:     docs/format/engine-rows.md; internals/disk-formats.md.

use std::ops::ControlFlow;

use bytes::Bytes;
use membership::json::conf_state_from_json;
use membership::{Membership, rows};
use mvcc::{HistoryError, Restorer, Run};
use prost::Message as _;
use proto::history::Mark;
use proto::leasepb;
use types::{Bucket, LeaseId, LogIndex, RevKey, Revision, Term};

use crate::alarms::Alarms;
use crate::cluster::{Cluster, DOWNGRADE_KEY, MemberRows, Replay, Stage, check_version};
use crate::contract::{FatalError, Restored, Settings, SnapshotBase, Source};
use crate::leases::CHECKPOINT_PERSISTED_FROM;
use crate::machine::{Machine, Position};
use crate::position::{
    CONF_STATE, CONSISTENT_INDEX, HISTORY_MARK, LOWERED_FROM, STORAGE_VERSION, TERM, TERM_JUMPS,
    V3_AUTH_FIRST, bad_row, lease_key, read_number, read_pinned, read_u64,
};
use crate::stamps::StampRows;
use crate::v2::{self, StoredTree};

const SCHEDULED_COMPACT: &[u8] = b"scheduledCompactRev";
const FINISHED_COMPACT: &[u8] = b"finishedCompactRev";

/// The last log entry in the database, and whether the rows of the v2 tree can be trusted.
#[derive(Clone, Copy)]
struct Trust {
    consistent: Position,
    v2: bool,
}

/// Message for the operator when the v2 tree in a raft snapshot differs from the v2 rows of the
/// database.
pub const V2_ROWS_DIFFER: &str =
    "the v2 rows of the database differ from the raft snapshot; using the snapshot";

impl Machine {
    /// Restores the state machine from a database and from the raft snapshot at which the replay of
    /// the log starts. The database was found at a restart, or was received from a leader.
    ///
    /// # Errors
    /// The database cannot be read, is corrupt, is older than the snapshot, or belongs to a cluster
    /// that this version cannot serve.
    pub fn restore(
        source: &dyn Source,
        settings: Settings,
        mut base: SnapshotBase,
    ) -> Result<(Self, Restored), FatalError> {
        let mut restored = Restored::default();
        let auth = restore_auth(source, &mut restored)?;

        // The replay starts after the snapshot. If the database ends before the snapshot, nothing
        // would apply the entries in between.
        let consistent = restore_position(source)?;
        if consistent.index < base.index {
            return Err(FatalError::BehindSnapshot {
                database: consistent.index,
                snapshot: base.index,
            });
        }

        let (kv, mut leases) = restore_kv(source, &settings, &mut restored)?;

        // Only etch stores the v2 tree in database rows. If Go etcd has run on this database after
        // etch wrote those rows, they are outdated. They are checked before the members are read:
        // up-to-date v2 rows prove that etch wrote the database last, so the member rows can be
        // trusted too.
        let replay_from = Position { index: base.index, term: base.term };
        let stored =
            v2::restore_stored_tree(source, &settings, consistent, &mut base, &mut restored)?;
        let trust = Trust { consistent, v2: stored.is_some() };
        let mut cluster = restore_cluster(source, &settings, &base, trust, &mut restored)?;

        // After a downgrade, a lease's row can still hold a checkpoint. Go's etcd 3.5 may have
        // renewed the lease since then without updating the row.
        // The comparison is also true if no cluster version is set yet.
        if cluster.version() < Some(CHECKPOINT_PERSISTED_FROM) {
            leases.drop_checkpoints();
        }

        // A missing or outdated row is read as empty text, which parses to `None`.
        let lowered_from = read_pinned(source, LOWERED_FROM, consistent)?;
        cluster.lowered_from =
            membership::ClusterVersion::parse(&String::from_utf8_lossy(&lowered_from));

        // If the v2 tree could not be read from the database, it starts as the tree in the raft
        // snapshot. Replaying the log entries after the snapshot brings it up to date.
        let SnapshotBase { v2: base_tree, conf_state, .. } = base;
        let StoredTree { tree: v2, events: v2_events } = match stored {
            Some(stored) => stored,
            None => {
                // If the snapshot has no v2 tree, a tree that contains only the members is created,
                // because Go etcd reads the members from the tree.
                let tree = base_tree.unwrap_or_else(|| v2::tree_of(cluster.at(Stage::Replay)));
                v2::rebuild(source, &settings, tree, &mut restored)?
            }
        };

        let revision = kv.current_revision().0;
        let v2_index = trust.v2.then(|| v2.index());
        let rows = StampRows(source);
        let ops = &mut restored.ops;
        let mut machine = Self {
            authors: authors::Log::restore(&rows, revision.cast_unsigned(), v2_index, ops)?,
            kv,
            leases: lease::SharedTable::new(leases),
            password_revisions: crate::users::restore_password_revisions(source, &auth)?,
            is_v3_auth_first: !read_pinned(source, V3_AUTH_FIRST, consistent)?.is_empty(),
            auth,
            alarms: restore_alarms(source)?,
            cluster,
            conf_state,
            v2,
            v2_events,
            applied: replay_from,
            consistent,
            v2_applied: if trust.v2 { consistent } else { replay_from },
            term_jumps: read_term_jumps(source)?,
            history_mark: read_u64(&read_pinned(source, HISTORY_MARK, consistent)?).map(Mark::new),
            storage_bytes: 0,
            settings,
        };

        machine.make_room_for_v2(usize::MAX);
        machine.complete(source, &mut restored)?;
        Ok((machine, restored))
    }

    /// Finishes a restore with the checks that need all parts of the state.
    fn complete(&mut self, source: &dyn Source, restored: &mut Restored) -> Result<(), FatalError> {
        // If the database is ahead of the raft snapshot, the log entries in between must be
        // replayed first. `Machine::finish` completes the state after the last of those entries.
        if self.is_replaying() {
            return Ok(());
        }

        // The database and the raft snapshot end at the same log entry. Its index and term are
        // taken from the snapshot (`self.applied`), because Go etcd 3.4 stores no term in the
        // database.
        self.consistent = self.applied;
        self.v2_applied = self.applied;
        restored.ops.append(&mut self.cluster.finish_replay());

        if let Some(row) = source.get(Bucket::Meta, CONF_STATE)? {
            let matches_snapshot =
                conf_state_from_json(&row).is_ok_and(|found| found == self.conf_state);
            let has_snapshot = self.consistent.index > LogIndex(0);
            if !matches_snapshot && has_snapshot {
                // When Go etcd restores a backup as a new cluster, it leaves the old voters in this
                // row. A row that cannot be parsed leads here too. In both cases, the raft snapshot
                // has the correct configuration.
                restored.notes.push(
                    "meta/confState differs from the raft snapshot; using the snapshot".to_owned(),
                );
            }
        }

        Ok(())
    }
}

pub(crate) fn restore_auth(
    source: &dyn Source,
    restored: &mut Restored,
) -> Result<auth::Store, FatalError> {
    let mut store = auth::Store::default();
    for bucket in auth::BUCKETS {
        visit_rows(source, bucket, |key, value| {
            store.restore(bucket, key, value).ok_or_else(|| bad_row(bucket, key, "is malformed"))
        })?;
    }

    restored.ops.extend(store.finish_restore());
    Ok(store)
}

/// Returns a database's record of the indexes at which the log skips terms, up to the last entry in
/// the database. The list is empty if the record is missing or outdated.
///
/// # Errors
/// The database cannot be read.
pub fn read_term_jumps(source: &dyn Source) -> Result<types::TermJumps, FatalError> {
    let row = read_pinned(source, TERM_JUMPS, restore_position(source)?)?;
    Ok(types::TermJumps::decode(&row))
}

fn restore_position(source: &dyn Source) -> Result<Position, FatalError> {
    // A new database has neither row, and Go etcd 3.4 stores the index without the term.
    let index = read_number(source, Bucket::Meta, CONSISTENT_INDEX)?.unwrap_or(0);
    let term = read_number(source, Bucket::Meta, TERM)?.unwrap_or(0);
    Ok(Position { index: LogIndex(index), term: Term(term) })
}

fn restore_kv(
    source: &dyn Source,
    settings: &Settings,
    restored: &mut Restored,
) -> Result<(mvcc::Store, lease::Table), FatalError> {
    let finished = read_compaction(source, FINISHED_COMPACT)?;
    let scheduled = read_compaction(source, SCHEDULED_COMPACT)?;
    let mvcc::Restored { store, attachments } =
        source.read_keys(settings.store)?.finish(finished, scheduled)?;
    restored.resume_compaction = store.pending_compaction();

    // The row of a lease does not list its keys. Each key names its lease instead.
    let mut leases = restore_leases(source, settings)?;
    for (lease, key) in attachments {
        if !leases.attach(lease, key) {
            restored.notes.push(format!("a key refers to lease {lease}, which does not exist"));
        }
    }

    Ok((store, leases))
}

/// Reads one of `parts` consecutive parts of the bucket `key`, whose rows `scan` passes to its
/// callback. Returns a restorer that has this part and all earlier ones.
///
/// `earlier` returns the restorer with the earlier parts, and may wait for another thread. It is
/// called as late as possible: at the end, or once this part has used up its memory.
///
/// # Errors
/// `scan` or `earlier` fails, or a row is malformed or out of order.
pub fn read_key_part(
    limits: mvcc::Limits,
    parts: usize,
    scan: impl FnOnce(&mut dyn FnMut(&[u8], &[u8])) -> Result<(), HistoryError>,
    earlier: impl FnOnce() -> Result<Restorer, FatalError>,
) -> Result<Restorer, FatalError> {
    let mut earlier = Some(earlier);
    let mut restorer = Restorer::new(limits);
    let mut hand_over = |mut run: Run| -> Result<(), FatalError> {
        run.sort();
        if let Some(earlier) = earlier.take() {
            restorer = earlier()?;
        }
        Ok(restorer.add(run)?)
    };

    let mut run = Run::new(limits, parts);
    let mut add = |key: &[u8], value: &[u8]| -> Result<(), FatalError> {
        let (revision, tombstone) =
            RevKey::parse(key).ok_or_else(|| bad_row(Bucket::Key, key, "is not a revision"))?;
        run.push(revision, tombstone, value)?;
        if run.is_full() {
            hand_over(std::mem::replace(&mut run, Run::new(limits, parts)))?;
        }
        Ok(())
    };

    // The callback cannot stop the scan, so it keeps the first error and skips the remaining rows.
    let mut outcome = Ok(());
    scan(&mut |key, value| {
        if outcome.is_ok() {
            outcome = add(key, value);
        }
    })?;
    outcome?;

    hand_over(run)?;
    Ok(restorer)
}

fn read_compaction(
    source: &dyn Source,
    key: &'static [u8],
) -> Result<Option<Revision>, FatalError> {
    let Some(row) = source.get(Bucket::Meta, key)? else { return Ok(None) };
    match RevKey::parse(&row) {
        Some((revision, false)) => Ok(Some(revision.main)),
        Some(_) | None => Err(bad_row(Bucket::Meta, key, "is not a revision")),
    }
}

fn restore_leases(source: &dyn Source, settings: &Settings) -> Result<lease::Table, FatalError> {
    let mut leases = lease::Table::new();
    let ttl_min = settings.lease_ttl_min_seconds();
    visit_rows(source, Bucket::Lease, |key, value| {
        let lease = leasepb::Lease::decode(value)
            .ok()
            .filter(|lease| lease.id != 0 && lease_key(lease.id) == key)
            .ok_or_else(|| bad_row(Bucket::Lease, key, "is not a lease with that ID"))?;

        // As in Go etcd, a stored TTL is raised if it is below the current minimum, which grows
        // with the election timeout.
        //
        // A negative remaining TTL is a checkpoint that etch wrote into the log in a form that Go
        // ignores (decision 0010). Go may still store the number in this row, and may later have
        // renewed the lease without clearing the number. So a negative value counts as no
        // checkpoint.
        leases.restore(LeaseId(lease.id), lease.ttl.max(ttl_min), lease.remaining_ttl.max(0));
        Ok(())
    })?;
    Ok(leases)
}

fn restore_alarms(source: &dyn Source) -> Result<Alarms, FatalError> {
    let mut alarms = Alarms::default();
    visit_rows(source, Bucket::Alarm, |key, _| {
        alarms.restore(key).ok_or_else(|| bad_row(Bucket::Alarm, key, "is not an alarm member"))
    })?;
    Ok(alarms)
}

fn restore_cluster(
    source: &dyn Source,
    settings: &Settings,
    base: &SnapshotBase,
    trust: Trust,
    restored: &mut Restored,
) -> Result<Cluster, FatalError> {
    let member_rows = read_member_rows(source)?;
    let version_row = source.get(Bucket::Cluster, rows::CLUSTER_VERSION_KEY)?;
    let all_rows = member_rows
        .iter()
        .map(|((bucket, key), value)| (*bucket, key, value))
        .chain(version_row.iter().map(|row| (Bucket::Cluster, &VERSION_KEY, row)));
    let mut members = Membership::from_rows(settings.cluster_id, all_rows)
        .map_err(|error| bad_row(error.bucket, error.key.as_bytes(), error.to_string()))?;
    members.max_learners = settings.max_learners;

    if let Some(version) = members.version {
        check_version(version, settings.server_version)?;
    }

    // etcd 3.5.0 to 3.5.19 can leave wrong member rows, so the rows are trusted only if another
    // release wrote the database last. Up-to-date v2 rows prove that the last writer was etch. A
    // row with the storage version shows that the last writer was etcd 3.6 or later. The exception
    // is a lower cluster version: `etcdutl migrate` then added the row to a database of etcd 3.5.
    let is_from_etch = trust.v2;
    let is_below_3_6 =
        members.version.is_some_and(|version| version < membership::ClusterVersion::V3_6);
    let has_storage_version = || source.get(Bucket::Meta, STORAGE_VERSION).map(|row| row.is_some());
    let is_row_trusted = is_from_etch || (!is_below_3_6 && has_storage_version()?);

    let downgrade = source.get(Bucket::Cluster, DOWNGRADE_KEY)?;
    let has_nothing_to_replay = base.index == trust.consistent.index;
    if is_row_trusted && has_nothing_to_replay {
        return Ok(Cluster::new(members, None, downgrade));
    }

    // The log entries after the raft snapshot will be replayed. Each configuration change among
    // them must be validated against the members at its position in the log. So the replay gets its
    // own copy of the membership, which starts with the members in the snapshot. If the member rows
    // are not trusted, this copy also corrects them, even if there is no entry to replay.
    let replay = match members_at(base, settings)? {
        Some(replay_members) => Replay {
            members: replay_members,
            distrusted_rows: (!is_row_trusted).then_some(member_rows),
        },
        // The rows are the only record of the members, so they are used even if not trusted.
        None => {
            restored.notes.push(
                "the raft snapshot has no v2 tree; using the members of the database".to_owned(),
            );
            Replay { members: members.clone(), distrusted_rows: None }
        }
    };
    Ok(Cluster::new(members, Some(replay), downgrade))
}

/// Returns the members at the raft snapshot. Returns `None` when the snapshot does not contain
/// them.
fn members_at(base: &SnapshotBase, settings: &Settings) -> Result<Option<Membership>, FatalError> {
    match &base.v2 {
        Some(tree) => v2::members_of(tree, settings).map(Some),
        // Without a snapshot, the replay starts at the first entry, before any member was added.
        None if base.index == LogIndex(0) => {
            let mut none = Membership::new(settings.cluster_id);
            none.max_learners = settings.max_learners;
            Ok(Some(none))
        }
        // The snapshot has no v2 tree, for example because etcd 3.8 wrote the snapshot.
        None => Ok(None),
    }
}

static VERSION_KEY: Bytes = Bytes::from_static(rows::CLUSTER_VERSION_KEY);

fn read_member_rows(source: &dyn Source) -> Result<MemberRows, FatalError> {
    let mut member_rows = MemberRows::new();
    for bucket in [Bucket::Members, Bucket::MembersRemoved] {
        visit_rows(source, bucket, |key, value| {
            let row = (bucket, Bytes::copy_from_slice(key));
            member_rows.insert(row, Bytes::copy_from_slice(value));
            Ok(())
        })?;
    }
    Ok(member_rows)
}

/// Calls `visit` for all rows of a bucket until `visit` fails.
pub(crate) fn visit_rows(
    source: &dyn Source,
    bucket: Bucket,
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), FatalError>,
) -> Result<(), FatalError> {
    let mut outcome = Ok(());
    let scanned: Result<(), HistoryError> = source.scan(bucket, b"", &mut |key, value| {
        outcome = visit(key, value);
        if outcome.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });

    scanned?;
    outcome
}
