//! Tests starts that the server must refuse, and first starts that must succeed.

use std::net::TcpListener;
use std::time::Duration;

use e2e::logs::{assert_no_panic, assert_refused};
use e2e::{Acknowledged, Exit, Sandbox};

/// Maximum time until the server refuses to start. If a file is locked, the server waits for it for
/// 10 s.
pub(crate) const REFUSAL: Duration = Duration::from_secs(30);

#[test]
fn the_error_names_a_port_in_use() {
    for port in [2379, 2380] {
        let sandbox = Sandbox::new("port-in-use");
        let spec = sandbox.single("p");
        let url = spec.setting("listen-client-urls").expect("set").replace("http://", "");
        let host = url.split(':').next().expect("a host");
        let _taken = TcpListener::bind((host, port)).expect("bind");
        let (exit, log) = spec.run_to_end(REFUSAL);
        let text = format!("listen tcp {host}:{port}: bind: address already in use");
        assert_refused(exit, &log, &text);
        assert!(!spec.data_dir().join("member").exists(), "files were made before the ports");
    }
}

#[test]
fn a_second_server_on_the_same_directory_is_refused() {
    let sandbox = Sandbox::new("two-servers");
    let spec = sandbox.single("first");
    let etcd = spec.start();
    let mut acknowledged = Acknowledged::default();
    acknowledged.write_some(etcd.client(), "before", 5);
    let second = sandbox.single("second").set("data-dir", spec.data_dir().to_string_lossy());
    let (exit, log) = second.run_to_end(REFUSAL);
    assert_refused(exit, &log, "another process");
    acknowledged.write_some(etcd.client(), "after", 5);
    acknowledged.assert_all_on(etcd.client());
}

#[test]
fn the_data_directory_is_named_after_the_member() {
    for (name, directory) in [(Some("named"), "named.etcd"), (None, "default.etcd")] {
        let sandbox = Sandbox::new("default-dir");
        let mut spec = sandbox.single(name.unwrap_or("default")).unset("data-dir");
        if name.is_none() {
            spec = spec.unset("name");
        }
        let spec = spec.current_dir(sandbox.directory.path());
        let etcd = spec.start();
        let member = sandbox.directory.join(directory).join("member");
        assert!(member.join("snap/db").is_file() && member.join("wal").is_dir(), "{directory}");
        assert_no_panic(&etcd.log());
    }
}

#[test]
fn a_data_directory_that_is_a_file_is_refused() {
    let sandbox = Sandbox::new("dir-is-file");
    let spec = sandbox.single("f");
    std::fs::write(spec.data_dir(), b"a file").expect("write");
    let (exit, log) = spec.run_to_end(REFUSAL);
    assert_no_panic(&log);
    assert_eq!(exit, Exit::Code(1));
    assert!(log.contains("f.etcd") || log.contains("cannot access data directory"), "{log}");
}
