//! `etcdctl service containers`, with a mock of Docker and with real containers of Podman.
//!
//! Source:     the checklist of service discovery, lines 39 to 56 and 83.

mod engine_failures;
mod health;
mod mock;
#[cfg(feature = "real")]
mod podman;
mod registrator;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use e2e::{Etcd, Etcdctl, Process, TIMEOUT, TempDir};
use serde_json::Value;

/// Values by their key without a prefix.
type Entries = BTreeMap<String, String>;

/// Builds the command for the host `node1` from space-separated arguments.
fn command(engine: &Path, arguments: &str) -> Command {
    let etcdctl = Etcdctl::ours(Vec::new());
    let mut command = etcdctl.command(&["service", "containers", "--hostname=node1"]);
    command.args(arguments.split_whitespace()).env("DOCKER_HOST", engine);
    command.env_remove("DOCKER_TLS_VERIFY");
    command
}

/// Starts the command, with a log of its own.
fn start(directory: &TempDir, command: Command) -> Process {
    let mut logs = (0..).map(|number| directory.join(format!("containers-{number}.log")));
    Process::spawn(
        "service containers",
        command,
        &logs.find(|log| !log.exists()).expect("a free name"),
    )
}

fn v3(etcd: &Etcd, prefix: &str) -> Entries {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let pairs = etcd.connect().list(prefix).into_iter();
    pairs.map(|pair| (text(&pair.key[prefix.len()..]), text(&pair.value))).collect()
}

fn v2(etcd: &Etcd, prefix: &str) -> Entries {
    let response = e2e::http::get(etcd.client(), &format!("/v2/keys{prefix}?recursive=true"));
    let json: Value = serde_json::from_str(&response.expect("read v2").body).unwrap_or_default();
    let (mut nodes, mut entries) = (vec![&json["node"]], Entries::new());
    while let Some(node) = nodes.pop() {
        nodes.extend(node["nodes"].as_array().into_iter().flatten());
        if let (Some(key), Some(value)) = (node["key"].as_str(), node["value"].as_str()) {
            entries.insert(key[prefix.len()..].to_owned(), value.to_owned());
        }
    }
    entries
}

/// Waits until exactly these entries are read.
#[track_caller]
fn expect(read: impl Fn() -> Entries, expected: &[(&str, &str)]) {
    let expected: Entries =
        expected.iter().map(|&(key, value)| (key.into(), value.into())).collect();
    let found = e2e::until(TIMEOUT, || Some(read()).filter(|found| *found == expected));
    assert_eq!(found.unwrap_or_else(read), expected);
}
