//! A simple model of the key-value store and the v2 store. It consists of a few maps, to which
//! requests are applied one after the other.
//!
//! Owns:       revisions, values, leases and v2 nodes, as they should be in the real store.
//! Uses:       only requests and answers.
//! Never:      calls code of the real store, which it is used to check.
//! Source:     etcd's v3 API, etcd 3.4's v2 API.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use types::{EtcdError, NodeId};

use super::Verdict;
use crate::Violation;
use crate::requests::{ClientResponse, Request};

const KEY_NOT_FOUND: u16 = 100;
const COMPARE_FAILED: u16 = 101;

/// The values of a key over time, by the revision or v2 index at which each value was written.
type Versions<T> = BTreeMap<T, Option<String>>;

/// A change of a v3 key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) revision: i64,
    pub(super) key: u8,
    /// The value after the change; `None` for a delete.
    pub(super) value: Option<String>,
    /// The value of the key before the change.
    pub(super) previous: Option<String>,
}

/// The contents of the model.
#[derive(Debug)]
pub(crate) struct Model {
    revision: i64,
    compacted: i64,
    keys: BTreeMap<u8, Versions<i64>>,
    leases: BTreeMap<i64, BTreeSet<u8>>,
    /// The members whose NOSPACE alarm is raised.
    alarms: BTreeSet<NodeId>,
    index: u64,
    nodes: BTreeMap<u8, Versions<u64>>,
}

impl Default for Model {
    fn default() -> Self {
        Self {
            revision: 1,
            compacted: -1,
            keys: BTreeMap::new(),
            leases: BTreeMap::new(),
            alarms: BTreeSet::new(),
            index: 0,
            nodes: BTreeMap::new(),
        }
    }
}

impl Model {
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    pub(crate) fn compacted(&self) -> i64 {
        self.compacted
    }

    pub(crate) fn has_alarm(&self) -> bool {
        !self.alarms.is_empty()
    }

    pub(super) fn set_alarm(&mut self, id: NodeId, is_raised: bool) {
        if is_raised {
            self.alarms.insert(id);
        } else {
            self.alarms.remove(&id);
        }
    }

    /// Returns all changes of the given keys between two revisions (inclusive), in order.
    pub(super) fn changes(&self, keys: Range<u8>, from: i64, through: i64) -> Vec<Change> {
        let mut changes = Vec::new();
        for (key, versions) in self.keys.range(keys) {
            for (revision, value) in versions.range(from..through.saturating_add(1).max(from)) {
                changes.push(Change {
                    revision: *revision,
                    key: *key,
                    value: value.clone(),
                    previous: latest(Some(versions), revision - 1),
                });
            }
        }
        changes.sort_by_key(|change| (change.revision, change.key));
        changes
    }

    /// Returns the leases whose ID is `lease` or higher.
    pub(crate) fn leases_from(&self, lease: i64) -> impl Iterator<Item = i64> {
        self.leases.range(lease..).map(|(lease, _)| *lease)
    }

    /// Applies a request to the model and returns the correct response. `told` is the response of
    /// the real system. Only the v2 index in `told` is used: the model cannot compute it, because
    /// entries that the model does not see increase the v2 index too.
    pub(super) fn apply(&mut self, request: &Request, told: &ClientResponse) -> ClientResponse {
        match request {
            Request::Put { .. }
            | Request::Swap { .. }
            | Request::ReadAndPut { .. }
            | Request::LockedPut { .. }
            | Request::Grant { .. }
                if self.has_alarm() =>
            {
                ClientResponse::Failed(EtcdError::NoSpace)
            }
            Request::Put { key, value, lease } => self.put(*key, value, *lease),
            Request::Delete { key } => self.delete(*key),
            Request::Swap { key, expected, value } => {
                self.put_if(self.is_value(*key, Some(expected)), *key, value)
            }
            Request::Compact { revision } => self.compact(*revision),
            Request::Grant { lease } => {
                self.leases.insert(*lease, BTreeSet::new());
                ClientResponse::Granted
            }
            Request::Revoke { lease } => self.revoke(*lease),
            Request::V2Set { key, value } => self.v2_set(*key, value, told),
            Request::V2Swap { key, expected, value } => match self.node(*key) {
                Some(found) if found == *expected => self.v2_set(*key, value, told),
                Some(_) => self.v2_failed(COMPARE_FAILED, told),
                None => self.v2_failed(KEY_NOT_FOUND, told),
            },
            Request::V2Delete { key } => match self.node(*key) {
                Some(previous) => {
                    let index = self.next_index(told);
                    self.nodes.entry(*key).or_default().insert(index, None);
                    ClientResponse::V2 { index, previous: Some(previous) }
                }
                None => self.v2_failed(KEY_NOT_FOUND, told),
            },
            Request::ReadAndPut { key, at, value } => self.read_and_put(*key, *at, value),
            Request::LockedPut { lock, token, is_fenced, value } => {
                let holds = self.created(*lock, self.revision) == Some(*token);
                self.put_if(holds || !is_fenced, 0, value)
            }
            Request::AsUser { request, .. } => self.apply(request, told),
            Request::V2Fading { .. } | Request::Auth(_) => told.clone(),
            // The other requests are never in the log.
            _ => ClientResponse::Strange,
        }
    }

    pub(super) fn value_at(&self, key: u8, revision: i64) -> Option<String> {
        latest(self.keys.get(&key), revision)
    }

    /// Returns the revision at which a key was created, if it exists at the revision `at`.
    pub(super) fn created(&self, key: u8, at: i64) -> Option<i64> {
        let versions = self.keys.get(&key)?.range(..=at).rev();
        versions.take_while(|(_, value)| value.is_some()).last().map(|(revision, _)| *revision)
    }

    fn value(&self, key: u8) -> Option<String> {
        self.value_at(key, self.revision)
    }

    fn node(&self, key: u8) -> Option<String> {
        latest(self.nodes.get(&key), u64::MAX)
    }

    fn write(&mut self, key: u8, value: Option<String>) {
        self.keys.entry(key).or_default().insert(self.revision, value);
        self.leases.values_mut().for_each(|keys| {
            keys.remove(&key);
        });
    }

    fn put(&mut self, key: u8, value: &str, lease: i64) -> ClientResponse {
        if lease != 0 && !self.leases.contains_key(&lease) {
            return ClientResponse::Failed(EtcdError::LeaseNotFound);
        }
        self.revision += 1;
        self.write(key, Some(value.to_owned()));
        if let Some(keys) = self.leases.get_mut(&lease) {
            keys.insert(key);
        }
        ClientResponse::Put { revision: self.revision }
    }

    fn delete(&mut self, key: u8) -> ClientResponse {
        let count = i64::from(self.value(key).is_some());
        if count > 0 {
            self.revision += 1;
            self.write(key, None);
        }
        ClientResponse::Deleted { revision: self.revision, count }
    }

    fn read_and_put(&mut self, key: u8, at: i64, value: &str) -> ClientResponse {
        if at > self.revision {
            return ClientResponse::Failed(EtcdError::FutureRev);
        }
        if at < self.compacted {
            return ClientResponse::Failed(EtcdError::Compacted);
        }
        self.put(key, value, 0);
        ClientResponse::ReadAndPut { revision: self.revision, seen: self.value_at(key, at) }
    }

    fn put_if(&mut self, condition: bool, key: u8, value: &str) -> ClientResponse {
        if !condition {
            return ClientResponse::Swapped {
                revision: self.revision,
                seen: Some(self.value(key)),
            };
        }
        self.put(key, value, 0);
        ClientResponse::Swapped { revision: self.revision, seen: None }
    }

    fn compact(&mut self, revision: i64) -> ClientResponse {
        if revision <= self.compacted {
            return ClientResponse::Failed(EtcdError::Compacted);
        }
        if revision > self.revision {
            return ClientResponse::Failed(EtcdError::FutureRev);
        }
        self.compacted = revision;
        ClientResponse::Compacted
    }

    fn revoke(&mut self, lease: i64) -> ClientResponse {
        let Some(keys) = self.leases.remove(&lease) else {
            return ClientResponse::Failed(EtcdError::LeaseNotFound);
        };
        if !keys.is_empty() {
            self.revision += 1;
            keys.into_iter().for_each(|key| self.write(key, None));
        }
        ClientResponse::Revoked
    }

    fn v2_set(&mut self, key: u8, value: &str, told: &ClientResponse) -> ClientResponse {
        let previous = self.node(key);
        let index = self.next_index(told);
        self.nodes.entry(key).or_default().insert(index, Some(value.to_owned()));
        ClientResponse::V2 { index, previous }
    }

    /// Returns the v2 index in the response `told` of the real system if it is higher than all
    /// previous ones. Otherwise returns another index, so that the response counts as wrong.
    fn next_index(&mut self, told: &ClientResponse) -> u64 {
        self.index = match told {
            ClientResponse::V2 { index, .. } if *index > self.index => *index,
            _ => self.index + 1,
        };
        self.index
    }

    fn v2_failed(&self, code: u16, told: &ClientResponse) -> ClientResponse {
        match told {
            ClientResponse::V2Failed { index, .. } if *index >= self.index => {
                ClientResponse::V2Failed { code, index: *index }
            }
            _ => ClientResponse::V2Failed { code, index: self.index },
        }
    }

    /// Checks that a read returned the value that the key had at the revision in the response.
    pub(super) fn check_read(&self, key: u8, response: &ClientResponse) -> Verdict {
        let right = match response {
            ClientResponse::Read { revision, value } => {
                *revision <= self.revision && self.value_at(key, *revision) == *value
            }
            ClientResponse::V2Read { index, value } => {
                latest(self.nodes.get(&key), *index) == *value
            }
            _ => false,
        };
        if right {
            return Ok(());
        }
        Err(Violation::new("model", format!("a read of key {key} is answered {response:?}")))
    }

    /// Returns whether a v3 key currently has this value in the model.
    pub(crate) fn is_value(&self, key: u8, value: Option<&str>) -> bool {
        self.value(key).as_deref() == value
    }

    /// Returns whether a v2 node currently has this value in the model.
    pub(crate) fn is_node(&self, key: u8, value: Option<&str>) -> bool {
        self.node(key).as_deref() == value
    }
}

fn latest<T: Ord>(versions: Option<&Versions<T>>, at: T) -> Option<String> {
    versions?.range(..=at).next_back()?.1.clone()
}
