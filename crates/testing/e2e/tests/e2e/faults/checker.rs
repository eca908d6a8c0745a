//! Checks everything that the clients of a cluster observed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use sim::Violation;
use sim::recorded::{self, Action, Call, Change, Record, key_name};

/// The numbers of some keys of one API.
#[derive(Debug)]
pub(super) enum Keys {
    V3(Range<u8>),
    V2(Range<u8>),
}

/// A change of a key. In the v2 API, the revision is the index.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Event {
    pub(super) revision: i64,
    pub(super) key: Bytes,
    pub(super) value: Option<String>,
}

impl Event {
    pub(super) fn of(change: &Change) -> Self {
        Self { revision: change.revision, key: change.key.clone(), value: change.value.clone() }
    }
}

/// All that a watcher outside of the history has received. The history has only the watchers of
/// all v3 keys.
#[derive(Debug)]
pub(super) struct Seen {
    pub(super) keys: Keys,
    pub(super) events: Vec<Event>,
}

/// Fails on a violation, and saves the history, because no seed can reproduce it.
pub(super) fn assert_consistent(history: &[Record], seen: &[Seen]) {
    let Err(violation) = check(history, seen) else { return };
    let path = std::env::temp_dir().join(format!("etch-faults-{}.txt", std::process::id()));
    let saved = std::fs::write(&path, format!("{history:#?}\n{seen:#?}")).map(|()| &path);
    panic!("{violation}\nhistory: {saved:?}");
}

/// Checks the history against the simulation's rules, and the other watchers against the history.
pub(super) fn check(history: &[Record], seen: &[Seen]) -> Result<(), Violation> {
    recorded::check(history)?;
    seen.iter().try_for_each(|Seen { keys, events }| {
        let (invariant, error) = match keys {
            Keys::V3(keys) => ("watch of some keys", v3_violation(history, keys, events)),
            Keys::V2(keys) => ("v2 watch", v2_violation(history, keys, events)),
        };
        error.map_or(Ok(()), |it| Err(Violation { invariant, detail: format!("{keys:?}: {it}") }))
    })
}

/// The events must be those that the watchers of all keys got for these keys.
fn v3_violation(history: &[Record], keys: &Range<u8>, events: &[Event]) -> Option<String> {
    let names: Vec<Bytes> = keys.clone().map(key_name).collect();
    let mut due = BTreeSet::new();
    for record in history {
        if let Record::Watched { changes, .. } = record {
            due.extend(changes.iter().filter(|it| names.contains(&it.key)).map(Event::of));
        }
    }
    let due = Vec::from_iter(due);
    let at = (0..due.len().max(events.len())).find(|at| events.get(*at) != due.get(*at))?;
    Some(format!("{:?} instead of {:?}", events.get(at), due.get(at)))
}

/// The events must be writes to these keys, in order, and all acknowledged ones must be among them.
fn v2_violation(history: &[Record], keys: &Range<u8>, events: &[Event]) -> Option<String> {
    let (mut sent, mut due) = (BTreeMap::new(), Vec::new());
    for record in history {
        match record {
            Record::Sent { id, call: Call { key, action: Action::V2Set(value) } }
                if keys.contains(key) =>
            {
                sent.insert(id, (Bytes::from(format!("/{key}")), Some(value.clone())));
            }
            Record::Responded { id, reply } => {
                let (revision, write) = (reply.revision, sent.get(id).cloned());
                due.extend(write.map(|(key, value)| Event { revision, key, value }));
            }
            _ => {}
        }
    }
    let mut unseen: BTreeSet<_> = sent.into_values().collect();
    if let Some(it) = events.iter().find(|it| !unseen.remove(&(it.key.clone(), it.value.clone()))) {
        return Some(format!("{it:?} was not written, or came twice"));
    }
    if let Some(two) = events.windows(2).find(|two| two[0].revision >= two[1].revision) {
        return Some(format!("{two:?} are out of order"));
    }
    due.iter().find(|it| events.binary_search(it).is_err()).map(|it| format!("{it:?} is missing"))
}
