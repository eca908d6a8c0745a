//! Works out what a member's files say about its cluster, before any entry is applied: the
//! membership, the last committed entry, the last write, and where the data came from.

use apply::Machine;
use archive::Origin;
use backend::{EngineError, View};
use joining::{SourceLog, Stored};
use proto::raftpb::{ConfChange, EntryType};
use types::{ClusterId, LogIndex, Term};
use wal::Replay;

pub(super) fn read(machine: &Machine, origin: Option<&Origin>, log: &Replay) -> Stored {
    // A crash may have lost the last commit index, but whatever was applied is committed.
    let index = log.hard_state.commit.max(machine.consistent_index().0);

    // Replay the configuration changes that the restored membership lacks. `logged` gets all of
    // these changes, and `committed` only those up to `index`.
    let mut committed = machine.membership().clone();
    let mut logged = machine.membership().clone();
    let changes = log.entries.iter().filter(|entry| entry.entry_type == EntryType::ConfChange);
    for entry in changes.filter(|entry| entry.index > machine.membership_index().0) {
        // A change that fails validation has no effect when it is applied, so it is skipped here
        // too. A malformed change is also skipped; it stops the member if it is ever applied.
        let change = ConfChange::decode(entry.data.clone()).ok();
        if let Some(change) = change.and_then(|change| logged.validate(&change).ok()) {
            logged.apply(&change);
            if entry.index <= index {
                committed.apply(&change);
            }
        }
    }

    // If no entry has this index, it is the index of the snapshot. It could also lie beyond the end
    // of the log, but then `Driver::new` fails the start, and the result is not used.
    let last_committed = log.entries.iter().rfind(|entry| entry.index == index);
    let term = last_committed.map_or(log.snapshot.term, |entry| entry.term);
    Stored {
        position: (Term(term), LogIndex(index)),
        last_write: last_write(machine, log),
        committed,
        logged,
        source_log: origin.map(source_log).unwrap_or_default(),
        origin: origin.map(|origin| ClusterId(origin.source)),
    }
}

/// Reads where the data of a restored or recovered cluster came from. Returns `None` for any other
/// cluster, and for a row that is malformed or was written for another ID than `cluster`.
pub(crate) fn read_origin(
    view: &dyn View,
    cluster: ClusterId,
) -> Result<Option<Origin>, EngineError> {
    let (bucket, key) = Origin::ROW;
    Ok(view.get(bucket, key)?.and_then(|row| Origin::parse(&row, cluster)))
}

/// A restored or recovered cluster is made from the data of another cluster. Returns how much of
/// that other cluster's log the data covers.
pub(crate) fn source_log(origin: &Origin) -> SourceLog {
    // etch 0.5 did not record `committed_index`. If the data was restored from a snapshot, `index`
    // can be used instead, because a snapshot has only committed entries.
    let committed_index = if origin.is_recovered { origin.committed_index } else { origin.index };
    SourceLog {
        committed: (Term(origin.committed_term), LogIndex(committed_index)),
        last: (Term(origin.term), LogIndex(origin.index)),
        term_jumps: origin.term_jumps.clone(),
        fingerprint: origin.fingerprint,
        source_fingerprint: origin.source_fingerprint,
    }
}

/// Returns a log position after which no entry holds a client's write.
///
/// Members compare these positions to find out who has the newest data. The end of the log would
/// mislead them: members that were stopped one after the other have logs of different lengths,
/// although no client has written meanwhile.
fn last_write(machine: &Machine, log: &Replay) -> (Term, LogIndex) {
    let last_logged = log.entries.last().map_or(log.snapshot.index, |entry| entry.index);
    if machine.consistent_index().0 > last_logged {
        // The database is ahead of the log, so the term of its last entry is unknown. The member's
        // current term is an upper bound. No member starts with this result, because `Driver::new`
        // refuses such files.
        return (Term(log.hard_state.term), machine.consistent_index());
    }

    let last_write = log.entries.iter().rfind(|entry| apply::may_hold_write(entry));
    let start = (log.snapshot.term, log.snapshot.index);
    let (term, index) = last_write.map_or(start, |entry| (entry.term, entry.index));
    (Term(term), LogIndex(index))
}
