//! Tests common client libraries. For each library there is a program that uses all functions of
//! the library for keys, watches, leases, locks and auth, while members are killed and restarted.
//!
//! Owns:       the members of the cluster. The test kills and starts them when the client program
//!             requests it.
//! Uses:       the programs in `tests/clients/`. They also run against Go's server,
//!             which shows that they expect the right behaviour.
//! Invariants: if a client program fails or does not end in time, the test fails and prints the
//!             program's output.
//! Source:     docs/reference/README.md.

mod applications;
mod credentials;
mod issued;

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use e2e::etcd::{STOP_TIMEOUT, Spec};
use e2e::{Cluster, Program};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// Maximum time for a client program to end, even on a busy machine.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(360);
/// Maximum time to wait for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn the_python_etcd_library_works() {
    run("clients-v2", Program::Ours, &python("v2_keys.py"));
}

#[test]
fn the_python_etcd_library_works_on_go() {
    run("clients-v2-go", Program::GoEtcd34, &python("v2_keys.py"));
}

#[test]
fn the_python_etcd3_library_works() {
    run("clients-v3", Program::Ours, &python("v3_keys.py"));
}

#[test]
fn the_python_etcd3_library_works_on_go() {
    run("clients-v3-go", Program::GoEtcd351, &python("v3_keys.py"));
}

#[test]
fn grpcio_works_with_three_addresses() {
    run("clients-addresses", Program::Ours, &python("v3_addresses.py"));
}

#[test]
fn the_node_etcd_library_works() {
    run("clients-node", Program::Ours, &node("v2_keys.js"));
}

#[test]
fn the_node_etcd_library_works_on_go() {
    run("clients-node-go", Program::GoEtcd34, &node("v2_keys.js"));
}

#[test]
fn the_rust_etcd_client_library_works() {
    run("clients-rust", Program::Ours, &[Program::ClientsRust.path()]);
}

#[test]
fn the_rust_etcd_client_library_works_on_go() {
    run("clients-rust-go", Program::GoEtcd351, &[Program::ClientsRust.path()]);
}

/// The path of a file or directory in `tests/clients/`.
fn source(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../../tests/clients").join(name)
}

/// The program and the argument that run a Python script.
fn python(script: &str) -> [PathBuf; 2] {
    [Program::ClientsPython.path(), source("python").join(script)]
}

fn node(script: &str) -> [PathBuf; 2] {
    [Program::ClientsNode.path(), source("node").join(script)]
}

/// Runs a client program against members whose elections are quick enough for leases of 2 seconds.
#[track_caller]
fn run(label: &str, server: Program, arguments: &[PathBuf]) {
    run_with(label, server, arguments, |spec| {
        let spec = spec.set("heartbeat-interval", "50").set("election-timeout", "500");
        // The client programs rely on a v2 event history that is as long as that of Go's servers.
        if spec.runs(Program::Ours) { spec.set("v2-history-events", "1000") } else { spec }
    });
}

/// Starts a cluster of three members, and a client program for it. Kills and starts members as the
/// program requests, until the program ends successfully.
#[track_caller]
fn run_with(label: &str, server: Program, arguments: &[PathBuf], adjust: impl Fn(Spec) -> Spec) {
    let mut cluster =
        Cluster::start_with(label, &[server; 3], |_, spec| adjust(spec.set("bcrypt-cost", "4")));
    let _ = cluster.wait_leader(LEADER_TIMEOUT);
    let errors = cluster.directory().join("program.stderr");
    let mut program = ClientProgram::start(&cluster, arguments, &errors);
    let deadline = Instant::now() + PROGRAM_TIMEOUT;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        match program.lines.recv_timeout(left) {
            Ok(line) => program.execute(&mut cluster, line),
            Err(RecvTimeoutError::Disconnected) => break,
            Err(RecvTimeoutError::Timeout) => {
                panic!("still running:\n{}", program.received(&errors))
            }
        }
    }
    let status = program.child.wait().expect("wait for the program");
    assert!(status.success(), "{status}:\n{}", program.received(&errors));
    assert!(!program.output.is_empty(), "the program printed nothing");
}

/// A running client program and its output so far.
struct ClientProgram {
    child: Child,
    responses: ChildStdin,
    lines: Receiver<String>,
    output: Vec<String>,
}

impl ClientProgram {
    #[track_caller]
    fn start(cluster: &Cluster, arguments: &[PathBuf], errors: &std::path::Path) -> Self {
        let addresses = cluster.members().iter().map(|member| member.client().to_string());
        let mut child = Command::new(&arguments[0])
            .args(&arguments[1..])
            .args(addresses)
            // Without this variable, Python would write compiled files into the repository.
            .env("PYTHONDONTWRITEBYTECODE", "1")
            // Node.js needs this variable to find its libraries, because they are not beside the
            // script.
            .env("NODE_PATH", arguments[0].with_file_name("node_modules"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(errors).expect("create the file for errors"))
            .spawn()
            .unwrap_or_else(|error| panic!("start {}: {error}", arguments[0].display()));
        let responses = child.stdin.take().expect("a pipe");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    break;
                }
            }
        });
        Self { child, responses, lines, output: Vec::new() }
    }

    /// Kills or starts a member if this line of the program's output requests it. All other lines
    /// are only stored.
    #[track_caller]
    fn execute(&mut self, cluster: &mut Cluster, line: String) {
        let arguments: Vec<&str> = line.split_whitespace().collect();
        let number = match arguments[..] {
            ["kill", "leader"] => Some(cluster.wait_leader(LEADER_TIMEOUT)),
            ["kill" | "start", number] => Some(number.parse().expect("number of a member")),
            _ => None,
        };
        if let Some(number) = number {
            let member = cluster.member_mut(number);
            if arguments[0] == "kill" {
                member.kill9()
            } else {
                member.restart()
            }
            // Writing fails if the program has ended in the meantime. The test notices that later
            // by the exit status.
            let _ = writeln!(self.responses, "done {number}");
        }
        self.output.push(line);
    }

    fn received(&self, errors: &std::path::Path) -> String {
        let errors = std::fs::read(errors).unwrap_or_default();
        format!("{}\n{}", self.output.join("\n"), String::from_utf8_lossy(&errors))
    }
}

impl Drop for ClientProgram {
    fn drop(&mut self) {
        // If the test has failed, the client program may still run. It gets time to stop the
        // processes that it has started.
        if let (Ok(None), Ok(id)) = (self.child.try_wait(), i32::try_from(self.child.id())) {
            let _ = kill(Pid::from_raw(id), Signal::SIGTERM);
            while self.lines.recv_timeout(STOP_TIMEOUT).is_ok() {}
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
