//! Which database rows are trusted after a restart, and which databases are refused
//! (docs/format/engine-rows.md, internals/disk-formats.md).

use bytes::Bytes;
use types::{Bucket, LogIndex, NodeId, Revision, Term};

use super::harness::{
    CLUSTER, Peer, Rows, add, member, promote, put, remove, settings, snapshot, update, v2_put, v3,
};
use crate::{FatalError, Local, Machine, SnapshotBase};

/// Returns a member with its log. The log adds three members, removes one of them, and writes v2
/// and v3 data.
fn peer_with_log() -> (Peer, Vec<proto::raftpb::Entry>) {
    let mut peer = Peer::new();
    let mut log = Vec::new();
    let learner = membership::Member { is_learner: true, ..member(3) };
    let changes =
        [add(&member(1)), add(&member(2)), add(&learner), promote(3), remove(2), add(&member(2))];
    for change in changes {
        let entry = peer.next_conf(&change);
        let _ = peer.apply(&entry);
        log.push(entry);
    }
    let data = [
        v2_put("/0/version", "3.4.0").encode(),
        v2_put("/0/members/1/attributes", r#"{"name":"m1","clientURLs":["http://c:1"]}"#).encode(),
        v2_put("/1/a", "1").encode(),
        v3(&put("k", "v")),
    ];
    for data in data {
        let entry = peer.next(data);
        let _ = peer.apply(&entry);
        log.push(entry);
    }
    peer.flush();
    (peer, log)
}

fn restart(rows: &Rows, base: SnapshotBase, log: &[proto::raftpb::Entry]) -> Peer {
    let from = usize::try_from(base.index.0).unwrap();
    let mut peer = Peer::restored(rows.clone(), settings(), base);
    for entry in &log[from..] {
        let applied = peer.apply(entry);
        assert!(applied.reply.is_none(), "no request waits for a replayed entry");
        assert!(applied.events.is_empty(), "v3 changes are already in the database");
    }
    peer.flush();
    peer
}

#[test]
fn an_up_to_date_database_restores_without_a_log_replay() {
    let (peer, _) = peer_with_log();
    let base = snapshot(&peer.machine);
    let mut restarted = Peer::restored(peer.durable.clone(), settings(), base);
    restarted.flush();
    assert_eq!(restarted.machine.state_hash(), peer.machine.state_hash());
    assert_eq!(restarted.durable, peer.durable);
}

#[test]
fn replaying_already_applied_entries_only_rebuilds_the_raft_configuration() {
    let (peer, log) = peer_with_log();
    let mut restarted = Peer::restored(peer.durable.clone(), settings(), SnapshotBase::default());
    assert!(restarted.machine.is_replaying());
    assert!(restarted.machine.freeze().is_none());
    assert_eq!(restarted.machine.membership(), peer.machine.membership());
    for entry in &log {
        let applied = restarted.apply(entry);
        assert!(applied.ops.is_empty() && applied.local.is_empty(), "{applied:?}");
    }
    assert_eq!(restarted.conf_state, peer.conf_state, "the refused change is refused again");
    assert_eq!(restarted.machine.state_hash(), peer.machine.state_hash());
    assert!(restarted.machine.freeze().is_some());
}

#[test]
fn v2_rows_without_a_matching_position_are_rebuilt_from_the_log() {
    let (peer, log) = peer_with_log();
    let garbage = |rows: &mut Rows| rows.put(Bucket::V2, b"/1/stale", b"\xff");
    type Corruption<'a> = (&'a str, &'a dyn Fn(&mut Rows));
    let spoil: [Corruption<'_>; 5] = [
        ("no position", &|rows| {
            rows.0.remove(&(Bucket::V2Meta, Bytes::from_static(b"position")));
        }),
        ("another cluster", &|rows| edit_position(rows, 8)),
        ("another index", &|rows| edit_position(rows, 16)),
        ("another term", &|rows| edit_position(rows, 24)),
        ("another format", &|rows| edit_position(rows, 0)),
    ];
    for (what, spoil) in spoil {
        let mut rows = peer.durable.clone();
        spoil(&mut rows);
        garbage(&mut rows);
        let restarted = restart(&rows, SnapshotBase::default(), &log);
        assert_eq!(restarted.machine.state_hash(), peer.machine.state_hash(), "{what}");
        assert_eq!(restarted.durable, peer.durable, "{what}");
    }
}

#[test]
fn outdated_member_rows_are_rewritten_after_the_replay() {
    let (peer, log) = peer_with_log();
    let mut rows = peer.durable.clone();
    rows.0.remove(&(Bucket::V2Meta, Bytes::from_static(b"position")));
    // The member rows that Go etcd 3.5.1 leaves are outdated: a promoted member is still a learner,
    // client URLs are missing, and a member that was removed long ago is still there.
    let stale = br#"{"id":3,"peerURLs":["http://127.0.0.1:2383"],"isLearner":true}"#;
    rows.put(Bucket::Members, b"3", stale);
    rows.put(Bucket::Members, b"1", br#"{"id":1,"peerURLs":["http://old:1"]}"#);
    rows.put(Bucket::Members, b"2", br#"{"id":2,"peerURLs":["http://127.0.0.1:2382"]}"#);
    rows.0.remove(&(Bucket::MembersRemoved, Bytes::from_static(b"2")));
    let restarted = restart(&rows, SnapshotBase::default(), &log);
    assert_eq!(restarted.durable, peer.durable);
    assert_eq!(restarted.machine.membership(), peer.machine.membership());

    // `etcdutl migrate` adds a storage version, but does not correct the member rows.
    rows.put(Bucket::Meta, b"storageVersion", b"3.6.0");
    rows.put(Bucket::Cluster, b"clusterVersion", b"3.5.0");
    let restarted = restart(&rows, SnapshotBase::default(), &log);
    assert_eq!(restarted.machine.membership().members, peer.machine.membership().members);

    // Without such a cluster version, etcd 3.6 or later wrote the member rows. They are then
    // correct whatever the log contains.
    rows.0.remove(&(Bucket::Cluster, Bytes::from_static(b"clusterVersion")));
    let restarted = restart(&rows, SnapshotBase::default(), &log);
    assert_eq!(restarted.rows.row(Bucket::Members, b"3"), Some(&stale[..]));
    assert!(restarted.machine.membership().members[&NodeId(3)].is_learner);
}

#[test]
fn rebuilding_from_the_log_reports_added_and_removed_members() {
    let (peer, log) = peer_with_log();
    let mut rows = peer.durable.clone();
    rows.0.remove(&(Bucket::V2Meta, Bytes::from_static(b"position")));
    let mut restarted = Peer::restored(rows, settings(), SnapshotBase::default());
    assert_eq!(restarted.machine.membership().members.len(), 0);
    let locals: Vec<Local> = log.iter().flat_map(|entry| restarted.apply(entry).local).collect();
    let added = locals.iter().filter(|local| matches!(local, Local::MemberAdded(_))).count();
    assert_eq!(added, 3);
    assert!(locals.contains(&Local::MemberRemoved(NodeId(2))));
}

#[test]
fn removal_of_the_local_member_is_reported_again_after_a_restart() {
    let mut peer = Peer::new();
    let mut log = Vec::new();
    for change in [add(&member(1)), add(&member(2)), remove(1)] {
        let entry = peer.next_conf(&change);
        let _ = peer.apply(&entry);
        log.push(entry);
    }
    peer.flush();
    let mut restarted = Peer::restored(peer.durable, settings(), SnapshotBase::default());
    let locals: Vec<Local> = log.iter().flat_map(|entry| restarted.apply(entry).local).collect();
    assert_eq!(locals, [Local::SelfRemoved]);
}

#[test]
fn a_snapshot_from_a_go_leader_restores_the_state_of_the_leader() {
    let (leader, _) = peer_with_log();
    let mut rows = leader.durable.clone();
    rows.0.retain(|(bucket, _), _| !matches!(bucket, Bucket::V2 | Bucket::V2Meta));
    let base = snapshot(&leader.machine);
    let mut received = Peer::restored(rows, settings(), base);
    assert!(!received.machine.is_replaying());
    received.flush();
    assert_eq!(received.machine.state_hash(), leader.machine.state_hash());
    assert_eq!(received.durable, leader.durable);
}

#[test]
fn members_are_read_from_the_database_if_the_snapshot_lacks_v2_data() {
    let (peer, _) = peer_with_log();
    let mut rows = peer.durable.clone();
    rows.0.retain(|(bucket, _), _| !matches!(bucket, Bucket::V2 | Bucket::V2Meta));
    let base = SnapshotBase { v2: None, ..snapshot(&peer.machine) };
    let (machine, restored) = Machine::restore(&rows, settings(), base).unwrap();
    assert_eq!(machine.membership(), peer.machine.membership());
    assert!(restored.notes.iter().any(|note| note.contains("using the members of the database")));
    let raft_attributes = |machine: &Machine| machine.v2().files("/0/members/1");
    assert_eq!(raft_attributes(&machine), raft_attributes(&peer.machine));
}

#[test]
fn a_database_behind_its_snapshot_is_refused() {
    let base = SnapshotBase { index: LogIndex(5), term: Term(2), ..SnapshotBase::default() };
    let error = Machine::restore(&Rows::default(), settings(), base).unwrap_err();
    assert!(matches!(
        error,
        FatalError::BehindSnapshot { database: LogIndex(0), snapshot: LogIndex(5) }
    ));
}

#[test]
fn a_database_with_a_too_new_cluster_version_is_refused() {
    let mut rows = Rows::default();
    rows.put(Bucket::Cluster, b"clusterVersion", b"3.6.0");
    let error = Machine::restore(&rows, settings(), SnapshotBase::default()).unwrap_err();
    assert!(matches!(error, FatalError::ClusterVersionTooHigh { .. }));
}

#[test]
fn corrupt_rows_are_fatal() {
    let cases: [(Bucket, &[u8], &[u8]); 11] = [
        (Bucket::Meta, b"consistent_index", b"123"),
        (Bucket::Meta, b"term", b""),
        (Bucket::Meta, b"finishedCompactRev", b"x"),
        (Bucket::Auth, b"authRevision", b"1"),
        (Bucket::Key, b"short", b""),
        (Bucket::Lease, b"\0\0\0\0\0\0\0\x01", b"\x08\x02"),
        (Bucket::Lease, b"1", b"\x08\x01"),
        (Bucket::Alarm, b"\xff", b""),
        (Bucket::Members, b"xyz", b"{}"),
        (Bucket::Members, b"1", b"{"),
        (Bucket::Cluster, b"clusterVersion", b"three"),
    ];
    for (bucket, key, value) in cases {
        let mut rows = Rows::default();
        rows.put(bucket, key, value);
        let error = Machine::restore(&rows, settings(), SnapshotBase::default()).unwrap_err();
        assert!(matches!(error, FatalError::BadRow { .. }), "{bucket:?} {key:?}: {error}");
    }
    // The rows of the v2 tree are trusted here, so they must form a valid tree.
    let (peer, _) = peer_with_log();
    let mut rows = peer.durable;
    rows.put(Bucket::V2, b"/1/zz", b"\xff");
    let error = Machine::restore(&rows, settings(), SnapshotBase::default()).unwrap_err();
    assert!(matches!(error, FatalError::BadRow { bucket: "etchV2", .. }), "{error}");
}

#[test]
fn unfinished_compaction_is_resumed() {
    let mut rows = Rows::default();
    let mark = |revision: i64| types::RevKey::new(Revision(revision), 0).to_live();
    rows.put(Bucket::Meta, b"scheduledCompactRev", &mark(8));
    rows.put(Bucket::Meta, b"finishedCompactRev", &mark(5));
    let (machine, restored) = Machine::restore(&rows, settings(), SnapshotBase::default()).unwrap();
    assert_eq!(restored.resume_compaction, Some(Revision(8)));
    assert_eq!(machine.store().current_revision(), Revision(8));
    rows.put(Bucket::Meta, b"finishedCompactRev", &mark(8));
    let (_, restored) = Machine::restore(&rows, settings(), SnapshotBase::default()).unwrap();
    assert_eq!(restored.resume_compaction, None);
}

#[test]
fn meta_rows_contain_the_applied_index() {
    let (peer, log) = peer_with_log();
    let row = |bucket, key: &[u8]| peer.durable.row(bucket, key).unwrap().to_vec();
    assert_eq!(row(Bucket::Meta, b"consistent_index"), (log.len() as u64).to_be_bytes());
    assert_eq!(row(Bucket::Meta, b"term"), 2_u64.to_be_bytes());
    let position = row(Bucket::V2Meta, b"position");
    assert_eq!(position[1..9], CLUSTER.0.to_be_bytes());
    assert_eq!(position[25..], peer.machine.v2().index().to_be_bytes());
}

#[test]
fn update_of_an_unknown_member_stays_refused_in_replay() {
    let mut peer = Peer::new();
    let mut log = Vec::new();
    for change in [add(&member(1)), update(&member(8)), add(&member(8))] {
        let entry = peer.next_conf(&change);
        let _ = peer.apply(&entry);
        log.push(entry);
    }
    peer.flush();
    let restarted = restart(&peer.durable, SnapshotBase::default(), &log);
    assert_eq!(restarted.conf_state, peer.conf_state);
}

fn edit_position(rows: &mut Rows, at: usize) {
    let key = (Bucket::V2Meta, Bytes::from_static(b"position"));
    let mut row = rows.0[&key].to_vec();
    row[at] ^= 0x40;
    rows.0.insert(key, row.into());
}

/// Returns a member with more v2 events than a `.snap` file contains.
fn peer_with_history(events: usize) -> Peer {
    let mut peer = Peer::new();
    for number in 0..events {
        let _ = peer.v2_request(&v2_put("/1/k", &number.to_string()));
    }
    peer.flush();
    peer
}

#[test]
fn a_snapshot_from_an_etch_leader_restores_all_v2_events() {
    let leader = peer_with_history(1_200);
    let received = Peer::restored(leader.durable, settings(), snapshot(&leader.machine));
    assert_eq!(received.machine.v2_events().bounds(), 1..1_201);
    assert_eq!(received.machine.v2().history(), leader.machine.v2().history());
}

#[test]
fn a_snapshot_from_a_go_leader_restores_the_last_thousand_v2_events() {
    let leader = peer_with_history(1_200);
    let mut rows = leader.durable;
    rows.0.retain(|(bucket, _), _| *bucket != Bucket::V2Meta);
    let mut received = Peer::restored(rows, settings(), snapshot(&leader.machine));
    assert_eq!(received.machine.v2_events().bounds(), 201..1_201);
    received.machine.check_invariants();
    // Earlier events are deleted gradually, together with the writes of new events.
    assert_eq!(received.rows.bucket(Bucket::V2Events).count(), 1_000);
    let _ = received.v2_request(&v2_put("/1/k", "v"));
    assert_eq!(received.machine.v2_events().bounds(), 201..1_202);
}

#[test]
fn a_v2_history_that_does_not_match_the_tree_is_discarded() {
    let peer = peer_with_history(5);
    let key = (Bucket::V2Meta, Bytes::from_static(b"history"));
    let mut rows = peer.durable.clone();
    // Makes the stored history of v2 events end before the index of the v2 tree. This happens when
    // a server version without such a history changes the tree.
    let mut state = rows.0[&key].to_vec();
    state[8] -= 1;
    rows.0.insert(key.clone(), state.into());
    let restarted = Peer::restored(rows.clone(), settings(), SnapshotBase::default());
    assert_eq!(restarted.machine.v2().index(), 0, "the log must restore everything");
    // If the snapshot has no v2 tree, the tree from the database rows is kept.
    rows.0.remove(&key);
    let base = SnapshotBase { v2: None, ..snapshot(&peer.machine) };
    let restarted = Peer::restored(rows, settings(), base);
    assert!(restarted.machine.v2() == peer.machine.v2());
    assert_eq!(restarted.machine.v2_events().bounds(), 6..6);
}

#[test]
fn v2_rows_that_differ_from_the_snapshot_are_replaced() {
    let peer = peer_with_history(5);
    let mut rows = peer.durable.clone();
    let mut row = rows.row(Bucket::V2, b"/1/k").unwrap().to_vec();
    row.push(b'x');
    rows.put(Bucket::V2, b"/1/k", &row);
    let (machine, restored) = Machine::restore(&rows, settings(), snapshot(&peer.machine)).unwrap();
    assert!(restored.notes.iter().any(|note| note == crate::V2_ROWS_DIFFER));
    assert!(machine.v2() == peer.machine.v2());
}
