//! Follows the tutorials and guides that are [transcripts](e2e::transcripts).
//!
//! Owns:       `original.md`, which is the complete classic v2 tutorial.
//! Invariants: only the values that `normal` replaces may differ: times, indexes, the leader, and
//!             parts whose order is undefined. The cluster uses the configuration file in the
//!             document, or else has one member.
//! Source:     etcdctl 3.4.

mod machines;
mod normal;
mod session;
mod site;

use std::os::unix::net::UnixDatagram;

use e2e::etcd::{START_TIMEOUT, variable_of};
use e2e::transcripts::{Side, Step, Transcript};
use e2e::{Program, Sandbox};

use session::Session;
use site::Site;

/// The classic v2 tutorial, and our own tutorial in English. The Chinese version of our tutorial
/// has the same commands, so it is not tested separately.
const ORIGINAL: &str = "manual/tutorial/original.md";
const ENGLISH: &str = "docs/guides/tutorial-v2.md";
const CHINESE: &str = "docs/guides/tutorial-v2.zh-CN.md";
/// The start of a command that sets the variable for choosing the API.
const API: &str = "ETCDCTL_API=";
/// The members of the classic tutorial.
const ADDRESSES: [(&str, &str); 3] = [
    ("2d2e457c6a1a76cb", "172.16.0.8"),
    ("56e0b6dad4c53d42", "172.16.0.14"),
    ("d2d2e9fc758e6790", "172.16.0.17"),
];

/// Steps of the tutorials in which Debian's client 3.4.23 has a bug, each with an explanation.
/// Debian's server executes these steps correctly.
const FAULTS_OF_DEBIAN: &[(&str, &str)] = &[
    (
        "exec-watch testdir/testkey -- sh -c 'ls'",
        "takes the last word for the key unless a flag stands before the key",
    ),
    ("snapshot save /data/three.db", "takes one endpoint only"),
    ("snapshot status /data/three.db", "has not saved it"),
];

#[test]
fn the_classic_v2_tutorial_works() {
    follow(Transcript::read(ORIGINAL), Program::Ours, Program::OurEtcdctl);
}

/// Runs the classic tutorial as users typed it when it was written: without the variable
/// `ETCDCTL_API`.
#[test]
fn the_classic_v2_tutorial_works_without_setting_etcdctl_api() {
    let mut page = Transcript::read(ORIGINAL);
    let first_key = page.steps.iter().find(|step| step.command.contains("etcdctl set "));
    let first_key = first_key.expect("a key is set").line;
    // As long as no key exists in either API, our client uses v3 for `member list` (decision 0042).
    page.steps.retain(|step| step.line >= first_key || step.command != "etcdctl member list");
    page.steps.retain(|step| !step.command.starts_with(&format!("export {API}")));
    for step in &mut page.steps {
        if let Some((_, rest)) = step.command.strip_prefix(API).and_then(|it| it.split_once(' ')) {
            step.command = rest.to_owned();
        }
    }
    follow(page, Program::Ours, Program::OurEtcdctl);
}

#[cfg(feature = "real")]
#[test]
fn the_classic_v2_tutorial_works_with_the_go_client() {
    follow(Transcript::read(ORIGINAL), Program::Ours, Program::GoEtcdctl34);
}

#[cfg(feature = "real")]
#[test]
fn the_classic_v2_tutorial_works_on_go() {
    let mut page = Transcript::read(ORIGINAL);
    // Go's server may stop before it responds to its own removal. With `--no-sync`, the client uses
    // the first member, which stays, instead of a random one.
    for step in &mut page.steps {
        step.command = step.command.replace("member remove", "--no-sync member remove");
    }
    follow(page, Program::GoEtcd34, Program::GoEtcdctl34);
}

#[test]
fn the_v2_tutorial_works_as_printed() {
    follow(Transcript::read(ENGLISH), Program::Ours, Program::OurEtcdctl);
}

#[test]
fn the_chinese_v2_tutorial_has_the_same_commands() {
    let [english, chinese] = [ENGLISH, CHINESE].map(Transcript::read);
    assert_eq!(english.settings, chinese.settings);
    for (english, chinese) in english.steps.iter().zip(&chinese.steps) {
        assert_eq!((&english.command, &english.output), (&chinese.command, &chinese.output));
    }
    assert_eq!(english.steps.len(), chinese.steps.len());
}

/// The setting would leave the v2 keys open to everybody after `auth enable`.
#[test]
fn the_v2_tutorial_does_not_set_enable_v2() {
    assert!(Transcript::read(ENGLISH).settings.iter().all(|(name, _)| name != "ETCD_ENABLE_V2"));
}

#[test]
fn the_v3_tutorial_works_as_printed() {
    follow(Transcript::read("docs/guides/tutorial-v3.md"), Program::Ours, Program::OurEtcdctl);
}

/// Tests a unit file from old packages. It sets three options twice, and systemd waits until the
/// server reports that it is ready.
#[test]
fn an_old_systemd_unit_starts_the_server() {
    let sandbox = Sandbox::new("unit");
    let socket = UnixDatagram::bind(sandbox.directory.join("notify")).expect("bind a socket");
    socket.set_read_timeout(Some(START_TIMEOUT)).expect("set a time-out");
    let mut spec = sandbox.single("old");
    for option in ["name", "data-dir", "listen-client-urls"] {
        let value = spec.setting(option).expect("it is set").to_owned();
        spec = spec.env(&variable_of(option), value);
    }
    let etcd =
        spec.env("NOTIFY_SOCKET", sandbox.directory.join("notify").to_string_lossy()).spawn();
    let mut message = [0; 64];
    let size = socket.recv(&mut message).expect("a message");
    assert_eq!(&message[..size], b"READY=1");
    assert!(etcd.is_healthy());
}

/// Runs the commands of a document with this server and this client.
#[track_caller]
fn follow(mut page: Transcript, server: Program, client: Program) {
    page.steps.retain(|Step { command, .. }| {
        let is_fault = FAULTS_OF_DEBIAN.iter().any(|(at, _)| command.ends_with(at));
        let needs_curl = command.starts_with("curl ") && !cfg!(feature = "real");
        !(needs_curl || is_fault && client == Program::GoEtcdctl34)
    });
    let site = Site::start(server, &page.settings);
    let is_v3 = page.path.ends_with("tutorial-v3.md");
    let metric = if is_v3 { site::V3_WATCHERS } else { site::V2_WATCHERS };
    // The classic tutorial sleeps for exactly the TTL of its keys, and no server is that punctual.
    let mut session = Session::new(&site, client, metric, !page.path.ends_with(ORIGINAL));
    page.check(
        Side::Ours,
        |step| session.run(step),
        |step, expected, found| {
            let mut expected = expected.stdout.clone();
            if client == Program::OurEtcdctl && step.command.ends_with("cluster-health") {
                expected = expected.lines().map(with_own_address).collect();
            }
            normal::is_same(&step.command, &expected, &found.stdout)
        },
    );
}

/// In the classic tutorial, Go's `cluster-health` asks the local member three times. Ours asks each.
fn with_own_address(line: &str) -> String {
    let member = ADDRESSES.iter().find(|(id, _)| line.contains(id));
    let address = member.map_or("127.0.0.1", |(_, address)| address);
    line.replace("127.0.0.1", address) + "\n"
}
