//! Runs the simulation's checks on histories recorded by clients of real members.
//!
//! Owns:       the form of a recorded history.
//! Uses:       `oracle`, which decides what is right.
//! Never:      searches for an order of the writes: revisions and v2 indexes give it.
//! Invariants: a write reaches the model as late as possible, when the first client learns of it.
//! Source:     docs/internals/fault-tests.md.

mod history;
mod order;

use std::collections::BTreeMap;

use proto::raftpb::Entry;
use types::{NodeId, RequestId};

use crate::Violation;
use crate::notes::{AppliedNote, StateNote};
use crate::oracle::{Floor, Interest, Oracles};
use crate::requests::ClientResponse;

pub use history::{Action, Call, Change, Found, Record, Reply, key_name};
use order::{Api, Order};

/// What every recorded watcher has asked for.
const EVERYTHING: Interest =
    Interest { keys: 0..u8::MAX, no_put: false, no_delete: false, prev_kv: true };

/// Checks the history of a cluster that began empty. The records are in the order of real time.
/// There must be a watcher from the first revision on, and all watchers must have been given time
/// to reach the highest revision in any answer.
///
/// # Errors
/// The first rule that the history violates.
pub fn check(history: &[Record]) -> Result<(), Violation> {
    let mut replay = Replay {
        oracles: Oracles::new(true),
        hashes: Oracles::new(true),
        order: Order::of(history)?,
        calls: BTreeMap::new(),
        watchers: BTreeMap::new(),
        v2_values: BTreeMap::new(),
        response_revision: 1,
    };
    for (position, record) in history.iter().enumerate() {
        replay.record(position, record)?;
    }
    for next in replay.watchers.into_values() {
        replay.oracles.progress(&EVERYTHING, next, replay.response_revision.max(next - 1))?;
    }
    Ok(())
}

/// The state of one pass over a history.
struct Replay<'a> {
    oracles: Oracles,
    /// Clients get hashes by revision, which must not be mixed with the log indexes of `oracles`.
    hashes: Oracles,
    order: Order,
    calls: BTreeMap<u64, (&'a Call, Floor)>,
    /// The revision that each watcher expects next.
    watchers: BTreeMap<u64, i64>,
    v2_values: BTreeMap<u8, String>,
    response_revision: i64,
}

impl<'a> Replay<'a> {
    fn record(&mut self, position: usize, record: &'a Record) -> Result<(), Violation> {
        match record {
            Record::Sent { id, call } => {
                let floor = self.oracles.invoked(RequestId(*id), &call.request());
                self.calls.insert(*id, (call, floor));
            }
            Record::Responded { id, reply } => {
                let (call, floor) = self.call(*id)?;
                if Api::of(call) == Api::V3 {
                    self.response_revision = self.response_revision.max(reply.revision);
                }
                self.apply_through(Api::of(call), reply.revision, position)?;
                self.oracles.responded(RequestId(*id), floor, &call.respond(reply))?;
            }
            Record::Refused { id } => self.oracles.refused(RequestId(*id))?,
            Record::Watching { watcher, from } => {
                self.watchers.insert(*watcher, *from);
            }
            Record::Watched { watcher, changes } => {
                let last = changes.last().map_or(0, |change| change.revision);
                self.apply_through(Api::V3, last, position)?;
                let events: Vec<_> = changes.iter().map(Change::event).collect();
                let next = self.watchers.entry(*watcher).or_insert(1);
                *next = self.oracles.watched(&EVERYTHING, *next, &events)?;
            }
            &Record::Hashed { member, revision, hash } => {
                let (index, hash) = (revision.cast_unsigned(), Some(hash.into()));
                self.hashes.restored(NodeId(member), StateNote { index, revision, hash })?;
            }
        }
        Ok(())
    }

    /// Applies the writes that precede a record at `position` which shows `revision`.
    fn apply_through(&mut self, api: Api, revision: i64, position: usize) -> Result<(), Violation> {
        while let Some((at, id)) = self.order.take_next(api, revision, position) {
            let (call, _) = self.call(id)?;
            let (revision, reply) = match &call.action {
                // The model cannot compute v2 indexes, and takes them from a member's reply.
                Action::V2Set(value) => {
                    let previous = self.v2_values.insert(call.key, value.clone());
                    let reply = ClientResponse::V2 { index: at.cast_unsigned(), previous };
                    (self.oracles.model().revision(), Some(reply))
                }
                _ => (at, None),
            };
            let note = AppliedNote {
                entry: Entry { index: self.oracles.committed_entries() + 1, ..Entry::default() },
                revision,
                request: RequestId(id),
                reply,
                state_hash: None,
                voters: Vec::new(),
            };
            self.oracles.applied(NodeId(0), &note, 0)?;
        }
        Ok(())
    }

    fn call(&self, id: u64) -> Result<(&'a Call, Floor), Violation> {
        self.calls.get(&id).copied().ok_or_else(|| {
            Violation::new("linearizability", format!("request {id} took effect before its call"))
        })
    }
}
