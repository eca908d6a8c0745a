//! Tests a member that runs out of file descriptors. It needs the program `prlimit`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;

use e2e::logs::{assert_no_panic, assert_refused};
use e2e::{Acknowledged, Exit, Process, Sandbox, Spec, TIMEOUT, eventually, http};

const DESCRIPTORS: usize = 200;

/// Returns a member that needs a descriptor for a `.snap` file every five entries.
fn busy_with_files(sandbox: &Sandbox) -> Spec {
    sandbox.single("m").set("snapshot-count", "5")
}

#[test]
fn writes_continue_when_connections_exceed_the_file_descriptor_limit() {
    let sandbox = Sandbox::new("many-clients");
    let spec = busy_with_files(&sandbox);
    let (wanted, mut command) = (spec.command(), Command::new("sh"));
    command.args(["-c", &format!("ulimit -n {DESCRIPTORS} && exec \"$@\""), "sh"]);
    command.arg(wanted.get_program()).args(wanted.get_args());
    let mut member = Process::spawn("etcd", command, &sandbox.directory.join("m.log"));
    let [server, peers]: [SocketAddr; 2] = ["listen-client-urls", "listen-peer-urls"].map(|flag| {
        spec.setting(flag).expect("a URL")["http://".len()..].parse().expect("an address")
    });
    let mut acknowledged = Acknowledged::default();
    // A connection is refused until the member has closed enough idle ones.
    let mut write =
        |key: &str| eventually(key, TIMEOUT, || acknowledged.write(server, key, "v").then_some(()));
    write("3-before");
    let ports = [server, server, peers].repeat(DESCRIPTORS);
    let idle: Vec<_> =
        ports.iter().map(|port| TcpStream::connect(port).expect("connect")).collect();
    (0..30).for_each(|number| write(&format!("3-{number}")));
    drop(idle);
    acknowledged.assert_all_on(server);
    assert_eq!(member.exit(), None);
    assert_no_panic(&member.log());
}

#[test]
fn a_member_that_cannot_open_a_file_stops_and_loses_nothing() {
    let sandbox = Sandbox::new("no-descriptors");
    let mut member = busy_with_files(&sandbox).start();
    let mut connection = http::connect(member.client()).expect("connect");
    let mut lines = BufReader::new(connection.try_clone().expect("a second handle")).lines();
    let mut acknowledged = Acknowledged::default();
    let mut write = || {
        let key = format!("2-{}", acknowledged.0.len());
        write!(connection, "PUT /v2/keys/{key}?value=v HTTP/1.1\r\nHost: m\r\n\r\n").ok()?;
        let body = lines.by_ref().map_while(Result::ok).find(|line| line.starts_with('{'))?;
        body.starts_with(r#"{"action":"set""#).then(|| acknowledged.0.insert(key, "v".to_owned()))
    };
    assert!(write().is_some());
    let mut lower = Command::new("prlimit");
    lower.args(["--nofile=3", "--pid", &member.id().to_string()]);
    assert_eq!(e2e::etcdctl::run(lower, "", TIMEOUT).exit, Exit::Code(0));
    let exit = eventually("the member to stop", TIMEOUT, || {
        write();
        member.exit()
    });
    assert_refused(exit, &member.log(), "oo many open files");
    member.restart();
    acknowledged.assert_all_on(member.client());
}
