//! Transcripts of every v3 command of `etcdctl`: the commands that a user types, and what Go's
//! `etcdctl` 3.5 prints.
//!
//! Owns:       the transcripts in `etcdctl_v3/`. Their format is described in `transcript.rs`.
//! Invariants: the outputs in the transcripts are those of Go's `etcdctl`, which tests with feature
//!             `real` check. Our `etcdctl` must print the same. Where it does not, the transcript
//!             contains both outputs and the reason. Outputs may differ between two runs only in
//!             the parts that `normal.rs` replaces.
//! Source:     etcdctl-v3.md.
//!
//! `ETCH_BLESS=1 cargo test -p e2e --features real --test e2e -- etcdctl_v3::` writes the current
//! outputs into the transcripts. Check the diff afterwards.

mod hard_cases;
mod mistakes;
mod normal;
mod transcript;

use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use e2e::etcd::{client_url, peer_url};
use e2e::etcdctl::run;
use e2e::{Addresses, Cluster, Exit, Program, Shell};
use normal::Normal;
use transcript::{Output, Transcript};

/// Maximum time for a command of a transcript.
const PATIENCE: Duration = Duration::from_secs(60);
/// Shell functions that the commands of the transcripts call.
const PRELUDE: &str = include_str!("etcdctl_v3/prelude.sh");

/// Defines a module of tests for each transcript. The test `ours` runs our client with our server.
/// The other tests need Go's programs.
macro_rules! transcripts {
    ($($name:ident),* $(,)?) => {$(
        mod $name {
            use super::{Program, check};

            #[test]
            fn ours() {
                check(stringify!($name), Program::Ours, Program::OurEtcdctl);
            }

            #[cfg(feature = "real")]
            #[test]
            fn ours_with_go_server() {
                check(stringify!($name), Program::GoEtcd351, Program::OurEtcdctl);
            }

            #[cfg(feature = "real")]
            #[test]
            fn go() {
                check(stringify!($name), Program::GoEtcd351, Program::GoEtcdctl351);
            }
        }
    )*};
}

// This transcript needs `curl`.
#[cfg(feature = "real")]
transcripts!(alarms);
transcripts!(auth, cluster, keys, leases, locks, maintenance, members, program, txn, watch);

/// `first N` kills its command after N lines. Whatever the command prints or returns after them
/// would race with the signal.
#[test]
fn no_command_races_with_its_end() {
    let mut checked = 0;
    for entry in std::fs::read_dir(folder()).expect("list the transcripts") {
        let name = entry.expect("list the transcripts").file_name();
        let Some(name) = name.to_str().and_then(|name| name.strip_suffix(".txt")) else { continue };
        for step in read(name).steps {
            let mut words = step.command.split(' ').skip_while(|word| *word != "first");
            let Some(Ok(lines)) = words.nth(1).map(str::parse::<usize>) else { continue };
            for Output { stdout, stderr, code } in [step.expected(true), step.expected(false)] {
                let is_killed = stdout.lines().count() >= lines || stdout.contains("HELP");
                assert!(!is_killed || (*code == 0 && stderr.is_empty()), "$ {}", step.command);
                checked += 1;
            }
        }
    }
    assert!(checked > 0);
}

fn folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/e2e/etcdctl_v3")
}

fn file(name: &str) -> PathBuf {
    folder().join(format!("{name}.txt"))
}

fn read(name: &str) -> Transcript {
    Transcript::parse(&std::fs::read_to_string(file(name)).expect("read the transcript"))
}

/// Runs the commands of a transcript and compares their outputs with the expected ones. If
/// `ETCH_BLESS` is set, writes the outputs into the transcript instead.
#[track_caller]
fn check(name: &str, server: Program, client: Program) {
    let mut transcript = read(name);
    let is_go = client == Program::GoEtcdctl351;
    let outputs = outputs(name, &transcript, server, client);
    if std::env::var_os("ETCH_BLESS").is_some() {
        transcript.set_outputs(outputs, is_go);
        std::fs::write(file(name), transcript.to_string()).expect("write the transcript");
        return;
    }
    let mut wrong = String::new();
    for (step, found) in transcript.steps.iter().zip(&outputs) {
        let expected = step.expected(is_go);
        if expected != found {
            let _ = write!(wrong, "$ {}\n{expected}--- printed:\n{found}\n", step.command);
        }
    }
    assert!(wrong.is_empty(), "{name}, {} steps\n{wrong}", outputs.len());
}

fn outputs(name: &str, transcript: &Transcript, server: Program, client: Program) -> Vec<Output> {
    let servers = vec![server; transcript.members];
    let cluster = Cluster::start_with(&format!("etcdctl-{name}"), &servers, |_, spec| spec);
    let others = Addresses::new();
    let (spare, dead) = (others.claim(), others.claim());
    let members = cluster.hosts().iter().zip(["m0", "m1", "m2"]);
    let names = members.chain([(&spare, "spare"), (&dead, "dead")]);
    let names = names.map(|(host, name)| (host.to_string(), name));
    let endpoints = cluster.endpoints();
    let home = cluster.directory().join("home");
    let mut typist = Typist::new(home, client, &endpoints.join(","), names);
    for (number, endpoint) in endpoints.iter().enumerate() {
        typist.shell.export(&format!("E{number}"), endpoint);
    }
    typist.shell.export("SPARE", &peer_url(spare));
    typist.shell.export("DEAD", &client_url(dead));
    transcript.steps.iter().map(|step| typist.type_in(&step.command)).collect()
}

/// Runs command lines in a shell, and replaces the parts of their outputs that differ from run to
/// run.
struct Typist {
    shell: Shell,
    normal: Normal,
}

impl Typist {
    fn new(
        home: PathBuf,
        client: Program,
        endpoints: &str,
        names: impl IntoIterator<Item = (String, &'static str)>,
    ) -> Self {
        let names = names.into_iter().map(|(host, name)| (host, name.to_owned()));
        Self { shell: Shell::new(home, client, endpoints), normal: Normal::new(names.collect()) }
    }

    fn type_in(&mut self, command: &str) -> Output {
        let line = format!("exec > .stdout 2> .stderr\n{PRELUDE}\n{command}");
        let code = match run(self.shell.command(&line), "", PATIENCE).exit {
            Exit::Code(code) => code,
            Exit::Signal(signal) => panic!("$ {command}\nended by signal {signal}"),
        };
        let home = self.shell.home();
        let read = |file: &str| std::fs::read(home.join(file)).expect("read the output");
        Output {
            stdout: self.normal.stdout(&read(".stdout")),
            stderr: self.normal.stderr(&read(".stderr")),
            code,
        }
    }
}
