//! Follows the guides to service discovery, which are [transcripts](e2e::transcripts), with
//! their ports and paths. Needs root, dig, curl, Python, and Debian's HAProxy and nginx.

use std::time::Instant;

use e2e::transcripts::{Action, Output, Side, Step, Terminal, Transcript, is_equal};
use e2e::{Program, Shell, TIMEOUT, TempDir, eventually};

#[test]
fn the_services_guide_works_as_printed() {
    follow("docs/guides/services.md");
}

#[test]
fn the_load_balancing_guide_works_as_printed() {
    follow("docs/guides/load-balancing.md");
}

#[test]
fn the_leader_election_guide_works_as_printed() {
    follow("docs/guides/leader-election.md");
}

#[test]
fn the_haproxy_and_nginx_templates_work() {
    follow("manual/examples/resources.txt");
}

#[track_caller]
fn follow(path: &str) {
    let directory = TempDir::new("guide");
    let shell = Shell::new(directory.join("shell"), Program::OurEtcdctl, "");
    let examples = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples");
    std::os::unix::fs::symlink(examples, shell.home().join("examples")).expect("make a link");
    let mut terminal = Terminal::isolated(&shell);
    terminal.type_in("unset ETCDCTL_ENDPOINTS", "");
    let run = |step: &Step| match step.action {
        Action::Start => {
            terminal.type_in(&format!("begin {}", step.command), "");
            None
        }
        Action::Finish => Some(ask(&mut terminal, "cat out", &step.output)),
        Action::Run if step.output != Output::default() => {
            Some(ask(&mut terminal, &step.command, &step.output))
        }
        Action::Run => {
            // Output of background jobs is not part of the page.
            let Output { code, stderr, .. } = terminal.type_in(&step.command, "");
            (code != 0).then(|| Output { code, stderr, ..Output::default() })
        }
    };
    Transcript::read(path).check(Side::Ours, run, is_equal);
}

/// Repeats a command until it prints what is expected, as a reader does who has typed it too
/// early. In these pages, each command that has an output only reads.
fn ask(terminal: &mut Terminal, command: &str, expected: &Output) -> Output {
    // After the deadline the last output is returned, so that the report shows the difference.
    let deadline = Instant::now() + TIMEOUT;
    eventually(command, TIMEOUT * 2, || {
        Some(terminal.type_in(command, "")).filter(|it| it == expected || Instant::now() > deadline)
    })
}
