//! Tests the client libraries and applications that `.ci/clients` installs.
//!
//! With `ETCH_CLIENTS_ON_GO=1`, the same programs run against Go's server 3.5.1 instead of ours,
//! which shows that they expect the right behaviour.

use std::path::PathBuf;

use e2e::Program;

use super::{run_with, source};

/// The programs expect a new leader only after they have killed or moved the old one, so a member
/// that stalls on a busy machine must not cause an election.
const ELECTION_TIMEOUT_MS: &str = "3000";

#[test]
fn the_go_client_3_4_works() {
    run("clients-go34", &[installed("clientv3-3.4")]);
}

#[test]
fn the_go_client_3_5_0_works() {
    run("clients-go350", &[installed("clientv3-3.5.0")]);
}

#[test]
fn the_go_client_3_5_works() {
    run("clients-go35", &[installed("clientv3-3.5")]);
}

#[test]
fn the_go_client_3_7_works() {
    run("clients-go37", &[installed("clientv3-3.7")]);
}

#[test]
fn the_kubernetes_storage_library_works() {
    run("clients-kubernetes", &[installed("kubernetes")]);
}

#[test]
fn the_python_etcd3gw_library_works() {
    run("clients-etcd3gw", &[installed("venv/bin/python3"), source("python/v3_gateway.py")]);
}

#[test]
fn the_python_aetcd_library_works() {
    run("clients-aetcd", &[installed("venv/bin/python3"), source("python/v3_asyncio.py")]);
}

#[test]
fn the_node_etcd3_library_works() {
    run("clients-node3", &[installed("node/node"), source("node/v3_keys.js")]);
}

#[test]
fn the_java_jetcd_library_works() {
    let classes = format!("{0}:{0}/*", installed("java").display());
    run("clients-jetcd", &["java", "-cp", classes.as_str(), "clients.Jetcd"].map(PathBuf::from));
}

#[test]
fn patroni_fails_over_with_the_v2_api() {
    run("clients-patroni-v2", &patroni("etcd"));
}

#[test]
fn patroni_fails_over_with_the_v3_api() {
    run("clients-patroni-v3", &patroni("etcd3"));
}

/// Patroni does not run as root, so it needs the system's Python, which every user may start.
fn patroni(api: &str) -> [PathBuf; 5] {
    let script = source("python/patroni_failover.py");
    let postgres = path_in("CLIENTS_POSTGRES_DIR");
    ["/usr/bin/python3".into(), script, api.into(), installed("patroni"), postgres]
}

pub(super) fn installed(name: &str) -> PathBuf {
    path_in("CLIENTS_DIR").join(name)
}

fn path_in(variable: &str) -> PathBuf {
    let value = std::env::var_os(variable);
    PathBuf::from(value.unwrap_or_else(|| panic!("{variable} is not set (see .ci/clients)")))
}

#[track_caller]
fn run(label: &str, arguments: &[PathBuf]) {
    let is_on_go = std::env::var_os("ETCH_CLIENTS_ON_GO").is_some();
    let server = if is_on_go { Program::GoEtcd351 } else { Program::Ours };
    run_with(label, server, arguments, |spec| {
        let spec = spec.set("election-timeout", ELECTION_TIMEOUT_MS);
        if is_on_go { spec.set("enable-v2", "true") } else { spec }
    });
}
