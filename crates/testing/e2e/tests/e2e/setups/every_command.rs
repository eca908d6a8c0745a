//! Runs every command of `etcdctl` and `etcdutl` on the tutorial's cluster: while it is healthy, and
//! with a member stopped.

use std::collections::BTreeSet;

use e2e::{Program, Setup};

use super::{id_of, make_leader, start};

/// The commands and their results. The file describes its notation.
const CASES: &str = include_str!("every_command.txt");
/// An example of each command, which `manual::reference` keeps complete.
const EXAMPLES: &str = include_str!("../manual/reference/examples.txt");

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Healthy,
    OneStopped,
}

/// A shell line with its expected result.
struct Case {
    line: &'static str,
    code: i32,
    /// A part of standard output or standard error.
    text: &'static str,
}

fn cases(state: State) -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    for line in CASES.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(line) = line.strip_prefix("$ ") {
            cases.push(Case { line, code: 0, text: "" });
            continue;
        }

        let result = match line.strip_prefix("stopped: ") {
            Some(_) if state == State::Healthy => continue,
            Some(result) => result,
            None => line,
        };
        let (code, text) = result.split_once(' ').unwrap_or((result, ""));
        let case = cases.last_mut().expect("a result follows its command");
        case.code = code.parse().expect("an exit code");
        case.text = text;
    }
    cases
}

#[test]
fn every_command_works_on_the_healthy_cluster() {
    run_all(State::Healthy);
}

#[test]
fn every_command_works_or_names_the_stopped_member() {
    run_all(State::OneStopped);
}

fn run_all(state: State) {
    Setup::tutorial(|| {
        let mut site = start("every-command", Program::Ours);
        let third = id_of(&mut site, 2);
        // The leader, which also writes the archive, is on another machine than the shell.
        let second = make_leader(&mut site, 1);
        site.wait_for("etcdctl archive status", "writer       m1");
        site.ok(&format!("SECOND={second} THIRD={third}"));
        if state == State::OneStopped {
            site.cluster.member_mut(2).kill9();
        }

        let mut failures = Vec::new();
        for Case { line, code, text } in cases(state) {
            let output = site.run(line);
            let has_text = output.stdout.contains(text) || output.stderr.contains(text);
            if output.code != code || !has_text {
                // Printed at once, because a later command may hang as a consequence.
                eprintln!("$ {line}\nexpected code {code} and {text:?}:\n{output}");
                failures.push(line);
            }
        }
        assert!(failures.is_empty(), "{failures:#?}");
    });
}

#[test]
fn no_command_is_missing() {
    let groups: BTreeSet<&str> = "lease member endpoint alarm snapshot archive downgrade service \
                                  auth user role check limit cert"
        .split_whitespace()
        .collect();
    let lines: Vec<&str> = cases(State::Healthy).iter().map(|case| case.line).collect();

    for example in EXAMPLES.lines().filter(|example| !example.starts_with("etcd ")) {
        let example = example.replace("ETCDCTL_API=2 etcdctl", "v2");
        let words: Vec<&str> = example.split(' ').collect();
        let length = if groups.contains(words[1]) { 3 } else { 2 };
        let command = format!("{} ", words[..length].join(" "));
        assert!(lines.iter().any(|line| format!("{line} ").contains(&command)), "no {command}");
    }
}
