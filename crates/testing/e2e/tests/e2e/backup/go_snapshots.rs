//! Tests that our tools and servers can use snapshots that Go's have written, and that Go's can use
//! ours.

use e2e::{Api, Etcd, Etcdctl, Program, Sandbox};
use serde_json::Value;

const SERVERS: [Program; 3] = [Program::Ours, Program::GoEtcd34, Program::GoEtcd351];
const CLIENTS: [Program; 3] = [Program::OurEtcdctl, Program::GoEtcdctl34, Program::GoEtcdctl351];
const OTHER_CLIENTS: [Program; 3] =
    [Program::GoEtcdctl34, Program::GoEtcdctl351, Program::OurEtcdctl];
const RESTORERS: [Program; 4] =
    [Program::OurEtcdutl, Program::OurEtcdctl, Program::GoEtcdctl34, Program::GoEtcdutl351];

/// Writes keys, changes or deletes some of them, and compacts old revisions.
#[track_caller]
fn write(etcd: &Etcd) {
    for number in 0..20 {
        etcd.etcdctl().ok(&["put", &format!("k{number}"), &"v".repeat(number * 100)]);
    }
    etcd.etcdctl().ok(&["put", "k1", "again"]);
    etcd.etcdctl().ok(&["del", "k2", "k4"]);
    etcd.etcdctl().ok(&["compact", "9"]);
}

/// The hash, the revision and all key-value pairs of a server, as Go's client prints them.
#[track_caller]
fn seen(etcd: &Etcd) -> [Value; 3] {
    let client = Etcdctl::new(Program::GoEtcdctl351, Api::V3, vec![etcd.client_url()]);
    let json = |arguments: &[&str]| -> Value {
        let arguments = [arguments, &["-w", "json"]].concat();
        serde_json::from_str(&client.ok(&arguments)).expect("JSON of etcdctl")
    };
    let pairs = json(&["get", "", "--prefix"]);
    let hash = json(&["endpoint", "hashkv"]);
    [hash[0]["HashKV"]["hash"].clone(), pairs["header"]["revision"].clone(), pairs["kvs"].clone()]
}

#[test]
fn go_and_etch_restore_each_others_snapshots() {
    let sandbox = Sandbox::new("etcdutl-travel");
    // The snapshot of each server is saved twice: with the client of the same release, and with
    // another client.
    let pairs = SERVERS.into_iter().cycle().zip(CLIENTS.into_iter().chain(OTHER_CLIENTS));
    for (server, client) in pairs {
        let name = format!("{server:?}-{client:?}");
        let mut etcd = sandbox.member_with_v2(server, &name).start();
        write(&etcd);
        let expected = seen(&etcd);
        let file = format!("{name}.db");
        let path = sandbox.directory.join(&file).display().to_string();
        let saver = Etcdctl::new(client, Api::V3, vec![etcd.client_url()]);
        let _ = saver.run(&["snapshot", "save", &path]).success();
        let status = |tool| {
            let status = sandbox.run(tool, &["snapshot", "status", &file]).success();
            // Before 3.6, Go's tools count rows instead of keys.
            let mut fields: Vec<String> = status.split(", ").map(str::to_owned).collect();
            fields.remove(2);
            fields
        };
        for tool in RESTORERS {
            assert_eq!(status(tool), status(Program::GoEtcdutl351), "{name} {tool:?}");
        }
        let spec = etcd.spec().clone();
        etcd.terminate();
        for (place, tool) in RESTORERS.into_iter().enumerate() {
            let to = format!("{name}-{place}");
            restore(&sandbox, tool, &file, &to, &spec);
            // The restored data directories are distributed over the servers, so that each server
            // starts with some of them.
            let reader = SERVERS[(place + name.len()) % SERVERS.len()];
            let spec = spec.clone().program(reader);
            let spec = spec.set("data-dir", sandbox.directory.join(&to).to_string_lossy());
            let spec = if reader == Program::GoEtcd351 { spec.unset("enable-v2") } else { spec };
            let mut restored = spec.start();
            assert_eq!(seen(&restored), expected, "{to} by {tool:?}, served by {reader:?}");
            restored.terminate();
        }
    }
}

#[track_caller]
fn restore(sandbox: &Sandbox, tool: Program, file: &str, to: &str, spec: &e2e::Spec) {
    let setting = |name: &str| format!("--{name}={}", spec.setting(name).expect("it was set"));
    let settings = ["name", "initial-cluster", "initial-advertise-peer-urls"].map(setting);
    let data_dir = format!("--data-dir={to}");
    let mut arguments = vec!["snapshot", "restore", file, &data_dir];
    arguments.extend(settings.iter().map(String::as_str));
    // These releases of Go's tools never increase revisions when they restore a snapshot. For equal
    // results, our tools must not do it either.
    if matches!(tool, Program::OurEtcdutl | Program::OurEtcdctl) {
        arguments.push("--bump-revision=0");
    }
    let _ = sandbox.run(tool, &arguments).success();
}

/// Go's servers must also accept a snapshot if our tool has increased its revisions during the
/// restore.
#[test]
fn a_go_server_accepts_a_restore_with_bumped_revisions() {
    let sandbox = Sandbox::new("etcdutl-raised");
    let mut etcd = sandbox.member_with_v2(Program::Ours, "m").start();
    write(&etcd);
    let file = sandbox.directory.join("saved.db").display().to_string();
    etcd.etcdctl().ok(&["snapshot", "save", &file]);
    let (revision, count) = super::keys(&etcd);
    let spec = etcd.spec().clone();
    etcd.terminate();
    for server in SERVERS {
        let to = format!("{server:?}");
        let setting = |name: &str| format!("--{name}={}", spec.setting(name).expect("it was set"));
        let settings = ["name", "initial-cluster", "initial-advertise-peer-urls"].map(setting);
        let data_dir = format!("--data-dir={to}");
        let mut arguments = vec!["snapshot", "restore", "saved.db", &data_dir];
        arguments.extend(settings.iter().map(String::as_str));
        let _ = sandbox.run(Program::OurEtcdutl, &arguments).success();
        let spec = spec.clone().program(server);
        let spec = spec.set("data-dir", sandbox.directory.join(&to).to_string_lossy());
        let spec = if server == Program::GoEtcd351 { spec.unset("enable-v2") } else { spec };
        let mut restored = spec.start();
        assert_eq!(super::keys(&restored), (revision + super::RAISED_BY, count), "{server:?}");
        restored.etcdctl().ok(&["put", "new", "v"]);
        restored.terminate();
    }
}
