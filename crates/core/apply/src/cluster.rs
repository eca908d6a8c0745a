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
    /// The entry is replayed. Its index is not above the consistent index, so its v3 changes are
    /// already in the database.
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

/// The membership as of the last replayed entry.
#[derive(Debug)]
pub(crate) struct Replay {
    pub(crate) members: Membership,
    /// The member rows that were read from the database, if they cannot be trusted. At the end of
    /// the replay, they are replaced with the replayed membership.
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

    /// Returns the most recent membership that can be trusted: the replayed membership while the
    /// member rows are being rebuilt, and otherwise the membership at the consistent index.
    pub(crate) fn members(&self) -> &Membership {
        match &self.replay {
            Some(Replay { members, distrusted_rows: Some(_) }) => members,
            Some(_) | None => &self.members,
        }
    }

    /// Whether [`Cluster::members`] follows the replay instead of the database.
    pub(crate) fn is_rebuilding(&self) -> bool {
        self.replay.as_ref().is_some_and(|replay| replay.distrusted_rows.is_some())
    }

    /// Returns the newest known cluster version. During a replay, it comes from the rows of the
    /// database, which are at least as recent as any replayed entry.
    pub(crate) fn version(&self) -> Option<ClusterVersion> {
        self.members.version
    }

    /// Returns the row with the downgrade info.
    pub(crate) fn downgrade(&self) -> Option<&Bytes> {
        self.downgrade.as_ref()
    }

    /// Returns the membership to which an entry is applied: the replayed one for a replayed entry,
    /// and the current one for a new entry.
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
            // The member was removed before this entry with its name was applied. etcd ignores such
            // entries too.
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
        // A replayed entry may set a version that a later downgrade has lowered again. The version
        // in the database was checked when the state machine was restored.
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

        let mut local = vec![Local::ClusterVersionSet(version)];
        // Until now, the log could get v2 requests, at which Go's 3.6 or 3.7 stops.
        if before.is_some_and(ClusterVersion::has_v2) && !version.has_v2() {
            local.push(Local::LogOutdated);
        }

        // The older release would stop at the entry that set the higher version.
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

    /// Ends the replay. If the member rows of the database could not be trusted, the replayed
    /// membership replaces them. Returns the rows that must be rewritten.
    pub(crate) fn finish_replay(&mut self) -> Vec<Op> {
        let Some(Replay { members, distrusted_rows }) = self.replay.take() else {
            return Vec::new();
        };
        let Some(rows) = distrusted_rows else { return Vec::new() };

        // Only the member rows are distrusted. The version row is up to date, so the replayed
        // version is needed only if that row is missing.
        let known_version = self.members.version;
        let version = known_version.or(members.version);

        // The ID of a removed member must never be used again, so the removals in the database are
        // kept. But no ID may be both present and removed. If the replay ends with a member that
        // the database lists as removed, the member stays and the removal is dropped.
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

    /// Removes the results that a replayed entry must not produce a second time.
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
            members.members.get(id).cloned().map(Local::MemberUpdated).into_iter().collect()
        }
        Change::Remove(id) if *id == local => {
            vec![Local::MemberRemoved(*id), Local::SelfRemoved]
        }
        Change::Remove(id) => vec![Local::MemberRemoved(*id)],
        Change::None => Vec::new(),
    }
}

/// Returns the writes that make the buckets `members` and `members_removed` match `members`.
/// `before` has the rows that are in the database.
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

    // The remaining rows belong to no present or removed member.
    ops.extend(stale.into_keys().map(|(bucket, key)| Op::delete(*bucket, key.clone())));
    ops
}
