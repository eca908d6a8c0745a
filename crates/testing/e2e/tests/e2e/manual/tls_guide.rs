//! Follows the TLS guide, which is a [transcript](e2e::transcripts).
//!
//! Each member has a machine of its own, and only a copy of its own directory. From the first healthy
//! `doctor` on, a client with its own copy sends requests to the members, without retries.

use std::fmt::Write as _;

use e2e::machine::{Machine, command_on};
use e2e::transcripts::{Side, Step, Terminal, Transcript};
use e2e::{Addresses, Program, Setup, Shell, TempDir};

/// The addresses on which the guide listens. The test replaces them by its own.
const HOSTS: [&str; 4] = ["127.0.0.11", "127.0.0.12", "127.0.0.13", "127.0.0.14"];

#[test]
fn the_commands_work_as_printed_and_fail_no_request() {
    Setup::tutorial(|| {
        let (addresses, directory) = (Addresses::new(), TempDir::new("tls-guide"));
        let hosts = HOSTS.map(|host| (host, addresses.claim()));
        let _machines = hosts.map(|(_, address)| Machine::create(address));

        let shell = Shell::new(directory.join("shell"), Program::OurEtcdctl, "");
        let mut terminal = Terminal::open(&shell);
        let mut functions = include_str!("tls_guide.sh").to_owned();
        for (number, (_, address)) in (1..).zip(hosts) {
            let enter = command_on(Some(address), "");
            let option = enter.get_args().next().expect("the namespace").display();
            let _ = writeln!(functions, "enter_m{number}={option} host_m{number}={address}");
        }
        succeed(&mut terminal, &functions);

        let run = |step: &Step| {
            let here =
                |text: String, (host, own): &(&str, _)| text.replace(host, &format!("{own}"));
            let command = hosts.iter().fold(step.command.clone(), here);
            // A cluster takes a new member only after five seconds of running.
            let command = command.replace("etcdctl member add", "retry etcdctl member add");

            if command.contains("etcdctl doctor") {
                succeed(&mut terminal, "wait_until_healthy && start_load");
            }
            if command.contains("cert revoke") {
                succeed(&mut terminal, "start_watch_of alice");
            }
            Some(terminal.type_in(&stopping_at_errors(&command), ""))
        };
        Transcript::read("docs/guides/tls.md")
            .check(Side::Ours, run, |_, _, found| found.code == 0);

        succeed(&mut terminal, "wait_until_healthy && check_outcome");
    });
}

#[track_caller]
fn succeed(terminal: &mut Terminal, command: &str) {
    let output = terminal.type_in(command, "");
    assert_eq!(output.code, 0, "{command}\n{output}");
}

/// Makes a block end at its first failing line. `set -e` would end the terminal too.
fn stopping_at_errors(block: &str) -> String {
    let checked = |line: &str| {
        if line.ends_with('&') { format!("{line}\n") } else { format!("{line} || return\n") }
    };
    block.lines().map(checked).collect()
}
