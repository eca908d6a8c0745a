//! The state machine: applies one log entry at a time and returns the results.
//!
//! A *stamp* is the time and author of a change (docs/format/authors.md). A *replay* passes entries
//! that are already in the database to the state machine again, after a restart.
//!
//! Owns:       the replicated state, and three positions in the log: the last entry passed to the
//!             state machine, the last one in the database, and the last one in the rows of the v2
//!             tree.
//! Uses:       every other module of the crate.
//! Never:      contains rules for a particular kind of request; the module named after the kind has
//!             them.
//! Invariants: [`Machine::check_invariants`] checks them.
//! Source:     internals/peer-protocol.md.

use std::ops::Deref;

use auth::{Authorizer, Identity};
use mvcc::History;
use proto::entry::{EntryPayload, decode_payload};
use proto::etcdserverpb::{AlarmMember, InternalRaftRequest};
use proto::history::Mark;
use proto::raftpb::{ConfState, Entry, EntryType};
use types::{EtcdError, LogIndex, Op, RequestId, Revision, Term, TermJumps};

use crate::alarms::Alarms;
use crate::cluster::{Cluster, Effect, Stage};
use crate::contract::{Applied, FatalError, Frozen, Local, Reply, Response, Settings};
use crate::kind::RequestKind;
use crate::position::{
    HISTORY_MARK, LOWERED_FROM, TERM_JUMPS, V2Position, V3_AUTH_FIRST, meta_ops, pinned_op,
};
use crate::request::Request;
use crate::v2;

/// The index and the term of a log entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Position {
    pub(crate) index: LogIndex,
    pub(crate) term: Term,
}

/// The replicated state of one member.
#[derive(Debug)]
pub struct Machine {
    pub(crate) settings: Settings,
    pub(crate) kv: mvcc::Store,
    pub(crate) leases: lease::SharedTable,
    pub(crate) auth: auth::Store,
    pub(crate) password_revisions: crate::users::PasswordRevisions,
    /// See [`Machine::is_v3_auth_first`].
    pub(crate) is_v3_auth_first: bool,
    pub(crate) alarms: Alarms,
    pub(crate) cluster: Cluster,
    pub(crate) conf_state: ConfState,
    pub(crate) v2: v2store::Store,
    /// Tracks which past v2 events are stored in the database.
    pub(crate) v2_events: v2store::EventLog,
    pub(crate) authors: authors::Log,
    /// The last entry that was passed to the state machine. After a restart, it starts at the raft
    /// snapshot, and catches up with `consistent` as the log is replayed.
    pub(crate) applied: Position,
    /// The last entry whose v3 changes are in the state (etcd's consistent index). After a restart,
    /// it comes from the database, so it can be ahead of `applied`.
    pub(crate) consistent: Position,
    /// The last entry whose changes are in the v2 tree. After a restart, it equals `consistent` if
    /// the tree was read from the database, and `applied` if the tree is rebuilt from the log.
    pub(crate) v2_applied: Position,
    pub(crate) term_jumps: TermJumps,
    pub(crate) history_mark: Option<Mark>,
    pub(crate) storage_bytes: i64,
}

impl Machine {
    /// Applies the next committed entry, which must not be a configuration change, and which
    /// [`Machine::can_apply`] must allow.
    ///
    /// # Errors
    /// This member cannot continue: the entry has the wrong index, is malformed, or sets a cluster
    /// version that this server does not support, or the database failed. The state machine must
    /// not be used again.
    pub fn apply(&mut self, entry: &Entry, history: &dyn History) -> Result<Applied, FatalError> {
        let stage = self.begin(entry)?;
        if entry.entry_type != EntryType::Normal {
            return Err(bad_entry(entry, "a conf change was passed as a normal entry"));
        }

        let mut applied =
            Applied { index: LogIndex(entry.index), term: Term(entry.term), ..Applied::default() };
        let payload =
            decode_payload(&entry.data).map_err(|error| bad_entry(entry, &error.to_string()))?;
        self.history_mark = self.history_mark.or_else(|| Mark::of(entry));

        match payload {
            // A new leader appends an empty entry at the start of its term.
            EntryPayload::Empty if stage == Stage::New => {
                self.leases.write().term_began();
                applied.local.push(Local::FirstEntryOfTerm);
            }
            // A replayed empty entry began its term before the restart, so it starts nothing.
            EntryPayload::Empty => {}

            EntryPayload::V2(request) => {
                applied.request_id = RequestId(request.id);
                applied.kind = (stage == Stage::New).then(|| RequestKind::of_v2(&request));
                self.apply_v2(stage, entry, &request, &mut applied)?;

                if self.settings.records_authors && !applied.v2_events.is_empty() {
                    self.stamp_events(entry, &request, &mut applied);
                }
            }

            EntryPayload::V3(request) => {
                applied.request_id = request_id(&request);
                let revision_before = self.kv.current_revision();
                let reply = self.apply_v3(stage, entry, &request, history, &mut applied)?;

                // The time and author of a change (its *stamp*) are stored under the revision. An
                // entry that changes no key creates no revision, so it gets no stamp.
                if self.settings.records_authors && self.kv.current_revision() != revision_before {
                    self.stamp_revision(entry, identity(&request).name, &mut applied);
                }
                applied.reply = Some(Reply::V3(reply));

                // A delete of many keys takes effect at once, but `delete_step` writes its
                // tombstones later (decision 0051). This entry began a large delete if its revision
                // still lacks tombstones. Checking `unfinished_delete` first is only a shortcut
                // for the usual case, in which no large delete is in progress.
                let began_large_delete = self.kv.unfinished_delete().is_some()
                    && self.kv.is_unfinished(revision_before + 1);
                if began_large_delete {
                    self.delete_began(&mut applied);
                }
            }
        }

        self.finish(stage, &mut applied);
        Ok(applied)
    }

    /// Returns the rows that must be part of every commit to the database:
    ///
    /// - the index and term of the last entry in the database;
    /// - the last entry in the rows of the v2 tree ([`V2Position`]);
    /// - the state of the stored history of v2 events;
    /// - the cluster version before the last downgrade;
    /// - the indexes at which the log skips terms ([`TermJumps`]);
    /// - the history mark;
    /// - whether v3 auth was on before v2 auth;
    /// - the times and authors of the newest changes.
    #[must_use]
    pub fn meta_ops(&self) -> Vec<Op> {
        let v2 = V2Position {
            cluster_id: self.settings.cluster_id,
            index: self.v2_applied.index,
            term: self.v2_applied.term,
            v2_index: self.v2.index(),
        };
        let mut ops = meta_ops(self.consistent.index, self.consistent.term, v2);
        ops.push(self.v2_events.state_op(&self.v2));

        let lowered_from =
            self.lowered_from().map(|version| version.to_string()).unwrap_or_default();
        ops.extend(pinned_op(LOWERED_FROM, self.consistent, lowered_from.as_bytes()));
        ops.extend(pinned_op(TERM_JUMPS, self.consistent, &self.term_jumps.encode()));
        if let Some(mark) = self.history_mark {
            ops.extend(pinned_op(HISTORY_MARK, self.consistent, &mark.number().to_be_bytes()));
        }
        if self.is_v3_auth_first {
            ops.extend(pinned_op(V3_AUTH_FIRST, self.consistent, b"1"));
        }

        ops.extend(self.authors.open_rows());
        ops
    }

    /// Returns a copy of the state for a `.snap` file or for a snapshot sent to a peer. Returns
    /// `None` while the log is replayed after a restart: the key-value store is then already at a
    /// later log index than, for example, raft's configuration.
    #[must_use]
    pub fn freeze(&self) -> Option<Frozen> {
        if self.is_replaying() {
            return None;
        }

        Some(Frozen {
            index: self.consistent.index,
            term: self.consistent.term,
            revision: self.kv.current_revision(),
            term_jumps: self.term_jumps.clone(),
            v2: self.v2.clone(),
            conf_state: self.conf_state.clone(),
            membership: self.cluster.members().clone(),
        })
    }

    /// Returns whether log entries that are already in the database are still being replayed.
    #[must_use]
    pub fn is_replaying(&self) -> bool {
        self.applied.index < self.consistent.index
    }

    /// Returns the key-value store.
    #[must_use]
    pub fn store(&self) -> &mvcc::Store {
        &self.kv
    }

    /// Returns the leases.
    pub fn leases(&self) -> impl Deref<Target = lease::Table> {
        self.leases.read()
    }

    /// Returns a handle through which the leases can be read while an entry is applied.
    #[must_use]
    pub fn shared_leases(&self) -> lease::SharedTable {
        self.leases.clone()
    }

    /// Returns the users and roles of the v3 API.
    #[must_use]
    pub fn auth(&self) -> &auth::Store {
        &self.auth
    }

    /// Returns the authorizer for the requests of one user.
    #[must_use]
    pub fn authorizer<'a>(&'a self, identity: Identity<'a>) -> Authorizer<'a> {
        Authorizer::new(&self.auth, &self.leases, identity)
    }

    /// Returns the target version of the downgrade in progress.
    #[must_use]
    pub fn downgrade_target(&self) -> Option<membership::ClusterVersion> {
        membership::json::downgrade_target(self.cluster.downgrade()?)
    }

    /// Returns the cluster version before the last downgrade that this member has applied. The
    /// record is lost if Go etcd applies entries to this database afterwards.
    #[must_use]
    pub fn lowered_from(&self) -> Option<membership::ClusterVersion> {
        self.cluster.lowered_from
    }

    /// Returns the v2 tree.
    #[must_use]
    pub fn v2(&self) -> &v2store::Store {
        &self.v2
    }

    /// Returns the record of which past v2 events the database stores, and of the limits on how
    /// many it may store.
    #[must_use]
    pub fn v2_events(&self) -> &v2store::EventLog {
        &self.v2_events
    }

    /// Sets the wall-clock time of the v2 tree. The time determines the `ttl` shown in later
    /// events, but never the result of an entry.
    pub fn observe_time(&mut self, now_unix_ns: i64) {
        self.v2.observe_time(now_unix_ns);
    }

    /// Returns the members. If the member rows of the database could not be trusted at a restart,
    /// the membership is rebuilt by replaying the log. Until that replay ends, the result is the
    /// membership as of the last replayed entry.
    #[must_use]
    pub fn membership(&self) -> &membership::Membership {
        self.cluster.members()
    }

    /// Returns the last entry that [`Machine::membership`] reflects.
    #[must_use]
    pub fn membership_index(&self) -> LogIndex {
        if self.cluster.is_rebuilding() { self.applied.index } else { self.consistent.index }
    }

    /// Returns the first history mark in the applied entries. The record is lost in a restore, and
    /// if Go etcd applies entries to this database.
    #[must_use]
    pub fn history_mark(&self) -> Option<Mark> {
        self.history_mark
    }

    /// Returns the active alarms.
    #[must_use]
    pub fn alarms(&self) -> Vec<AlarmMember> {
        self.alarms.iter().collect()
    }

    /// Returns the configuration of raft at the last applied entry.
    #[must_use]
    pub fn conf_state(&self) -> &ConfState {
        &self.conf_state
    }

    /// Returns the index of the last entry that was passed to the state machine. While the log is
    /// replayed after a restart, this index is below [`Machine::consistent_index`].
    #[must_use]
    pub fn applied_index(&self) -> LogIndex {
        self.applied.index
    }

    /// Returns the index of the last entry whose changes are in the state.
    #[must_use]
    pub fn consistent_index(&self) -> LogIndex {
        self.consistent.index
    }

    /// Returns the term of the last entry whose changes are in the state.
    #[must_use]
    pub fn applied_term(&self) -> Term {
        self.consistent.term
    }

    /// Returns the cluster version.
    #[must_use]
    pub fn cluster_version(&self) -> Option<membership::ClusterVersion> {
        self.cluster.version()
    }

    /// Returns the settings of the state machine.
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Frees the keys of a machine that is about to be replaced. Afterwards reads of keys fail.
    pub fn discard_keys(&mut self) {
        self.kv.discard_keys();
        self.v2.discard_keys();
        self.leases.write().detach_all();
    }

    /// Sets [`Settings::store`] for all later writes.
    pub fn set_store_limits(&mut self, limits: mvcc::Limits) {
        self.settings.store = limits;
        self.make_room_for_v2(0);
    }

    /// Sets the size in bytes of the v3 buckets in the database of this member. It is compared with
    /// the quota.
    pub fn set_storage_bytes(&mut self, bytes: u64) {
        self.storage_bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
    }

    /// Deletes those of the given `rows` that a scheduled compaction removes; see
    /// `mvcc::Store::compact_step`. The rows that schedule the compaction must already be durable.
    pub fn compact_step(
        &mut self,
        rows: &[(types::RevKey, bool, bytes::Bytes)],
        at: Revision,
    ) -> Vec<Op> {
        self.kv.compact_step(rows, at)
    }

    /// Records that the compaction up to revision `at` has deleted all its rows.
    pub fn compact_finish(&mut self, at: Revision) -> Vec<Op> {
        self.kv.compact_finish(at)
    }

    /// Asserts the conditions that must be true between any two entries.
    ///
    /// # Panics
    /// If a condition is violated. Only tests and the simulation call this method.
    pub fn check_invariants(&self) {
        self.kv.check_invariants();
        self.leases().check_invariants();
        self.v2.check_invariants();
        self.v2_events.check_invariants(&self.v2);
        self.cluster.members().check_invariants();

        let applied = self.applied.index;
        let consistent = self.consistent.index;
        let v2 = self.v2_applied.index;
        assert!(applied <= consistent, "applied {applied} above consistent {consistent}");
        assert!(
            applied <= v2 && v2 <= consistent,
            "v2 applied {v2} outside {applied} to {consistent}"
        );
    }

    /// Checks that the entry has the next index, and returns whether the entry is new or replayed.
    pub(crate) fn begin(&self, entry: &Entry) -> Result<Stage, FatalError> {
        let expected = self.applied.index.next();
        if LogIndex(entry.index) != expected {
            return Err(FatalError::OutOfOrder { expected, found: LogIndex(entry.index) });
        }

        // After a restart, the log is applied again from the raft snapshot on. The database may be
        // ahead of that snapshot, and must not get the changes of an entry twice.
        if LogIndex(entry.index) <= self.consistent.index {
            Ok(Stage::Replay)
        } else {
            Ok(Stage::New)
        }
    }

    /// Records that an entry was applied.
    pub(crate) fn finish(&mut self, stage: Stage, applied: &mut Applied) {
        let position = Position { index: applied.index, term: applied.term };
        if stage == Stage::New {
            self.term_jumps.record(position.index, self.applied.term, position.term);
        }
        self.applied = position;

        // While the log is replayed after a restart, `consistent` and `v2_applied` can be ahead of
        // this entry, and must not move back. They are overwritten if the index is equal, because
        // Go etcd 3.4 stores the consistent index without its term. The replayed entry with that
        // index supplies the missing term.
        if self.consistent.index <= position.index {
            self.consistent = position;
        }
        if self.v2_applied.index <= position.index {
            self.v2_applied = position;
        }

        // Most requests are skipped when they are replayed, because the database already has their
        // changes. The reply computed for a skipped request would be wrong, so no reply is kept.
        if stage == Stage::Replay {
            applied.reply = None;
        }
        // `self.applied` was advanced above, so this is true only for the last replayed entry.
        if stage == Stage::Replay && !self.is_replaying() {
            applied.ops.append(&mut self.cluster.finish_replay());
        }

        applied.revision = self.kv.current_revision();
    }

    /// Returns whether the next entry must be applied to the v2 tree. The result is false if the
    /// entry is replayed after a restart, and the tree that was read from the database already has
    /// its changes.
    pub(crate) fn wants_v2(&self) -> bool {
        self.v2_applied.index <= self.applied.index
    }

    /// Adds the results of a change of the members or the cluster version to `applied`.
    pub(crate) fn add_cluster_results(&mut self, effect: Effect, applied: &mut Applied) {
        let Effect { ops, v2, local } = effect;
        applied.ops.extend(ops);
        applied.local.extend(local);

        // Go etcd 3.4 to 3.6 reads the members from the v2 tree, so the tree mirrors each change.
        if self.wants_v2() {
            for write in &v2 {
                let outcome = v2::write_to(&mut self.v2, write);
                // The result is ignored: a write fails only if the tree's copy of the membership is
                // damaged, and then leaves the tree unchanged.
                let _ = v2::add_results(outcome, &mut self.v2_events, applied);
            }
        }
    }

    /// Authorizes and executes a v3 request.
    fn apply_v3(
        &mut self,
        stage: Stage,
        entry: &Entry,
        fields: &InternalRaftRequest,
        history: &dyn History,
        applied: &mut Applied,
    ) -> Result<Result<Response, EtcdError>, FatalError> {
        let (request, kind) = Request::of(fields);
        applied.kind = (stage == Stage::New).then_some(kind);

        // Users and roles may have changed while the request waited in the log, so the proposer's
        // permission check is repeated here (decision 0045).
        if self.auth.is_enabled()
            && let Err(refusal) = request.authorize(&self.authorizer(identity(fields)))
        {
            return Ok(Err(refusal));
        }

        Ok(match request {
            // Requests about members and versions are applied even when the log is replayed after a
            // restart. The replay has its own copy of the membership, which starts at the raft
            // snapshot and so lacks these changes. The v2 tree may have started there too.
            Request::Cluster(request) => Ok(self.cluster_entry(stage, entry, request, applied)?),
            // The database already has the changes of all other replayed requests.
            _ if stage == Stage::Replay => Ok(Response::Empty),
            Request::Range(range) => self.range_entry(range)?,
            Request::Put(put) => self.put_entry(put, history, applied)?,
            Request::DeleteRange(delete) => self.delete_entry(delete, applied),
            Request::Txn(txn) => self.txn_entry(txn, history, applied)?,
            Request::Compaction(compaction) => self.compaction_entry(compaction, applied),
            Request::LeaseGrant(grant) => self.grant_entry(grant, applied),
            Request::LeaseRevoke(revoke) => self.revoke_entry(revoke, applied),
            Request::LeaseCheckpoint(checkpoint) => Ok(self.checkpoint_entry(checkpoint, applied)),
            Request::Alarm(alarm) => Ok(self.alarm_entry(alarm, applied)),
            Request::Authenticate(login) => self.login_entry(login, applied),
            Request::Auth(change) => self.auth_entry(change, applied),
            Request::NoEffect => Ok(Response::Empty),
            // Members that know this kind of request apply it. If this member skipped the entry,
            // its state could differ from theirs.
            Request::Unknown => return Err(bad_entry(entry, "a request of unknown kind")),
        })
    }
}

fn identity(request: &InternalRaftRequest) -> Identity<'_> {
    request.header.as_ref().map_or_else(Identity::default, |header| Identity {
        name: &header.username,
        revision: header.auth_revision,
    })
}

/// Returns the ID of the request that waits for the result. It is in the deprecated field `ID` if
/// that is set, and otherwise in the header.
fn request_id(request: &InternalRaftRequest) -> RequestId {
    match (request.id, &request.header) {
        (0, Some(header)) => RequestId(header.id),
        (id, _) => RequestId(id),
    }
}

pub(crate) fn bad_entry(entry: &Entry, reason: &str) -> FatalError {
    FatalError::BadEntry { index: LogIndex(entry.index), reason: reason.to_owned() }
}
