//! Applies configuration change entries, in the two steps that raft requires.
//!
//! ```text
//! check_conf_change  -> the change for raft      (the caller passes it on and waits)
//! apply_conf_change  <- raft's new configuration -> rows, v2 tree, reply
//! ```
//!
//! Owns:       the row `meta/confState`.
//! Uses:       `cluster`.
//! Never:      calls raft; the caller passes values to raft and back.
//! Invariants: whether a change takes effect depends only on the log, so raft has the same
//!             configuration on every member and after every restart.
//! Source:     internals/peer-protocol.md; internals/raft-library.md 4, trap 8.

use membership::MembershipError;
use membership::json::conf_state_to_json;
use proto::raftpb::{ConfChange, ConfState, Entry, EntryType};
use types::{Bucket, LogIndex, Op, RequestId, Term};

use crate::cluster::Stage;
use crate::contract::{Applied, ConfDecision, FatalError, Reply};
use crate::machine::{Machine, bad_entry};
use crate::position::CONF_STATE;

impl Machine {
    /// Decides whether the next entry, which must be a configuration change, takes effect. This
    /// method changes no state.
    ///
    /// # Errors
    /// The entry has the wrong index, is malformed, or has a type that etcd never writes.
    pub fn check_conf_change(&self, entry: &Entry) -> Result<ConfDecision, FatalError> {
        let stage = self.begin(entry)?;
        match entry.entry_type {
            EntryType::ConfChange => {}
            EntryType::ConfChangeV2 => {
                return Err(FatalError::Unsupported {
                    index: LogIndex(entry.index),
                    kind: "ConfChangeV2",
                });
            }
            EntryType::Normal => {
                return Err(bad_entry(entry, "a normal entry was passed as a conf change"));
            }
        }

        let change = ConfChange::decode(entry.data.clone())
            .map_err(|error| bad_entry(entry, &error.to_string()))?;

        // After a restart, changes that are already in the database are replayed, and each must get
        // the same decision as the first time. So a change is validated against the members at its
        // position in the log, not against the possibly newer members in the database.
        // The exception is a raft snapshot without a v2 tree. The members at the snapshot are then
        // unknown, and the replay starts with those in the database; see `restore_cluster`.
        let outcome = self.cluster.at(stage).validate(&change);
        if outcome == Err(MembershipError::BadContext) {
            // A malformed change stops this member instead of being refused. Go etcd stops here
            // too, so continuing could make the states of the members differ.
            return Err(bad_entry(entry, &MembershipError::BadContext.to_string()));
        }

        let request_id = RequestId(change.id);
        // `Change::None` results from a change for the member ID 0. Raft does not get that change,
        // but the reply reports success.
        let accepted = outcome.as_ref().is_ok_and(|change| *change != membership::Change::None);
        Ok(ConfDecision { change: accepted.then_some(change), request_id, outcome })
    }

    /// Applies a configuration change entry, after raft has been told the `decision`. `conf_state`
    /// is raft's resulting configuration. A refused change is applied too: it advances the applied
    /// index and produces an error reply.
    ///
    /// # Errors
    /// The entry has the wrong index.
    pub fn apply_conf_change(
        &mut self,
        entry: &Entry,
        decision: ConfDecision,
        conf_state: &ConfState,
    ) -> Result<Applied, FatalError> {
        let stage = self.begin(entry)?;
        let mut applied = Applied {
            index: LogIndex(entry.index),
            term: Term(entry.term),
            request_id: decision.request_id,
            ..Applied::default()
        };
        self.conf_state.clone_from(conf_state);

        let reply = match decision.outcome {
            Ok(change) => {
                let effect = self.cluster.change(stage, &change, self.settings.local);
                self.add_cluster_results(effect, &mut applied);
                // An entry that is replayed after a restart must not write `meta/confState`,
                // because the database may already hold a newer raft configuration.
                if stage == Stage::New {
                    let row = conf_state_to_json(conf_state);
                    applied.ops.push(Op::put(Bucket::Meta, CONF_STATE, row));
                }
                Ok(self.cluster.members().members.values().cloned().collect())
            }
            Err(error) => Err(error),
        };

        applied.reply = Some(Reply::Members(reply));
        self.finish(stage, &mut applied);
        Ok(applied)
    }
}
