//! Tests tutorials: types the commands in a document's `console` blocks into a shell, and compares
//! their output with the output in the document.
//!
//! Owns:       the format of such documents, and `original.md`, which is the complete classic v2
//!             tutorial.
//! Invariants: only the values that `normal` replaces may differ: times, indexes, the leader, and
//!             parts whose order is undefined. The cluster uses the configuration file in the
//!             document.
//! Source:     api-v2.md 9.
//!
//! With `ETCH_BLESS=1`, outputs that differ are written to the document. Check the changes with
//! `git diff` afterwards.

mod console;
mod machines;
mod normal;
mod session;
mod site;

use std::fmt::Write as _;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;

use console::Document;
use e2e::etcd::{START_PATIENCE, variable_of};
use e2e::{Addresses, Etcd, Program, TempDir};
use session::Session;
use site::Site;

/// The classic v2 tutorial, and our own tutorial in English. The Chinese version of our tutorial
/// has the same commands, so it is not tested separately.
const ORIGINAL: &str = "crates/testing/e2e/tests/e2e/tutorial/original.md";
const ENGLISH: &str = "docs/guides/tutorial.md";
const CHINESE: &str = "docs/guides/tutorial.zh-CN.md";

/// Steps of the tutorials in which Debian's client 3.4.23 has a bug, each with an explanation.
/// Debian's server executes these steps correctly.
const FAULTS_OF_DEBIAN: &[(&str, &str)] = &[
    (
        "exec-watch testdir/testkey -- sh -c 'ls'",
        "takes the last word for the key unless a flag stands before the key (api-v2.md 6.7)",
    ),
    ("snapshot save /data/three.db", "takes one endpoint only"),
    ("snapshot status /data/three.db", "has not saved it"),
];

#[test]
fn original_with_our_programs() {
    follow(ORIGINAL, Program::Ours, Program::OurEtcdctl);
}

/// Runs the classic tutorial as users typed it when it was written: without the variable
/// `ETCDCTL_API`.
#[test]
fn original_without_a_variable() {
    follow_without_api(ORIGINAL);
}

#[cfg(feature = "real")]
#[test]
fn original_with_debians_client() {
    follow(ORIGINAL, Program::Ours, Program::GoEtcdctl34);
}

#[cfg(feature = "real")]
#[test]
fn original_with_debians_programs() {
    follow(ORIGINAL, Program::GoEtcd34, Program::GoEtcdctl34);
}

#[test]
fn ours_in_english() {
    follow(ENGLISH, Program::Ours, Program::OurEtcdctl);
}

#[test]
fn ours_in_chinese_has_the_same_commands() {
    let [english, chinese] = [ENGLISH, CHINESE].map(|path| Document::parse(&read(path)));
    assert!(!english.steps().is_empty());
    assert_eq!(english.settings(), chinese.settings());
    for (english, chinese) in english.steps().iter().zip(chinese.steps()) {
        assert_eq!(english.command, chinese.command);
        assert_eq!(english.output, chinese.output, "$ {}", english.command);
    }
    assert_eq!(english.steps().len(), chinese.steps().len());
}

/// Tests a unit file from old packages. It sets three options twice, and systemd waits until the
/// server reports that it is ready.
#[test]
fn old_unit_file_starts_the_server() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("unit"));
    let socket = UnixDatagram::bind(directory.join("notify")).expect("bind a socket");
    socket.set_read_timeout(Some(START_PATIENCE)).expect("set a time-out");
    let mut spec = Etcd::builder(Program::Ours).member("old", addresses.claim(), directory.path());
    for option in ["name", "data-dir", "listen-client-urls"] {
        let value = spec.setting(option).expect("it is set").to_owned();
        spec = spec.env(&variable_of(option), value);
    }
    let etcd = spec.env("NOTIFY_SOCKET", directory.join("notify").to_string_lossy()).spawn();
    let mut message = [0; 64];
    let size = socket.recv(&mut message).expect("a message");
    assert_eq!(&message[..size], b"READY=1");
    assert!(etcd.is_healthy());
}

/// Runs the commands of the document at `path` with this server and this client.
#[track_caller]
fn follow(path: &str, server: Program, client: Program) {
    let text = read(path);
    let document = Document::parse(&text);
    let site = Site::start(server, &document.settings());
    let is_left_out = |command: &str| {
        let is_fault = FAULTS_OF_DEBIAN.iter().any(|(at, _)| command.ends_with(at));
        let needs_curl = command.starts_with("curl ") && !cfg!(feature = "real");
        needs_curl || is_fault && client == Program::GoEtcdctl34
    };
    // The classic tutorial sleeps exactly as long as its keys live, which no server can keep to.
    let mut session = Session::new(&site, client).sleeping(path != ORIGINAL);
    let outputs = session.run(&document, &|step| is_left_out(&step.command));
    compare(path, &text, &document, &outputs);
}

/// Runs the commands of the document at `path` with our server and our client, but without the
/// variable that chooses the API.
#[track_caller]
fn follow_without_api(path: &str) {
    let text = read(path);
    let document = Document::parse(&text);
    let site = Site::start(Program::Ours, &document.settings());
    let is_first_key = |step: &&console::Step| step.command.contains("etcdctl set ");
    let first_key = document.steps().iter().find(is_first_key).expect("a key is set").line;
    // As long as no key exists in either API, our client uses v3 for `member list` (decision 0042).
    // Its output then differs from that in the document, so the command is skipped.
    let is_left_out = |step: &console::Step| {
        let is_list = step.line < first_key && step.command == "etcdctl member list";
        is_list || step.command.starts_with("curl ") && !cfg!(feature = "real")
    };
    let outputs =
        Session::new(&site, Program::OurEtcdctl).without_api().run(&document, &is_left_out);
    compare(path, &text, &document, &outputs);
}

#[track_caller]
fn compare(path: &str, text: &str, document: &Document, outputs: &[Option<String>]) {
    let mut wrong = String::new();
    for (step, found) in document.steps().iter().zip(outputs) {
        let Some(found) = found else { continue };
        if !normal::is_same(&step.command, &step.output, found) {
            let (number, command, expected) = (step.line, &step.command, &step.output);
            let _ =
                writeln!(wrong, "{path}:{number}: $ {command}\n{expected}--- printed:\n{found}");
        }
    }
    if std::env::var_os("ETCH_BLESS").is_some() {
        std::fs::write(full(path), document.with_outputs(text, outputs)).expect("write");
    } else {
        assert!(wrong.is_empty(), "{} steps\n{wrong}", outputs.len());
    }
}

fn full(path: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../..").join(path)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(full(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}
