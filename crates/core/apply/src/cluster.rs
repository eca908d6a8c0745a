//! The members and the version of the cluster, as defined by the log.
//!
//! After a restart, the entries between the raft snapshot and the last entry in the database are
//! *replayed*. The member rows of the database cannot always be trusted, because some releases of
//! etcd 3.5 leave wrong rows. In that case, the replay *rebuilds* them.
//!
//! Owns:       the membership at the consistent index (the last entry in the database), the
//!             separate membership during a replay, the downgrade info.
//! Uses:       `membership` for rules, rows and v2 paths; `gojson`.
//! Never:      changes the v2 tree or the rows; it returns the necessary changes as values.
//! Invariants: while entries that are already in the database are replayed, only the replayed
//!             membership changes. It no longer exists after the replay.
//! Source:     internals/peer-protocol.md; internals/disk-formats.md.

use std::collections::BTreeMap;

use bytes::Bytes;
use membership::v2_tree::{self, V2Write};
use membership::{Change, ClusterVersion, Membership};
use types::{Bucket, NodeId, Op};

use crate::contract::{FatalError, Local};
use crate::position::STORAGE_VERSION;

/// Key of the row with the downgrade info, in the bucket `cluster`.
pub(crate) const DOWNGRADE_KEY: &[u8] = b"downgrade";

/// Whether a log entry is new, or is replayed after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The entry was already applied before the restart. Its index is not above the consistent
    /// index, so its v3 changes are in the database and must not be made a second time.
    Replay,
    /// The entry is new: its index is above the consistent index, so the database does not contain
    /// its changes.
    New,
}

/// Rows of the buckets `members` and `members_removed`, as read from the database at the start.
pub(crate) type MemberRows = BTreeMap<(Bucket, Bytes), Bytes>;

/// The results of a change of the members or the cluster version: changed rows, writes to the v2
/// tree, and actions for this member.
#[derive(Debug, Default)]
#[must_use]
pub(crate) struct Effect {
    pub(crate) ops: Vec<Op>,
    pub(crate) v2: Vec<V2Write>,
    pub(crate) local: Vec<Local>,
}

/// The members and the version of the cluster.
#[derive(Debug)]
pub(crate) struct Cluster {
    members: Membership,
    replay: Option<Replay>,
    downgrade: Option<Bytes>,
    pub(crate) lowered_from: Option<ClusterVersion>,
}

/// A second copy of the membership, which exists only while log entries are replayed after a
/// restart. The copy follows the replayed entries, so that each replayed configuration change is
/// validated against the members at its position in the log.
#[derive(Debug)]
pub(crate) struct Replay {
    pub(crate) members: Membership,
    /// The member rows of the database, if a release that can leave wrong rows may have written
    /// them. At the end of the replay, the stored rows are corrected to match `members`.
    pub(crate) distrusted_rows: Option<MemberRows>,
}

impl Cluster {
    pub(crate) fn new(
        members: Membership,
        replay: Option<Replay>,
        downgrade: Option<Bytes>,
    ) -> Self {
        Self { members, replay, downgrade, lowered_from: None }
    }

    /// Returns the most recent membership that can be trusted. Normally this is the membership
    /// stored in the database. While [`Cluster::is_rebuilding`] is true, it is the membership as
    /// of the last replayed log entry.
    pub(crate) fn members(&self) -> &Membership {
        match &self.replay {
            Some(Replay { members, distrusted_rows: Some(_) }) => members,
            Some(_) | None => &self.members,
        }
    }

    /// Whether the membership is being rebuilt by replaying the log after a restart. That is
    /// necessary if the member rows of the database may be wrong, because some releases of etcd 3.5
    /// leave wrong rows.
    pub(crate) fn is_rebuilding(&self) -> bool {
        self.replay.as_ref().is_some_and(|replay| replay.distrusted_rows.is_some())
    }

    /// Returns the newest known cluster version. During a replay, it comes from the rows of the
    /// database, which are at least as recent as any replayed entry.
    pub(crate) fn version(&self) -> Option<ClusterVersion> {
        self.members.version
    }

    /// Returns the stored JSON that says whether a downgrade is in progress, and to which version.
    pub(crate) fn downgrade(&self) -> Option<&Bytes> {
        self.downgrade.as_ref()
    }

    /// Returns the membership to which an entry is applied. An entry that is replayed after a
    /// restart gets the copy in [`Replay`], and a new entry gets the current membership.
    pub(crate) fn at(&self, stage: Stage) -> &Membership {
        match (&self.replay, stage) {
            (Some(replay), Stage::Replay) => &replay.members,
            (_, Stage::Replay | Stage::New) => &self.members,
        }
    }

    /// Executes a membership change that was already validated.
    pub(crate) fn change(&mut self, stage: Stage, change: &Change, local: NodeId) -> Effect {
        let members = self.at_mut(stage);
        let ops = members.apply(change);
        let v2 = v2_tree::writes(change, members);
        let effects = change_locals(change, members, local);
        self.effect(stage, ops, v2, effects)
    }

    /// Records the name and client URLs that a member published. Returns an error if the ID never
    /// belonged to a member.
    pub(crate) fn publish(
        &mut self,
        stage: Stage,
        id: NodeId,
        name: &str,
        client_urls: &[String],
    ) -> Result<Effect, String> {
        let members = self.at_mut(stage);
        if members.removed.contains(&id) {
            // A member can be removed after it has proposed its name and URLs, but before that
            // entry is applied. The entry is then ignored, as in Go etcd.
            return Ok(Effect::default());
        }

        let ops = members.set_attributes(id, name, client_urls);
        let Some(member) = members.members.get(&id) else {
            return Err(format!("attributes of {id}, which is not a member"));
        };

        let local = vec![Local::MemberUpdated(member.clone())];
        let v2 = vec![v2_tree::attributes_write(id, name, client_urls)];
        Ok(self.effect(stage, ops, v2, local))
    }

    /// Records the cluster version.
    pub(crate) fn set_version(
        &mut self,
        stage: Stage,
        version: ClusterVersion,
        server: ClusterVersion,
    ) -> Result<Effect, FatalError> {
        // Only a new entry is checked against this server's version. An entry that is replayed
        // after a restart may set a higher version, which a later downgrade has lowered again.
        // `Machine::restore` has already checked the version that is stored in the database.
        if stage == Stage::New {
            check_version(version, server)?;
        }

        let before = self.at(stage).version;
        let mut ops = self.at_mut(stage).set_version(version);

        // Go etcd refuses a database whose storage version is higher than its own version. Releases
        // before 3.6 have no storage version, so a downgrade to one of them removes the row.
        if version >= ClusterVersion::V3_6 {
            ops.push(Op::put(Bucket::Meta, STORAGE_VERSION, version.to_string()));
        } else if before >= Some(ClusterVersion::V3_6) {
            ops.push(Op::delete(Bucket::Meta, STORAGE_VERSION));
        }

        // If the entry is replayed and the member rows are trusted, `effect` drops these actions.
        let mut local = vec![Local::ClusterVersionSet(version)];
        // Up to cluster version 3.5, the log can receive v2 requests. Go etcd 3.6 stops when it
        // applies a v2 write, and 3.7 at any v2 request. If one of those releases is started on
        // this member's data, it must not replay the old entries, so a raft snapshot is requested.
        if before.is_some_and(ClusterVersion::has_v2) && !version.has_v2() {
            local.push(Local::LogOutdated);
        }

        // A downgrade lowers the version so that an older release can be started on this member's
        // data. The older release would stop if it replayed the earlier entry that set the higher
        // version, so a raft snapshot is requested.
        if let Some(before) = before
            && before > version
        {
            local.push(Local::LogOutdated);
            // `downgrade cancel` returns to the version before the downgrade. A replayed entry
            // must not overwrite `lowered_from`, which was restored from the database and may
            // come from a later downgrade.
            if stage == Stage::New {
                self.lowered_from = Some(before);
            }
        }

        Ok(self.effect(stage, ops, vec![v2_tree::version_write(version)], local))
    }

    /// Records the target version of a downgrade that starts, or, if `target` is `None`, the end of
    /// a downgrade.
    pub(crate) fn set_downgrade(&mut self, stage: Stage, target: Option<&str>) -> Effect {
        // The downgrade info is stored only in the database, which already contains the change of
        // a replayed entry.
        if stage == Stage::Replay {
            return Effect::default();
        }

        let mut json = String::new();
        let mut object = gojson::Object::open(&mut json);
        object.string("target-version", target.unwrap_or_default());
        object.boolean("enabled", target.is_some());
        object.finish();

        let row = Bytes::from(json);
        self.downgrade = Some(row.clone());
        let ops = vec![Op::put(Bucket::Cluster, DOWNGRADE_KEY, row)];
        Effect { ops, ..Effect::default() }
    }

    /// Ends the replay of log entries that follows a restart. If the member rows of the database
    /// could not be trusted, the membership computed by the replay becomes the current membership.
    /// Returns the writes that correct the stored rows.
    pub(crate) fn finish_replay(&mut self) -> Vec<Op> {
        // There is no separate membership if the rows are trusted and no entry had to be replayed.
        let Some(Replay { members, distrusted_rows }) = self.replay.take() else {
            return Vec::new();
        };
        // If the rows are trusted, `self.members` is already correct, and the copy is discarded.
        let Some(rows) = distrusted_rows else { return Vec::new() };

        // The row with the cluster version is up to date even if the member rows are wrong. So the
        // version found by the replay is used only if the database has no version row.
        let known_version = self.members.version;
        let version = known_version.or(members.version);

        // The ID of a removed member must never be used again, so the removals in the database are
        // kept. But an ID must not belong to both a current and a removed member. If the replay
        // ends with a member that the database lists as removed, the member stays and the removal
        // is dropped.
        let removed_before = std::mem::take(&mut self.members.removed);
        self.members = Membership { version, ..members };
        let present = &self.members.members;
        let kept = removed_before.into_iter().filter(|id| !present.contains_key(id));
        self.members.removed.extend(kept);

        let mut ops = rewritten_rows(&self.members, &rows);
        if known_version.is_none() {
            ops.extend(version.map(membership::rows::version_row));
        }
        ops
    }

    fn at_mut(&mut self, stage: Stage) -> &mut Membership {
        match (&mut self.replay, stage) {
            (Some(replay), Stage::Replay) => &mut replay.members,
            (_, Stage::Replay | Stage::New) => &mut self.members,
        }
    }

    /// Combines the results of an entry into an [`Effect`]. For an entry that is replayed after a
    /// restart, it omits the row changes, and the local actions that must not be repeated.
    fn effect(&self, stage: Stage, ops: Vec<Op>, v2: Vec<V2Write>, local: Vec<Local>) -> Effect {
        match stage {
            Stage::New => Effect { ops, v2, local },
            Stage::Replay => {
                // If the member rows are trusted, this member started with the newest membership.
                // Acting on an older change, such as connecting to a peer that was removed later,
                // would be wrong. The exception is `SelfRemoved`: a member that was removed must
                // stop again after a restart.
                let is_rebuilding = self.is_rebuilding();
                let mut local = local;
                local.retain(|effect| is_rebuilding || *effect == Local::SelfRemoved);

                Effect { ops: Vec::new(), v2, local }
            }
        }
    }
}

/// Returns a fatal error if the cluster version is higher than the version of this server.
pub(crate) fn check_version(
    cluster: ClusterVersion,
    server: ClusterVersion,
) -> Result<(), FatalError> {
    if cluster > server {
        return Err(FatalError::ClusterVersionTooHigh { cluster, server });
    }
    Ok(())
}

fn change_locals(change: &Change, members: &Membership, local: NodeId) -> Vec<Local> {
    match change {
        Change::AddVoter(member) | Change::AddLearner(member) => {
            vec![Local::MemberAdded(member.clone())]
        }
        Change::Promote(id)
        | Change::UpdatePeerUrls(id, _)
        | Change::OverwriteRaftAttributes { id, .. } => {
            // The member always exists, because validation refuses these changes for an unknown ID.
            members.members.get(id).cloned().map(Local::MemberUpdated).into_iter().collect()
        }
        Change::Remove(id) if *id == local => {
            vec![Local::MemberRemoved(*id), Local::SelfRemoved]
        }
        Change::Remove(id) => vec![Local::MemberRemoved(*id)],
        Change::None => Vec::new(),
    }
}

/// Returns the writes that make the buckets `members` and `members_removed` match the given
/// membership. `before` has the rows that are in the database.
fn rewritten_rows(members: &Membership, before: &MemberRows) -> Vec<Op> {
    let mut stale: BTreeMap<_, _> = before.iter().collect();
    let mut ops = Vec::new();
    for op in members.to_rows() {
        if !matches!(op.bucket, Bucket::Members | Bucket::MembersRemoved) {
            continue;
        }

        let stored = stale.remove(&(op.bucket, op.key.clone()));
        if stored != op.value.as_ref() {
            ops.push(op);
        }
    }

    // The remaining rows belong to neither a current nor a removed member.
    ops.extend(stale.into_keys().map(|(bucket, key)| Op::delete(*bucket, key.clone())));
    ops
}
