//! What operators see: logs, metrics, traces, alerts, `doctor`, `top`, and the console's API.

mod console_api;
pub(crate) mod doctor;
mod log_lines;
mod log_output;
mod log_rotation;
mod monitoring;
#[cfg(feature = "slow")]
mod quiet_log;
mod slow_requests;
#[cfg(feature = "real")]
mod store_metrics;
mod top;
mod traces;

use e2e::{Cluster, Etcd, Program, TIMEOUT, http};
use serde_json::Value;

/// Sends a request for one key through the JSON gateway, and returns the HTTP status.
fn call(etcd: &Etcd, method: &str, headers: &[(&str, &str)]) -> u16 {
    let path = format!("/v3/kv/{method}");
    http::request(etcd.client(), "POST", &path, headers, r#"{"key":"aw=="}"#)
        .expect("a reply")
        .status
}

#[test]
fn debug_vars_show_the_process_and_raft() {
    let cluster = Cluster::start("vars", Program::Ours, 1);
    let reply = http::get(cluster.member(0).client(), "/debug/vars").expect("a reply");
    let vars: Value = serde_json::from_str(&reply.body).expect("JSON");
    let raft = &vars["raft.status"];
    assert_eq!(raft["raftState"], "StateLeader", "{vars}");
    assert!(raft["progress"][raft["lead"].as_str().expect("an ID")]["match"].is_u64(), "{vars}");
    assert!(vars["cmdline"][0].is_string(), "{vars}");
    assert_eq!(vars["file_descriptor_limit"].is_u64(), !platform::IS_PORTABLE, "{vars}");
}

#[test]
fn invalid_log_rotation_and_tracing_flags_are_refused_with_a_reason() {
    let cluster = Cluster::describe("bad-observing", &[Program::Ours], |_, spec| {
        let log = spec.data_dir().with_extension("rotated");
        spec.set("enable-log-rotation", "true")
            .set("log-outputs", log.to_string_lossy())
            .set("enable-distributed-tracing", "true")
            .set("distributed-tracing-address", "127.0.0.1:0")
    });
    for (flag, value, cause) in [
        ("log-outputs", "stderr", "requires a single file path"),
        ("log-rotation-config-json", "{", "improperly formatted"),
        ("log-rotation-config-json", r#"{"maxsize":"1"}"#, "maxsize must be a whole number"),
        ("log-rotation-config-json", r#"{"compress":1}"#, "compress must be true or false"),
        ("distributed-tracing-sampling-rate", "-1", "must be 0 to 1000000"),
        ("distributed-tracing-sampling-rate", "1000001", "must be 0 to 1000000"),
        ("distributed-tracing-address", "no port", "must be host:port"),
    ] {
        let (_, log) = cluster.specs()[0].clone().set(flag, value).run_to_end(TIMEOUT);
        assert!(log.contains(cause), "{flag}={value}: {log}");
    }
}
