//! Follows the TLS guide, which is a [transcript](e2e::transcripts).

use e2e::transcripts::{Side, Step, Terminal, Transcript};
use e2e::{Addresses, Program, Shell, TempDir};

/// The addresses on which the guide listens. The test replaces them by its own.
const HOSTS: [&str; 3] = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];

#[test]
fn the_commands_work_as_printed() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("tls-guide"));
    let hosts = HOSTS.map(|host| (host, addresses.claim().to_string()));
    let here = |text: String, (host, own): &(&str, String)| text.replace(host, own);
    let shell = Shell::new(directory.join("shell"), Program::OurEtcdctl, "");
    let mut terminal = Terminal::open(&shell);
    let run =
        |step: &Step| Some(terminal.type_in(&hosts.iter().fold(step.command.clone(), here), ""));
    // `curl` adds no line end.
    Transcript::read("docs/guides/tls.md").check(Side::Ours, run, |_, expected, found| {
        found.code == 0 && expected.stdout.lines().eq(found.stdout.lines())
    });
    for name in ["single.log", "m1.log", "m2.log", "m3.log"] {
        let log = std::fs::read_to_string(shell.home().join(name)).expect(name);
        assert!(!log.contains("rejected connection"), "{log}");
    }
}
