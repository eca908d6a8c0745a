//! Finds the order in which a cluster claims to have applied the writes of a history.
//!
//! Watch events show the request behind each v3 revision, even if it got no response. A v2 write
//! without a response counts if another request found its value; otherwise no response depends on
//! it.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Call, Change, Record, Reply, key_name};
use crate::Violation;

/// The two APIs, each of which numbers its own writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Api {
    V2,
    V3,
}

impl Api {
    pub(super) fn of(call: &Call) -> Self {
        if matches!(call.action, Action::V2Set(_) | Action::V2Read) { Self::V2 } else { Self::V3 }
    }
}

/// The writes of each API as revision, position and request. The write that created a revision has
/// position 0. Those that changed nothing follow it, at the positions of their answers.
#[derive(Default)]
pub(super) struct Order(BTreeMap<Api, BTreeSet<(i64, usize, u64)>>);

impl Order {
    /// Fails if clients saw a change that nobody had requested.
    pub(super) fn of(history: &[Record]) -> Result<Self, Violation> {
        let (mut order, mut authors) = (Self::default(), Authors::default());
        let mut first_told = BTreeMap::new();
        for (position, record) in history.iter().enumerate() {
            match record {
                Record::Sent { id, call } => {
                    authors.outstanding.insert(*id, call);
                    authors.values.extend(call.action.value().map(|value| (value, *id)));
                }
                Record::Responded { id, reply } => {
                    order.responded(&mut authors, position, *id, reply)?;
                }
                Record::Refused { id } => {
                    authors.outstanding.remove(id);
                }
                Record::Watched { changes, .. } => {
                    for change in changes {
                        first_told.entry(change.revision).or_insert(change);
                    }
                }
                Record::Watching { .. } | Record::Hashed { .. } => {}
            }
        }
        for (revision, change) in first_told {
            order.add(Api::V3, revision, 0, authors.of_change(change)?);
        }
        Ok(order)
    }

    /// Takes the next write, unless it is later than `revision` and `position`. Returns its
    /// revision and request.
    pub(super) fn take_next(
        &mut self,
        api: Api,
        revision: i64,
        position: usize,
    ) -> Option<(i64, u64)> {
        let writes = self.0.get_mut(&api)?;
        if *writes.first()? > (revision, position, u64::MAX) {
            return None;
        }
        writes.pop_first().map(|(revision, _, id)| (revision, id))
    }

    fn responded(
        &mut self,
        authors: &mut Authors<'_>,
        position: usize,
        id: u64,
        reply: &Reply,
    ) -> Result<(), Violation> {
        let Some(call) = authors.outstanding.remove(&id) else { return Ok(()) };
        match call.action {
            Action::Delete | Action::Swap { .. } if !reply.has_written => {
                self.add(Api::V3, reply.revision, position, id);
            }
            Action::Delete => {
                authors.deletes.insert(reply.revision, id);
            }
            Action::V2Set(_) => self.add(Api::V2, reply.revision, 0, id),
            _ => {}
        }
        if let (Api::V2, Some(found)) = (Api::of(call), &reply.found) {
            self.add(Api::V2, found.revision, 0, authors.of_value(&found.value)?);
        }
        Ok(())
    }

    fn add(&mut self, api: Api, revision: i64, position: usize, id: u64) {
        self.0.entry(api).or_default().insert((revision, position, id));
    }
}

/// The requests that may have caused a change.
#[derive(Default)]
struct Authors<'a> {
    values: BTreeMap<&'a str, u64>,
    /// Acknowledged deletes by revision.
    deletes: BTreeMap<i64, u64>,
    outstanding: BTreeMap<u64, &'a Call>,
}

impl Authors<'_> {
    fn of_value(&self, value: &str) -> Result<u64, Violation> {
        let id = self.values.get(value).copied();
        id.ok_or_else(|| Violation::new("model", format!("nobody has written {value:?}")))
    }

    fn of_change(&mut self, change: &Change) -> Result<u64, Violation> {
        if let Some(value) = &change.value {
            return self.of_value(value);
        }
        if let Some(id) = self.deletes.get(&change.revision) {
            return Ok(*id);
        }
        // Deletes of a key look alike. The oldest one fits wherever a later one does.
        let fits = |call: &Call| call.action == Action::Delete && key_name(call.key) == change.key;
        let Some((&id, _)) = self.outstanding.iter().find(|(_, call)| fits(call)) else {
            return Err(Violation::new("model", format!("nobody has requested {change:?}")));
        };
        self.outstanding.remove(&id);
        Ok(id)
    }
}
