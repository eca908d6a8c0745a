//! Starts a member from its recovered state.
//!
//! Owns:       nothing.
//! Uses:       `node`, `log`.
//! Never:      starts raft with the backend's applied index, which may be above the recorded commit
//!             index.
//! Invariants: the values passed to raft-rs satisfy its start checks, which would panic otherwise.
//! Source:     internals/disk-formats.md, internals/raft-library.md 3 (config), 4 (trap 8).

use super::*;
use crate::admit;
use proto::raftpb::HardState;

/// Builds the driver.
pub(super) fn start(options: &Options, recovered: Recovered) -> Result<Driver, StartError> {
    check_log(&recovered)?;
    let hard_state = effective_hard_state(&recovered)?;
    let last_change = last_committed_change(&recovered, LogIndex(hard_state.commit));

    let log = MemoryLog::new(
        translate::hard_state_in(hard_state),
        translate::conf_state_in(&recovered.snapshot.conf_state),
        LogEnd::new(recovered.snapshot.term, recovered.snapshot.index),
        recovered.entries.into_iter().map(translate::entry_in).collect(),
    );
    let node = Node::new(options, log)?;

    let log_check = log_check::LogCheck::new(options, last_change);
    let seen = Seen { term: Term(hard_state.term), leader: None, role: Role::Follower };
    Ok(Driver {
        id: options.id,
        node,
        effects: Vec::new(),
        seen,
        role: RoleState::Follower { acknowledged: LogIndex(0) },
        reads: ReadRounds::new(options.id, options.seed),
        reads_term: Term(0),
        proposals: Vec::new(),
        conf_changes: VecDeque::new(),
        writes: ready::Writes::new(hard_state),
        apply: apply_queue::ApplyQueue::new(LogIndex(recovered.snapshot.index)),
        snapshots: install::Snapshots::default(),
        held_votes: Vec::new(),
        removed: false,
        last_removed: None,
        held_proposals: removed_leader::HeldProposals::default(),
        asked_to_lead: None,
        sole_voter_change: Some(last_change),
        pre_vote: options.pre_vote,
        gave_up_leader_in: Term(0),
        log_check,
        acknowledged: BTreeMap::new(),
        limits: ByteLimits::default(),
    })
}

/// Index of the last committed configuration change, or of the snapshot if there is none. After
/// this index is applied, the member uses the newest configuration that its log shows as committed.
fn last_committed_change(recovered: &Recovered, commit: LogIndex) -> LogIndex {
    let changes =
        recovered.entries.iter().rev().filter(|entry| {
            entry.index <= commit.0 && entry.entry_type != raftpb::EntryType::Normal
        });
    LogIndex(changes.map(|entry| entry.index).next().unwrap_or(recovered.snapshot.index))
}

fn check_log(recovered: &Recovered) -> Result<(), StartError> {
    let snapshot = &recovered.snapshot;
    if snapshot.index > 0 && !admit::metadata_is_sane(snapshot) {
        return Err(StartError::ConfState(format!("{:?}", snapshot.conf_state)));
    }

    let mut previous = LogEnd::new(snapshot.term, snapshot.index);
    for entry in &recovered.entries {
        let term = Term(entry.term);
        let index = LogIndex(entry.index);
        if index != previous.index.next() {
            return Err(StartError::LogGap { expected: previous.index.next(), found: index });
        }
        if term < previous.term {
            return Err(StartError::TermFalls { index, term, previous: previous.term });
        }
        previous = LogEnd { term, index };
    }

    Ok(())
}

/// Returns the last hard state, with term and commit index raised to the highest values that the
/// snapshot, the entries and the backend prove.
fn effective_hard_state(recovered: &Recovered) -> Result<HardState, StartError> {
    let Recovered { snapshot, hard_state, entries, consistent_index } = recovered;
    let last = entries.last().map_or(snapshot.index, |entry| entry.index);
    let last_term = entries.last().map_or(snapshot.term, |entry| entry.term);

    // An entry is durable in the WAL before the backend stores its changes, so a log that ends
    // below the backend's consistent index has lost writes.
    if last < consistent_index.0 {
        return Err(StartError::LogEndsBelowConsistentIndex {
            last: LogIndex(last),
            consistent_index: *consistent_index,
        });
    }

    // A torn write can keep two configuration changes in the log, but lose the commit index. This
    // member would then use a configuration that is two changes old, and could win an election with
    // a quorum that does not overlap a quorum of the current configuration. A leader appends a
    // change only after the previous change is committed, so the second to last change in the log
    // is certainly committed.
    let mut changes = entries.iter().filter(|entry| entry.entry_type != raftpb::EntryType::Normal);
    // With fewer than two changes, the snapshot's index is used, which is committed too.
    let second_last_change = changes.nth_back(1).map_or(snapshot.index, |entry| entry.index);
    let commit = hard_state.commit.max(consistent_index.0).max(second_last_change);
    if last < commit {
        return Err(StartError::LogEndsBelowCommit {
            last: LogIndex(last),
            commit: LogIndex(commit),
        });
    }

    // Entries are written before their hard state, so a torn write can leave a log whose term is
    // not recorded. The member has not voted in that term, because the vote would be recorded.
    let (term, vote) = if hard_state.term < last_term {
        (last_term, 0)
    } else {
        (hard_state.term, hard_state.vote)
    };
    Ok(HardState { term, vote, commit })
}
