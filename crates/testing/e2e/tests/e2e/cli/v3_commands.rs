//! Transcripts of every v3 command of `etcdctl`: the commands that a user types, and what Go's
//! `etcdctl` 3.5 prints.
//!
//! Owns:       the transcripts in `v3_commands/`.
//! Invariants: the outputs in the transcripts are those of Go's `etcdctl`, which tests with feature
//!             `real` check. Our `etcdctl` must print the same. Where it does not, the transcript
//!             contains both outputs and the reason. Outputs may differ between two runs only in
//!             the parts that `normal.rs` replaces.
//! Source:     Go's etcdctl.
//!
//! Each command runs in a subshell. `E0`, `E1` and so on are the client URLs of the members, `DEAD`
//! is a client URL on which nobody listens, and `SPARE` a peer URL for one more member. The setting
//! `members` is the size of the cluster.

mod normal;

use e2e::etcd::{client_url, peer_url};
use e2e::transcripts::{Output, Side, Step, Terminal, Transcript, is_equal};
use e2e::{Addresses, Cluster, Program, Shell};

use normal::Normal;

/// Defines a module of tests for each transcript. The first test runs our client with our server.
/// The other tests need Go's programs.
macro_rules! transcripts {
    ($($name:ident),* $(,)?) => {$(
        mod $name {
            use super::{Program, check};

            #[test]
            fn output_matches_the_transcript() {
                check(stringify!($name), Program::Ours, Program::OurEtcdctl);
            }

            #[cfg(feature = "real")]
            #[test]
            fn output_matches_with_a_go_server() {
                check(stringify!($name), Program::GoEtcd351, Program::OurEtcdctl);
            }

            #[cfg(feature = "real")]
            #[test]
            fn output_matches_on_go() {
                check(stringify!($name), Program::GoEtcd351, Program::GoEtcdctl351);
            }
        }
    )*};
}

// This transcript needs `curl`.
#[cfg(feature = "real")]
transcripts!(alarms);
transcripts!(auth, cluster, keys, leases, locks, maintenance, members, program, txn, watch);

#[track_caller]
fn check(name: &str, server: Program, client: Program) {
    let transcript = Transcript::read(&format!("cli/v3_commands/{name}.txt"));
    let side = if client == Program::OurEtcdctl { Side::Ours } else { Side::Go };
    let members = transcript.settings.iter().find(|(name, _)| name == "members");
    let members = members.map_or(1, |(_, count)| count.parse().expect("a number of members"));
    let cluster = Cluster::start(&format!("etcdctl-{name}"), server, members);
    let others = Addresses::new();
    let (spare, dead) = (others.claim(), others.claim());
    let members = cluster.hosts().iter().zip(["m0", "m1", "m2"]);
    let names = members.chain([(&spare, "spare"), (&dead, "dead")]);
    let mut normal =
        Normal::new(names.map(|(host, name)| (host.to_string(), name.into())).collect());
    let endpoints = cluster.endpoints();
    let mut shell = Shell::new(cluster.directory().join("home"), client, &endpoints.join(","));
    for (number, endpoint) in endpoints.iter().enumerate() {
        shell.export(&format!("E{number}"), endpoint);
    }
    shell.export("SPARE", &peer_url(spare));
    shell.export("DEAD", &client_url(dead));
    let mut terminal = Terminal::open(&shell);
    let run = |step: &Step| {
        assert!(!races_with_its_end(step, side), "$ {}", step.command);
        if cluster.members().len() > 1 {
            cluster.wait_applied();
        }
        let Output { stdout, stderr, code } =
            terminal.type_for_bytes(&format!("(\n{}\n)", step.command), &step.input);
        Some(Output { stdout: normal.stdout(&stdout), stderr: normal.stderr(&stderr), code })
    };
    transcript.check(side, run, is_equal);
}

/// `first N` kills its command after N lines. Whatever the command prints or returns after them
/// would race with the signal.
fn races_with_its_end(step: &Step, side: Side) -> bool {
    let mut arguments = step.command.split(' ').skip_while(|word| *word != "first");
    let Some(Ok(lines)) = arguments.nth(1).map(str::parse::<usize>) else { return false };
    let Output { stdout, stderr, code } = step.expected(side);
    let is_killed = stdout.lines().count() >= lines || stdout.contains("HELP");
    is_killed && (*code != 0 || !stderr.is_empty())
}
