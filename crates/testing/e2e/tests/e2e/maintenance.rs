//! Compaction, defragmentation, the quota and its alarm, hashes, and the cluster version.

mod cluster_version;
mod compact_before_quota;
mod compaction_crashes;
#[cfg(feature = "slow")]
mod corruption_checks;
mod defragmentation;
mod full_database;
mod hashes;
mod offline_defragmentation;
mod quota;
mod secrets;

e2e::scripts!(V3: alarms, calls, compaction, grpc_health);
e2e::scripts!(V3, ours only: auto_compaction);

use e2e::{Client, Etcd, TIMEOUT, eventually, http};
use serde_json::json;

pub(crate) fn put_request(key: &str, bytes: usize) -> String {
    format!(r#"{{"key":`{key}`,"value":`{}`}}"#, "x".repeat(bytes))
}

/// Deletes the keys that begin with `old`, and their history.
fn purge(member: &Client) {
    let deleted = member.ok("kv/deleterange", r#"{"key":`old`,"range_end":`ole`}"#);
    member
        .ok("kv/compaction", json!({"revision": deleted["header"]["revision"], "physical": true}));
}

#[track_caller]
pub(crate) fn wait_for(member: &Etcd, path: &str, text: &str) {
    eventually(text, TIMEOUT, || {
        http::get(member.client(), path).ok()?.body.contains(text).then_some(())
    });
}
