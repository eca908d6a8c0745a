//! Decides which messages from the network may reach raft.
//!
//! Owns:       nothing.
//! Uses:       `proto::raftpb`.
//! Never:      replies to a refused message; to the sender it looks like a message that the network
//!             lost.
//! Invariants: no accepted message can make raft-rs panic, except one whose log contradicts
//!             committed entries; in that case the member must stop.
//! Source:     raft-rs 0.7 `raft.rs` (its `fatal!` and indexing), internals/raft-library.md 4
//!             (traps 2, 9).

use std::collections::BTreeSet;

use proto::raftpb::{ConfState, Entry, Message, MessageType, SnapshotMetadata};
use types::{LogIndex, Term};

/// Upper bound for terms and indexes taken from the network, so that adding to them cannot
/// overflow.
const POSITION_MAX: u64 = u64::MAX / 4;

/// The part of this member's state that the checks need.
pub(crate) struct Local {
    /// ID of this member.
    pub(crate) id: u64,
    /// Current term of this member.
    pub(crate) term: Term,
    /// Last index of this member's log.
    pub(crate) last_index: LogIndex,
    /// Whether this member is the leader.
    pub(crate) leads: bool,
}

/// Returns whether the message may be passed to raft.
pub(crate) fn admits(local: &Local, message: &Message) -> bool {
    is_addressed(local.id, message) && content_is_sane(local, message)
}

/// Returns whether the message was sent by another member to this member, and its indexes and terms
/// are plausible.
///
/// Only a proposal may carry this member's own ID as its sender. Suppose that this member forwards
/// a proposal to the leader, and then becomes the leader itself. The former leader forwards the
/// proposal back to this member, with the sender unchanged.
pub(crate) fn is_addressed(id: u64, message: &Message) -> bool {
    let may_be_own = message.message_type == MessageType::Prop;
    message.to == id
        && message.from != 0
        && (message.from != id || may_be_own)
        && positions_are_sane(message)
}

fn positions_are_sane(message: &Message) -> bool {
    [message.term, message.log_term, message.index, message.commit, message.reject_hint]
        .iter()
        .all(|&position| position < POSITION_MAX)
}

fn content_is_sane(local: &Local, message: &Message) -> bool {
    match message.message_type {
        // raft-rs panics on an empty proposal.
        MessageType::Prop => !message.entries.is_empty(),
        // A read index request has exactly one entry, which holds the context that identifies the
        // read.
        MessageType::ReadIndex => message.entries.len() == 1,
        // A request to transfer leadership is accepted only by a leader. A follower would forward
        // the request, and raft-rs panics when it forwards a request whose term is set.
        MessageType::TransferLeader => local.leads,
        // All remaining types need a term above 0. raft-rs treats a message with term 0 as coming
        // from this member itself, and does not compare its term with the current term.
        MessageType::ReadIndexResp => message.term > 0 && message.entries.len() == 1,
        MessageType::App => message.term > 0 && entries_follow(message),
        MessageType::AppResp => message.term > 0 && acknowledges_known(local, message),
        MessageType::Heartbeat => message.term > 0 && !shows_gap(local, message),
        MessageType::Snap => message.term > 0 && snapshot_is_sane(message),
        MessageType::Vote
        | MessageType::VoteResp
        | MessageType::PreVote
        | MessageType::PreVoteResp
        | MessageType::HeartbeatResp
        | MessageType::TimeoutNow => message.term > 0,
    }
}

/// Whether the entries of an append continue its previous entry without a gap, in terms that never
/// decrease and never exceed the leader's term.
fn entries_follow(message: &Message) -> bool {
    // `index` and `log_term` name the entry before the appended entries, and raft accepts the
    // append if its log has that term at that index. raft-rs reports term 0 for an index outside
    // its log, so a `log_term` of 0 would match a missing entry. The two fields must therefore both
    // be 0, which means the start of the log, or both be set.
    let anchored = (message.index == 0) == (message.log_term == 0);

    let mut index = message.index;
    let mut term = message.log_term;
    anchored
        && message.entries.iter().all(|entry: &Entry| {
            let follows = entry.index == index + 1 && entry.term >= term && entry.term > 0;
            index = entry.index;
            term = entry.term;
            follows && entry.term <= message.term && entry.index < POSITION_MAX
        })
}

/// Whether an append response is harmless: it must not make this leader count an entry beyond the
/// end of its own log as replicated.
fn acknowledges_known(local: &Local, message: &Message) -> bool {
    let is_for_this_leader = Term(message.term) == local.term && local.leads;
    // Raft counts no entries for a rejection, or for a response to another term or leader.
    !is_for_this_leader || message.reject || LogIndex(message.index) <= local.last_index
}

/// Returns whether a heartbeat proves that this member has lost entries. A leader never sends a
/// member a commit index above what that member has acknowledged. So a commit index beyond the end
/// of this member's log means that this member no longer has entries that it had acknowledged.
pub(crate) fn shows_gap(local: &Local, message: &Message) -> bool {
    Term(message.term) >= local.term && LogIndex(message.commit) > local.last_index
}

fn snapshot_is_sane(message: &Message) -> bool {
    message.snapshot.as_ref().is_some_and(|snapshot| {
        metadata_is_sane(&snapshot.metadata) && snapshot.metadata.term <= message.term
    })
}

/// Returns whether raft can continue from a snapshot with this metadata.
pub(crate) fn metadata_is_sane(metadata: &SnapshotMetadata) -> bool {
    let position = 1..POSITION_MAX;
    position.contains(&metadata.index)
        && position.contains(&metadata.term)
        && conf_state_is_sane(&metadata.conf_state)
}

/// Returns whether raft can run this configuration: it has a voter, no ID occurs twice or is both
/// voter and learner, and the configuration is not joint (etcd never uses joint consensus).
pub(crate) fn conf_state_is_sane(conf_state: &ConfState) -> bool {
    let simple = conf_state.voters_outgoing.is_empty()
        && conf_state.learners_next.is_empty()
        && !conf_state.auto_leave;

    // 0 is not a valid ID, so it counts as a duplicate.
    let mut seen = BTreeSet::from([0]);
    let unique = conf_state.voters.iter().chain(&conf_state.learners).all(|&id| seen.insert(id));

    simple && unique && !conf_state.voters.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::raftpb::Snapshot;

    const LOCAL: Local = Local { id: 1, term: Term(5), last_index: LogIndex(10), leads: true };

    fn message(message_type: MessageType) -> Message {
        Message { message_type, to: 1, from: 2, term: 5, ..Message::default() }
    }

    fn entries(positions: &[(u64, u64)]) -> Vec<Entry> {
        positions.iter().map(|&(index, term)| Entry { index, term, ..Entry::default() }).collect()
    }

    fn conf_state(voters: &[u64], learners: &[u64]) -> ConfState {
        ConfState { voters: voters.into(), learners: learners.into(), ..ConfState::default() }
    }

    #[test]
    fn messages_with_an_invalid_sender_recipient_term_or_index_are_refused() {
        let vote = message(MessageType::Vote);
        assert!(admits(&LOCAL, &vote));
        assert!(!admits(&LOCAL, &Message { to: 3, ..vote.clone() }));
        assert!(!admits(&LOCAL, &Message { from: 0, ..vote.clone() }));
        assert!(!admits(&LOCAL, &Message { from: 1, ..vote.clone() }));
        let sent_back =
            Message { from: 1, entries: vec![Entry::default()], ..message(MessageType::Prop) };
        assert!(admits(&LOCAL, &sent_back));
        assert!(!admits(&LOCAL, &Message { term: 0, ..vote.clone() }));
        assert!(!admits(&LOCAL, &Message { term: u64::MAX, ..vote.clone() }));
        assert!(!admits(&LOCAL, &Message { index: u64::MAX, ..vote }));
    }

    #[test]
    fn proposals_and_read_requests_with_a_wrong_entry_count_are_refused() {
        for (message_type, counts) in [
            (MessageType::Prop, [false, true, true]),
            (MessageType::ReadIndex, [false, true, false]),
        ] {
            for (count, expected) in counts.into_iter().enumerate() {
                let m = Message {
                    entries: vec![Entry::default(); count],
                    term: 0,
                    ..message(message_type)
                };
                assert_eq!(admits(&LOCAL, &m), expected, "{message_type:?} {count}");
            }
        }
    }

    #[test]
    fn appends_with_inconsistent_indexes_or_terms_are_refused() {
        let append = |index, log_term, positions: &[_]| {
            let m = message(MessageType::App);
            admits(&LOCAL, &Message { index, log_term, entries: entries(positions), ..m })
        };
        assert!(append(0, 0, &[(1, 1), (2, 1), (3, 5)]));
        assert!(append(7, 4, &[]));
        assert!(append(7, 4, &[(8, 4)]));
        assert!(
            !append(7, 0, &[]),
            "index 0 with term 0 would match an index that the log does \
            not hold"
        );
        assert!(!append(0, 1, &[]));
        assert!(!append(7, 4, &[(9, 4)]));
        assert!(!append(7, 4, &[(8, 3)]));
        assert!(!append(7, 4, &[(8, 6)]));
        assert!(!append(0, 0, &[(1, 0)]));
    }

    #[test]
    fn an_acknowledgement_beyond_the_end_of_the_log_is_refused() {
        let ack = |index, term, reject| {
            let m = message(MessageType::AppResp);
            admits(&LOCAL, &Message { index, term, reject, ..m })
        };
        assert!(ack(10, 5, false));
        assert!(!ack(11, 5, false));
        assert!(ack(11, 5, true));
        assert!(ack(11, 4, false), "raft ignores stale acknowledgements");
    }

    #[test]
    fn a_heartbeat_that_commits_beyond_the_end_of_the_log_is_refused() {
        let beat = |commit| admits(&LOCAL, &Message { commit, ..message(MessageType::Heartbeat) });
        assert!(beat(10));
        assert!(!beat(11));
    }

    #[test]
    fn snapshots_with_an_invalid_index_term_or_configuration_are_refused() {
        let snap = |index, term, conf_state| {
            let metadata = SnapshotMetadata { conf_state, index, term };
            let snapshot = Some(Snapshot { metadata, ..Snapshot::default() });
            admits(&LOCAL, &Message { snapshot, ..message(MessageType::Snap) })
        };
        assert!(snap(20, 5, conf_state(&[1, 2], &[3])));
        assert!(!snap(0, 5, conf_state(&[1, 2], &[])));
        assert!(!snap(20, 0, conf_state(&[1, 2], &[])));
        assert!(!snap(20, 6, conf_state(&[1, 2], &[])));
        assert!(!snap(20, 5, conf_state(&[], &[1])));
        assert!(!snap(20, 5, conf_state(&[1, 1], &[])));
        assert!(!snap(20, 5, conf_state(&[1, 2], &[2])));
        assert!(!snap(20, 5, conf_state(&[1, 0], &[])));
        let joint = ConfState { voters_outgoing: vec![3], ..conf_state(&[1], &[]) };
        assert!(!snap(20, 5, joint));
        assert!(!admits(&LOCAL, &message(MessageType::Snap)));
    }

    #[test]
    fn only_a_leader_accepts_a_leadership_transfer_message() {
        let m = message(MessageType::TransferLeader);
        assert!(admits(&LOCAL, &m));
        assert!(!admits(&Local { leads: false, ..LOCAL }, &m));
    }
}
