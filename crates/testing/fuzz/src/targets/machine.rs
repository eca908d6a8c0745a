//! What `apply::Machine` reads: log entries, and the rows of all buckets at a start.

mod rows;

use std::sync::LazyLock;

use apply::{FatalError, Machine, Settings, SnapshotBase};
use bytes::Bytes;
use membership::{ClusterVersion, json, v2_tree};
use prost::Message;
use prost_reflect::DynamicMessage;
use proto::raftpb::{ConfChange, ConfChangeType, ConfState, Entry, EntryType};
use proto::v2_request::V2Request;
use types::{Bucket, ClusterId, LogIndex, NodeId, Op, Term};

use self::rows::Rows;
use super::json::member;
use crate::fields::{part, parts};
use crate::samples;

/// A log is encoded as one field per entry. These field numbers give the type of the entry.
const NORMAL: u32 = 1;
const CONF_CHANGE: u32 = 2;
const TERM: u64 = 2;

/// The state that each execution starts from, and its index.
static BASE: LazyLock<(Rows, LogIndex)> = LazyLock::new(|| {
    let log = [
        conf_change(ConfChangeType::AddNode, 1),
        v2("PUT", v2_tree::VERSION_PATH, "3.5.0"),
        v2("PUT", "/1/d/b", "v"),
        v3(r#"{"lease_grant":{"ID":1,"TTL":5}}"#),
        v3(r#"{"put":{"key":"YQ==","value":"YQ=="}}"#),
        v3(r#"{"put":{"key":"YQ==","value":"Yg==","lease":1}}"#),
        v3(r#"{"put":{"key":"Yg==","value":"Yg=="}}"#),
        v3(r#"{"auth_user_add":{"name":"root","hashedPassword":"YQ=="}}"#),
        v3(r#"{"auth_user_grant_role":{"user":"root","role":"root"}}"#),
        v3(r#"{"auth_role_add":{"name":"u"}}"#),
    ];
    let mut state = State::start(Rows::default(), LogIndex(0)).expect("there are no rows");
    state.apply(&log.concat()).expect("the entries are valid");
    (state.rows, state.machine.applied_index())
});

/// Entries that use each part of the state.
static WORKLOAD: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let log = [
        v2("PUT", "/1/d/b", "w"),
        v2("SYNC", "", ""),
        v3(r#"{"range":{"key":"AA==","range_end":"AA==","revision":2}}"#),
        v3(r#"{"put":{"key":"Yg==","prev_kv":true,"ignore_lease":true}}"#),
        v3(r#"{"lease_revoke":{"ID":1}}"#),
        v3(r#"{"compaction":{"revision":3}}"#),
        v3(r#"{"alarm":{"action":1,"memberID":1,"alarm":1}}"#),
        v3(r#"{"auth_role_grant_permission":{"name":"u","perm":{"key":"YQ=="}}}"#),
        v3(r#"{"auth_enable":{}}"#),
        conf_change(ConfChangeType::RemoveNode, 1),
    ];
    log.concat()
});

pub(super) fn logs() -> Vec<Vec<u8>> {
    use ConfChangeType::{AddLearnerNode, AddNode, RemoveNode, UpdateNode};
    let attributes = json::attributes_to_json("a", &member(1).peer_urls);
    let mut logs = vec![
        WORKLOAD.clone(),
        [AddLearnerNode, UpdateNode, AddNode, RemoveNode].map(|it| conf_change(it, 2)).concat(),
        v2("PUT", &v2_tree::attributes_path(NodeId(1)), &attributes),
    ];
    for path in ["/1", "/1/d", "/1/d/b", v2_tree::MEMBERS_PATH, v2_tree::VERSION_PATH] {
        logs.extend(["PUT", "POST", "DELETE", "QGET"].map(|method| v2(method, path, "3.5.0")));
    }
    for field in samples::descriptor("InternalRaftRequest").fields() {
        let requests = field.kind().as_message().map(samples::messages).unwrap_or_default();
        logs.extend(requests.iter().map(|request| part(NORMAL, &part(field.number(), request))));
    }
    logs
}

/// Applies entries, and checks that a restart finds the same state.
pub(super) fn apply_log(input: &[u8]) -> Option<()> {
    parts(input).next()?;
    let mut state = State::start(BASE.0.clone(), BASE.1).expect("our own rows are valid");
    state.apply(input).ok()?;
    let State { machine, rows } = state;
    machine.check_invariants();
    let again = State::start(rows, machine.applied_index()).expect("a restart succeeds").machine;
    assert_eq!(again.v2(), machine.v2());
    assert_eq!(again.membership(), machine.membership());
    assert_eq!(again.alarms(), machine.alarms());
    Some(())
}

pub(super) fn rows() -> Vec<Vec<u8>> {
    let mut later = State::start(BASE.0.clone(), BASE.1).expect("our own rows are valid");
    later.apply(&WORKLOAD).expect("the entries are valid");
    let encode = |((bucket, key), value): (&(Bucket, Bytes), &Bytes)| {
        part(*bucket as u32, &[part(1, key), part(2, value)].concat())
    };
    BASE.0.0.iter().chain(&later.rows.0).map(encode).collect()
}

/// Changes rows, starts from them and applies entries. Each field of the input is a change: its
/// number selects the bucket, and it holds a key and, unless the row is deleted, a value.
pub(super) fn restore_rows(input: &[u8]) -> Option<()> {
    parts(input).next()?;
    let change = |(number, row)| {
        let bucket = Bucket::ALL[number as usize % Bucket::ALL.len()];
        let mut halves = parts(row).map(|(_, half)| Bytes::copy_from_slice(half));
        Some(Op { bucket, key: halves.next()?, value: halves.next() })
    };
    let mut rows = BASE.0.clone();
    rows.write(parts(input).filter_map(change).collect());
    let mut state = State::start(rows, BASE.1).ok()?;
    let _ = (state.machine.v2_events().bytes(), state.machine.downgrade_target());
    state.apply(&WORKLOAD).ok()?;
    state.machine.v2().check_invariants();
    Some(())
}

struct State {
    machine: Machine,
    rows: Rows,
}

impl State {
    fn start(mut rows: Rows, index: LogIndex) -> Result<Self, FatalError> {
        let settings = Settings {
            records_authors: true,
            local: NodeId(1),
            cluster_id: ClusterId(1),
            max_learners: 1,
            quota_bytes: 0,
            store: mvcc::Limits::NONE,
            election_timeout_ms: 1_000,
            v2_history: v2store::HistoryLimits { events: 1_000, bytes: 1 << 20 },
            server_version: ClusterVersion::new(3, 5),
        };
        let base = SnapshotBase { index, term: Term(TERM), ..SnapshotBase::default() };
        let (machine, restored) = Machine::restore(&rows, settings, base)?;
        rows.write(restored.ops);
        Ok(Self { machine, rows })
    }

    fn apply(&mut self, log: &[u8]) -> Result<(), FatalError> {
        let Self { machine, rows } = self;
        for (number, data) in parts(log) {
            let (index, data) = (machine.applied_index().0 + 1, Bytes::copy_from_slice(data));
            let mut entry = Entry { entry_type: EntryType::Normal, term: TERM, index, data };
            let applied = if number == CONF_CHANGE {
                entry.entry_type = EntryType::ConfChange;
                let decision = machine.check_conf_change(&entry)?;
                machine.apply_conf_change(&entry, decision, &ConfState::default())?
            } else {
                machine.apply(&entry, rows)?
            };
            rows.write(applied.ops);
        }
        rows.write(machine.meta_ops());
        Ok(())
    }
}

fn conf_change(change_type: ConfChangeType, node_id: u64) -> Vec<u8> {
    let mut member = member(node_id);
    member.is_learner = change_type == ConfChangeType::AddLearnerNode;
    let context = json::conf_change_context(&member, false);
    part(CONF_CHANGE, &ConfChange { id: 1, change_type, node_id, context }.encode())
}

fn v2(method: &str, path: &str, value: &str) -> Vec<u8> {
    let request = V2Request {
        method: method.to_owned(),
        path: path.to_owned(),
        val: value.to_owned(),
        expiration: 1 << 60,
        time: i64::MAX,
        ..V2Request::default()
    };
    part(NORMAL, &request.encode())
}

fn v3(json: &str) -> Vec<u8> {
    let mut parser = serde_json::Deserializer::from_str(json);
    let request =
        DynamicMessage::deserialize(samples::descriptor("InternalRaftRequest"), &mut parser);
    part(NORMAL, &request.expect("the JSON is a request").encode_to_vec())
}
