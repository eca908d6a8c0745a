//! Types the guide to backup and recovery, which is a [transcript](e2e::transcripts).

use std::time::Duration;

use e2e::transcripts::{Output, Side, Step, Terminal, Transcript, is_blessing};
use e2e::{Addresses, Program, Shell, TIMEOUT, TempDir, until};

/// The addresses on which the guide listens. The test replaces them by its own.
const HOSTS: [&str; 3] = ["127.0.0.11", "127.0.0.12", "127.0.0.13"];
/// Commands that only read. A reader who has typed one too early types it again.
const READS: [&str; 4] =
    ["etcdctl get", "etcdctl archive status", "etcdctl endpoint health", "etcdutl archive list"];

/// Replaces each word with a digit, such as a time or an ID, and ignores the widths of columns.
fn normal(text: &str) -> Vec<String> {
    let word = |word: &str| match word {
        _ if word.contains(|it: char| it.is_ascii_digit()) => "#".to_owned(),
        _ => word.trim_start_matches(['+', '-']).to_owned(),
    };
    text.lines()
        .map(|line| line.split_whitespace().map(word).collect::<Vec<_>>().join(" "))
        .collect()
}

#[test]
fn the_recovery_procedures_work_as_printed() {
    let (addresses, directory) = (Addresses::new(), TempDir::new("backup-guide"));
    let mut names = Vec::from(HOSTS.map(|host| (host, addresses.claim().to_string())));
    let shell = Shell::new(directory.join("shell"), Program::OurEtcdctl, "");
    names.push(("/srv/practice", shell.home().display().to_string()));
    let mut terminal = Terminal::open(&shell);
    let run = |step: &Step| {
        let command = names
            .iter()
            .fold(step.command.clone(), |text, (there, here)| text.replace(there, here));
        let timeout = if READS.iter().any(|read| command.starts_with(read)) {
            TIMEOUT
        } else {
            Duration::ZERO
        };
        let mut found = Output::default();
        let _ = until(timeout, || {
            found = terminal.type_in(&format!("{{ {command}\n}} 2>&1"), "");
            found.stdout = names
                .iter()
                .fold(found.stdout.clone(), |text, (there, here)| text.replace(here, there));
            (found.code == 0
                && (is_blessing() || normal(&found.stdout) == normal(&step.output.stdout)))
            .then_some(())
        });
        Some(found)
    };
    Transcript::read("docs/guides/backup.md").check(Side::Ours, run, |_, expected, found| {
        found.code == 0 && normal(&expected.stdout) == normal(&found.stdout)
    });
}
