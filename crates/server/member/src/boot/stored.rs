//! Works out the membership from the log, before any entry is applied.

use apply::Machine;
use backend::View;
use joining::Stored;
use proto::raftpb::{ConfChange, EntryType};
use types::{ClusterId, LogIndex, Term};
use wal::Replay;

pub(super) fn read(machine: &Machine, view: &dyn View, log: &Replay) -> Stored {
    let index = log.hard_state.commit.max(machine.consistent_index().0);
    let (mut committed, mut logged) = (machine.membership().clone(), machine.membership().clone());
    let changes = log.entries.iter().filter(|it| it.entry_type == EntryType::ConfChange);
    for entry in changes.filter(|it| it.index > machine.membership_index().0) {
        let change = ConfChange::decode(entry.data.clone()).ok();
        if let Some(change) = change.and_then(|it| logged.validate(&it).ok()) {
            logged.apply(&change);
            if entry.index <= index {
                committed.apply(&change);
            }
        }
    }
    let (bucket, key) = archive::Origin::ROW;
    let row = view.get(bucket, key).ok().flatten();
    let origin = row.and_then(|row| archive::Origin::parse(&row, logged.cluster_id));
    let term =
        log.entries.iter().rfind(|it| it.index == index).map_or(log.snapshot.term, |it| it.term);
    Stored {
        position: (Term(term), LogIndex(index)),
        last_write: last_write(machine, log),
        committed,
        logged,
        origin_index: LogIndex(origin.as_ref().map_or(0, |it| it.index)),
        origin: origin.map(|it| ClusterId(it.source)),
    }
}

/// Returns an index after which the data has no write. Members that were stopped one after the other
/// have logs of different lengths, although no client has written meanwhile.
fn last_write(machine: &Machine, log: &Replay) -> LogIndex {
    let last_logged = log.entries.last().map_or(log.snapshot.index, |entry| entry.index);
    if machine.consistent_index().0 > last_logged {
        return machine.consistent_index();
    }

    let last_write = log.entries.iter().rfind(|entry| apply::may_hold_write(entry));
    LogIndex(last_write.map_or(log.snapshot.index, |entry| entry.index))
}
