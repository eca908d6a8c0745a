//! Tests what a user sees at the first start: the log on a terminal, and the messages about missing
//! members and a port in use.

use std::fs::File;
use std::io::Read as _;
use std::net::TcpListener;
use std::process::{Command, Stdio};

use e2e::{Addresses, Cluster, Etcd, Exit, Program, Sandbox, Spec, TIMEOUT, TempDir, eventually};
use nix::pty::openpty;
use serde_json::Value;

/// The texts of all messages in a log that is written as JSON.
fn messages(log: &str) -> Vec<String> {
    let message = |line: &str| {
        let record: Value = serde_json::from_str(line).expect("a JSON line");
        record["msg"].as_str().expect("a message").to_owned()
    };
    log.lines().map(message).collect()
}

#[test]
fn the_startup_log_begins_with_the_version_and_ends_with_the_endpoint() {
    let sandbox = Sandbox::new("first-start");
    let etcd = sandbox.single("m").start();
    etcd.wait_log("clients can connect", TIMEOUT);
    let log = etcd.log();
    let first: Value = serde_json::from_str(log.lines().next().unwrap_or_default()).expect("JSON");
    assert_eq!(first["msg"], "starting etcd", "{log}");
    assert!(first["etcd-version"].as_str().is_some_and(|text| text.starts_with("3.")), "{log}");
    assert_eq!(first["etch-version"], env!("CARGO_PKG_VERSION"), "{log}");
    let last = format!("clients can connect: etcdctl --endpoints={}", etcd.client_url());
    assert_eq!(messages(&log).last(), Some(&last), "{log}");
}

#[test]
fn a_new_cluster_has_its_version_before_it_serves_clients() {
    let sandbox = Sandbox::new("first-version");
    let etcd = sandbox.single("m").spawn();
    // The request waits in the listen queue, so it is the first that the member serves.
    let ask = || e2e::http::get(etcd.client(), "/version").ok();
    let reply = eventually("the first answer", TIMEOUT, ask);
    assert!(reply.body.contains(r#""etcdcluster":"3."#), "{}", reply.body);
}

#[test]
fn the_first_member_says_that_it_waits_for_the_others() {
    let cluster = Cluster::describe("first-of-three", &[Program::Ours; 3], |_, spec| spec);
    let mut members = vec![cluster.specs()[0].spawn()];
    members[0].wait_log("waiting for a majority: 1 of 3 members", TIMEOUT);
    let log = members[0].log();
    for (number, host) in cluster.hosts().iter().enumerate().skip(1) {
        assert!(log.contains(&format!("\"m{number}=http://{host}:2380\"")), "{log}");
    }
    let is_quiet = |line: &&str| line.contains("\"level\":\"info\"");
    assert_eq!(log.lines().find(|line| !is_quiet(line)), None);

    // Before there is a leader, a missing connection to another member is not logged as an error.
    // As soon as two members have elected a leader, the missing connection to the third one is.
    members.push(cluster.specs()[1].spawn());
    members.iter_mut().for_each(|member| member.wait_ready(TIMEOUT));
    members[0].wait_log("stream is down", TIMEOUT);
    assert!(!messages(&members[0].log()).iter().any(|text| text.contains("2 of 3 members")));
}

#[test]
fn members_of_different_clusters_do_not_flood_the_log() {
    // The cluster ID depends on the cluster token. These two members have different tokens, so they
    // belong to different clusters.
    let cluster = Cluster::describe("two-tokens", &[Program::Ours; 2], |number, spec| {
        spec.set("initial-cluster-token", format!("token-{number}"))
    });
    let members: Vec<Etcd> = cluster.specs().iter().map(Spec::spawn).collect();
    for member in &members {
        // The member logs this message two seconds after its start. By then, the other member has
        // tried to connect about 40 times.
        member.wait_log("waiting for a majority: 1 of 2 members", TIMEOUT);
        let log = member.log();
        let warnings = log.lines().filter(|line| line.contains("refused a request of a peer"));
        let count = warnings.count();
        // The warning about refused requests is logged at most once in ten seconds. There can be
        // more than one if the machine is slow.
        assert!((1..5).contains(&count), "{log}");
    }
}

#[test]
fn a_port_in_use_is_reported_with_its_process() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("port-in-use"));
    let host = addresses.claim();
    let _taken = TcpListener::bind((host, 2379)).expect("bind");
    let spec = Etcd::builder(Program::Ours).member("m", host, directory.path());
    let (exit, log) = spec.run_to_end(TIMEOUT);
    assert_eq!(exit, Exit::Code(1), "{log}");
    let last: Value = serde_json::from_str(log.lines().last().unwrap_or_default()).expect("JSON");
    assert_eq!(last["msg"], "etcd cannot start");
    let start = format!("listen tcp {host}:2379: bind: address already in use; {}", port_user());
    assert!(last["error"].as_str().is_some_and(|text| text.starts_with(&start)), "{last}");
    assert!(!log.contains("discovery"), "{log}");
}

/// Runs a command that ends by itself. The standard error of the command is a terminal. Returns
/// what the command has written to it.
fn on_terminal(mut command: Command) -> String {
    let terminal = openpty(None, None).expect("a terminal");
    let (mut output, stderr) = (File::from(terminal.master), terminal.slave);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr);
    let mut process = command.spawn().expect("start etcd");
    // `command` still has the terminal open. Reading from the terminal ends only when it is closed
    // everywhere.
    drop(command);
    let mut text = Vec::new();
    // When the terminal is closed, reading from it returns an error instead of the end of a file.
    let _ = output.read_to_end(&mut text);
    eventually("the end of etcd", TIMEOUT, || process.try_wait().expect("wait for etcd"));
    String::from_utf8(text).expect("UTF-8").replace("\r\n", "\n")
}

#[test]
fn the_log_is_human_readable_on_a_terminal() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("terminal"));
    let host = addresses.claim();
    // This port is in use, so the server cannot start. Before it notices this, it writes the first
    // lines of its log.
    let _taken = TcpListener::bind((host, 2380)).expect("bind");
    let name = "red\u{1b}[31m\nname";
    let spec = Etcd::builder(Program::Ours).member("m", host, directory.path());
    let spec = spec.set("name", name).set("initial-cluster", "");

    // An empty or dumb `TERM` suggests that a program parses the log.
    for kind in ["", "dumb"] {
        let log = on_terminal(spec.clone().env("TERM", kind).command());
        assert_eq!(messages(&log)[0], "starting etcd");
        assert!(log.contains(r#""snapshot-catchup-entries":5000"#), "{log}");
        assert!(log.contains(r#""pre-vote":true"#), "{log}");
    }

    let spec = spec.env("TERM", "xterm");
    let log = on_terminal(spec.command());
    let lines: Vec<&str> = log.lines().collect();
    assert!(lines[0].contains("Z info  starting etcd etcd-version=3."), "{log}");
    assert!(
        lines[1].contains(" info  Running: args=") && lines[1].contains("red\\u{1b}[31m\\nname")
    );
    assert!(lines.iter().all(|line| line.starts_with("20")), "{log}");
    assert!(!log.contains('\u{1b}'), "{log}");
    let last = lines.last().copied().unwrap_or_default();
    assert!(last.contains(" fatal etcd cannot start error=\"listen tcp "), "{log}");

    // The readable format is only the default for terminals. With any of these settings, the log is
    // written as JSON.
    for (flag, value) in [("log-format", "json"), ("log-outputs", "stderr"), ("logger", "zap")] {
        let log = on_terminal(spec.clone().set(flag, value).command());
        assert_eq!(messages(&log)[0], "starting etcd");
    }
    let log = on_terminal(spec.clone().env("ETCD_LOG_FORMAT", "json").command());
    assert_eq!(messages(&log)[0], "starting etcd");

    // Errors about invalid settings are also written in the readable format.
    let log = on_terminal(spec.set("heartbeat-interval", "0").command());
    assert!(log.contains(" warn  failed to verify flags error=\"--heartbeat-interval"), "{log}");
}

/// The start of the server's message about a port on which this process listens.
pub(crate) fn port_user() -> String {
    if platform::IS_PORTABLE {
        return "another process listens there, which `sudo lsof".to_owned();
    }
    format!("process {} (", std::process::id())
}
