//! Builds the logs that start without an election: that of a new cluster, and that of a member
//! restarted with `--force-new-cluster`.
//!
//! Owns:       nothing.
//! Uses:       `membership` for the context of configuration changes.
//! Never:      I/O; the caller writes the returned entries to the WAL.
//! Invariants: every initial member builds the same log from the same member list.
//! Source:     internals/peer-protocol.md, internals/disk-formats.md.

use std::collections::BTreeSet;

use bytes::Bytes;
use membership::{Member, json};
use proto::raftpb::{ConfChange, ConfChangeType, ConfState, Entry, EntryType, HardState};
use types::{LogIndex, NodeId, Term};

pub use membership::bootstrap::new_cluster;

/// Peer URL that `--force-new-cluster` gives to the remaining member if the member list does not
/// contain that member. etcd uses the same URL.
const FORCED_PEER_URL: &str = "http://localhost:2380";

/// How many entries may be missing between the end of the log and the backend's applied index. In a
/// backup made by `etcdctl backup` of etcd 3.4, the log lacks one entry for each start of a member
/// and each membership change. A larger gap is treated as corruption: it is not filled, and the
/// member refuses to start.
const GAP_ENTRIES_MAX: u64 = 100_000;

/// The changes that `--force-new-cluster` makes to a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForcedCluster {
    /// The entries that count as committed, and stay in the log. All later entries are dropped.
    pub kept: Vec<Entry>,
    /// Entries to append after `kept`; they remove all other members from the cluster.
    pub appended: Vec<Entry>,
    /// The hard state to write together with `appended`; it marks all entries as committed. If the
    /// log ends too far before the commit index, the hard state is unchanged and `appended` is
    /// empty.
    pub hard_state: HardState,
}

/// Changes this member's log so that the cluster consists of this member only.
///
/// `entries` are the log entries after the snapshot at `start`, whose configuration is
/// `conf_state`.
///
/// Everything that the backend has applied counts as committed, even if the log ends earlier:
/// `etcdctl backup` of etcd 3.4 renumbers the entries in the log but not the applied index in the
/// database. Such a gap is filled with empty entries, unless it exceeds 100,000 entries.
///
/// The commit index is written late, so entries after the recorded commit index may hold writes
/// that a killed member has already confirmed to clients. Therefore normal entries after that index
/// count as committed too. (After a clean stop, the caller has already removed the unconfirmed
/// entries.) The first configuration change after the commit index is dropped with all later
/// entries: if the change had been committed, its commit would have been recorded immediately.
#[must_use]
pub fn force_new_cluster(
    id: NodeId,
    hard_state: HardState,
    start: LogIndex,
    mut entries: Vec<Entry>,
    conf_state: &ConfState,
    consistent_index: LogIndex,
) -> ForcedCluster {
    // Decide which entries count as committed, and drop the rest.
    let known_commit = hard_state.commit.max(consistent_index.0);
    let may_be_committed = |entry: &&Entry| entry.entry_type == EntryType::Normal;
    let maybe_committed =
        entries.iter().filter(|entry| entry.index > known_commit).take_while(may_be_committed);
    let commit = maybe_committed.last().map_or(known_commit, |entry| entry.index);
    entries.retain(|entry| entry.index <= commit);

    // Entries are written before the hard state, so a torn write can leave entries of a later term
    // than the hard state's. The recorded vote then belongs to an earlier term, and is cleared.
    let last_term = entries.last().map_or(0, |entry| entry.term);
    let term = hard_state.term.max(last_term);
    let vote = if term == hard_state.term { hard_state.vote } else { 0 };

    let effective = Effective::from_log(conf_state, &entries);
    let last = entries.last().map_or(start.0, |entry| entry.index);
    if commit.saturating_sub(last) > GAP_ENTRIES_MAX {
        // The log stays as it is, and the driver refuses to start from it.
        return ForcedCluster { kept: entries, appended: Vec::new(), hard_state };
    }
    // `last` exceeds `commit` only if no entry is kept and the snapshot is beyond `commit`.
    let mut log = Log { last: LogIndex(last.min(commit)), term: Term(term), entries: Vec::new() };
    log.fill_to(LogIndex(commit));

    // Make this member a voter first, because raft refuses to remove the last voter.
    if !effective.voters.contains(&id.0) {
        let context = json::conf_change_context(&survivor(id), effective.learners.contains(&id.0));
        log.push(ConfChangeType::AddNode, id.0, context);
    }
    for other in effective.voters.union(&effective.learners).filter(|&&other| other != id.0) {
        log.push(ConfChangeType::RemoveNode, *other, Bytes::new());
    }

    let hard_state = HardState { term, vote, commit: log.last.0 };
    ForcedCluster { kept: entries, appended: log.entries, hard_state }
}

fn survivor(id: NodeId) -> Member {
    Member { id, peer_urls: vec![FORCED_PEER_URL.to_owned()], ..Member::default() }
}

/// The last index of a log, the entries to append to the log, and the term of those entries.
struct Log {
    last: LogIndex,
    term: Term,
    entries: Vec<Entry>,
}

impl Log {
    fn fill_to(&mut self, last: LogIndex) {
        let entry = |index| Entry { term: self.term.0, index, ..Entry::default() };
        self.entries.extend((self.last.0 + 1..=last.0).map(entry));
        self.last = last;
    }

    fn push(&mut self, change_type: ConfChangeType, node_id: u64, context: Bytes) {
        self.last = LogIndex(self.last.0.saturating_add(1));
        let change = ConfChange { id: 0, change_type, node_id, context };
        self.entries.push(Entry {
            entry_type: EntryType::ConfChange,
            term: self.term.0,
            index: self.last.0,
            data: change.encode(),
        });
    }
}

/// The cluster members after all configuration changes in a log. This includes changes that etcd's
/// membership rules refused when they were applied.
struct Effective {
    voters: BTreeSet<u64>,
    learners: BTreeSet<u64>,
}

impl Effective {
    fn from_log(conf_state: &ConfState, entries: &[Entry]) -> Self {
        let mut effective = Self {
            voters: conf_state.voters.iter().copied().collect(),
            learners: conf_state.learners.iter().copied().collect(),
        };
        for entry in entries.iter().filter(|entry| entry.entry_type == EntryType::ConfChange) {
            // A malformed change is skipped here. The state machine stops when it reaches that
            // entry.
            if let Ok(change) = ConfChange::decode(entry.data.clone()) {
                effective.apply(&change);
            }
        }
        effective
    }

    fn apply(&mut self, change: &ConfChange) {
        let id = change.node_id;
        match change.change_type {
            ConfChangeType::AddNode => {
                self.learners.remove(&id);
                self.voters.insert(id);
            }
            ConfChangeType::AddLearnerNode => {
                // The membership rules refuse to add an existing member, so a voter stays a voter.
                if !self.voters.contains(&id) {
                    self.learners.insert(id);
                }
            }
            ConfChangeType::RemoveNode => {
                self.voters.remove(&id);
                self.learners.remove(&id);
            }
            ConfChangeType::UpdateNode => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, name: &str) -> Member {
        Member {
            id: NodeId(id),
            peer_urls: vec![format!("http://127.0.0.1:{id}")],
            name: name.to_owned(),
            ..Member::default()
        }
    }

    fn changes(entries: &[Entry]) -> Vec<(u64, u64, ConfChangeType, u64)> {
        entries
            .iter()
            .map(|entry| {
                let change = ConfChange::decode(entry.data.clone()).unwrap();
                (entry.index, entry.term, change.change_type, change.node_id)
            })
            .collect()
    }

    #[test]
    fn the_bootstrap_log_is_sorted_and_committed() {
        let (entries, hard_state) = new_cluster(&[member(7, "c"), member(2, "a"), member(5, "b")]);
        use ConfChangeType::AddNode;
        assert_eq!(changes(&entries), [(1, 1, AddNode, 2), (2, 1, AddNode, 5), (3, 1, AddNode, 7)]);
        assert_eq!(hard_state, HardState { term: 1, vote: 0, commit: 3 });
        let first = ConfChange::decode(entries[0].data.clone()).unwrap();
        assert_eq!(
            first.context,
            br#"{"id":2,"peerURLs":["http://127.0.0.1:2"],"name":"a"}"#.as_slice()
        );
    }

    #[test]
    fn force_new_cluster_removes_other_members_and_drops_uncommitted_conf_changes() {
        let (mut entries, _) = new_cluster(&[member(1, "a"), member(2, "b"), member(3, "c")]);
        let normal = |index, term| Entry { index, term, ..Entry::default() };
        let change = Entry { index: 6, term: 2, ..entries[0].clone() };
        entries.extend([normal(4, 2), normal(5, 2), change, normal(7, 3)]);
        let hard_state = HardState { term: 3, vote: 2, commit: 4 };
        let forced = force_new_cluster(
            NodeId(2),
            hard_state,
            LogIndex(0),
            entries,
            &ConfState::default(),
            LogIndex(5),
        );
        assert_eq!(forced.kept.len(), 5);
        use ConfChangeType::RemoveNode;
        assert_eq!(changes(&forced.appended), [(6, 3, RemoveNode, 1), (7, 3, RemoveNode, 3)]);
        assert_eq!(forced.hard_state, HardState { term: 3, vote: 2, commit: 7 });
    }

    #[test]
    fn force_new_cluster_keeps_requests_that_may_have_been_acknowledged() {
        let (mut entries, _) = new_cluster(&[member(1, "a"), member(2, "b")]);
        let normal = |index| Entry { index, term: 2, ..Entry::default() };
        let change = Entry { index: 5, term: 2, ..entries[0].clone() };
        entries.extend([normal(3), normal(4), change, normal(6)]);
        // The member has seen a later term than that of its last entry.
        let (state, none) = (HardState { term: 3, vote: 1, commit: 2 }, ConfState::default());
        let forced = force_new_cluster(NodeId(1), state, LogIndex(0), entries, &none, LogIndex(0));
        assert_eq!((forced.kept.len(), forced.hard_state.commit), (4, 5));
    }

    #[test]
    fn force_new_cluster_pads_a_short_log_up_to_the_consistent_index() {
        let (entries, hard_state) = new_cluster(&[member(1, "a")]);
        let force = |consistent: u64| {
            let (entries, none) = (entries.clone(), ConfState::default());
            force_new_cluster(
                NodeId(9),
                hard_state,
                LogIndex(0),
                entries,
                &none,
                LogIndex(consistent),
            )
        };
        let forced = force(3);
        let kinds: Vec<(u64, EntryType)> =
            forced.appended.iter().map(|entry| (entry.index, entry.entry_type)).collect();
        use EntryType::{ConfChange, Normal};
        assert_eq!(kinds, [(2, Normal), (3, Normal), (4, ConfChange), (5, ConfChange)]);
        assert_eq!(forced.hard_state.commit, 5);
        assert_eq!(force(u64::MAX / 2).appended, [], "a corrupt log is not changed");
    }

    #[test]
    fn force_new_cluster_makes_the_survivor_a_voter_before_removing_others() {
        let conf_state =
            ConfState { voters: vec![1, 3], learners: vec![2], ..ConfState::default() };
        let hard_state = HardState { term: 4, vote: 0, commit: 10 };
        for (id, context) in [
            (2, r#"{"id":2,"peerURLs":["http://localhost:2380"],"isPromote":true}"#),
            (9, r#"{"id":9,"peerURLs":["http://localhost:2380"]}"#),
        ] {
            let forced = force_new_cluster(
                NodeId(id),
                hard_state,
                LogIndex(10),
                vec![],
                &conf_state,
                LogIndex(0),
            );
            let first = &forced.appended[0];
            let change = ConfChange::decode(first.data.clone()).unwrap();
            assert_eq!((first.index, change.change_type), (11, ConfChangeType::AddNode));
            assert_eq!(change.context, context.as_bytes());
            let removed: Vec<u64> =
                changes(&forced.appended[1..]).iter().map(|change| change.3).collect();
            let others: &[u64] = if id == 2 { &[1, 3] } else { &[1, 2, 3] };
            assert_eq!(removed, others);
        }
    }
}
