//! Follows the guide "Share a cluster", which is a [transcript](e2e::transcripts).

use e2e::transcripts::{Side, Step, Terminal, Transcript};
use e2e::{Addresses, Program, Shell, TempDir};

/// The addresses on which the guide listens. The test replaces them by its own.
const HOSTS: [&str; 3] = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];

#[test]
fn the_commands_work_as_printed_and_keep_the_teams_apart() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("share-guide"));
    let hosts = HOSTS.map(|host| (host, addresses.claim().to_string()));
    let shell = Shell::new(directory.join("shell"), Program::OurEtcdctl, "");
    let mut terminal = Terminal::open(&shell);

    let run = |step: &Step| {
        let here = |text: String, (host, own): &(&str, String)| text.replace(host, own);
        let command = hosts.iter().fold(step.command.clone(), here);
        let command = command.replace("etcdctl doctor", "retry etcdctl doctor");

        // A block ends at its first failing line. `set -e` would end the terminal too.
        let line_end = if command.contains("<<") { "\n" } else { " &&\n" };
        Some(terminal.type_in(&Vec::from_iter(command.lines()).join(line_end), ""))
    };
    Transcript::read("docs/guides/share.md").check(Side::Ours, run, |_, _, found| found.code == 0);

    for (user, command, expected) in [
        ("shop", "get /pay/prices/book", "12"),
        ("shop", "put /pay/prices/book 1", "permission denied"),
        ("ml", "limit remove /ml/", "permission denied"),
        ("ml", "du --history /pay/", "permission denied"),
        ("pay", "du --history /pay/", "/pay/prices/"),
        ("admin", "du --history --by-writer", "pay@127."),
        ("admin", "auth apply access.yaml --prune --yes && etcdctl limit list", "/search/"),
    ] {
        let output = terminal.type_in(&format!("(. pki/{user}/env && etcdctl {command})"), "");
        assert!(output.to_string().contains(expected), "{user}: {command}\n{output}");
    }
}
