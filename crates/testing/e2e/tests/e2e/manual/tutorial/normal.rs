//! Compares the output of a command with the output in the document, except for values that may
//! differ.

use e2e::mask::after;
use e2e::transcripts::normal::{in_order, sorted_cluster};

/// Texts in the output. The number that follows such a text may differ, because it depends on the
/// number of writes.
const NUMBERS: &[&str] = &["[", "Index: ", "\"modifiedIndex\":", "\"createdIndex\":", "\"index\":"];
/// The start of a log line in JSON. Go's v3 client writes such lines between its output.
const JSON_LOG: &str = "{\"level\":";
/// The start of the line with which our client says that it has chosen the v2 API.
const CHOICE: &str = "using the v2 API";
/// The start of the line with which our client says that a backup is complete.
const BACKED_UP: &str = "backed up ";
/// The text after the time at the start of a log line.
const LOG_MARK: &str = " I | ";

/// Whether `found` equals the output in the document, except for values that may differ.
pub(super) fn is_same(command: &str, expected: &str, found: &str) -> bool {
    normalise(command, expected) == normalise(command, found)
}

fn normalise(command: &str, output: &str) -> String {
    let text = after(output.to_owned(), NUMBERS, |letter| letter.is_ascii_digit());
    let text = after(text, &["isLeader=", " with ID ", "/0/members/"], char::is_alphanumeric);
    let text = after(text, &["\"expiration\":\""], |letter| letter != '"');
    let is_log = |line: &&str| line.starts_with(JSON_LOG) || line.starts_with(CHOICE);
    let mut lines: Vec<String> = text.lines().filter(|line| !is_log(line)).map(line).collect();
    if command.contains("snapshot status") {
        lines.iter_mut().for_each(|line| *line = numbers(line));
    }
    let has_order = command.contains("--sort") || command.contains("watch");
    if ["member list", "cluster-health", " ls"].iter().any(|word| command.contains(word))
        && !has_order
    {
        lines.sort();
    }
    if command.contains(" backup ") {
        // How often and where the `backup` command repeats a log line depends on the order in which
        // the members published their data. Our client prints such a line once, with the number of
        // repetitions.
        lines.retain(|line| !line.starts_with(BACKED_UP));
        lines.iter_mut().for_each(|line| {
            let once = line.strip_suffix(" times)").and_then(|line| line.rsplit_once(" ("));
            *line = once.map_or(line.clone(), |(once, _)| once.to_owned());
        });
        lines.sort();
        lines.dedup();
    }
    lines.join("\n")
}

/// Replaces the hash, the numbers and the sizes in a line of `snapshot status` by `#`. The column
/// widths of the table are ignored.
fn numbers(line: &str) -> String {
    let word = |word: &str| {
        let word = word.trim_end_matches(',');
        let is_number = word.chars().all(|letter| letter.is_ascii_hexdigit() || letter == '.');
        match word {
            "B" | "kB" | "MB" | "GB" => "size".to_owned(),
            _ if word.starts_with('+') => "+".to_owned(),
            _ if is_number => "#".to_owned(),
            _ => word.to_owned(),
        }
    };
    line.split_whitespace().map(word).collect::<Vec<_>>().join(" ")
}

fn line(line: &str) -> String {
    let line = line.split_once(LOG_MARK).map_or(line, |(_, message)| message);
    in_order(&sorted_cluster(line))
}

#[test]
fn output_comparison_ignores_varying_numbers_and_unsorted_order() {
    let rows = [
        (
            "etcdctl rm /a",
            "Error:  100: Key not found (/a) [7]",
            "Error:  100: Key not found (/a) [8]",
        ),
        ("etcdctl ls", "/a\n/b", "/b\n/a"),
        ("etcdctl ls --sort /q", "/q/00000000000000000021", "/q/00000000000000000007"),
        ("etcdctl snapshot status s", "a83d56b2, 13, 16, 20 kB", "1f, 2, 7, 2.1 MB"),
        ("etcdctl snapshot status s", "| ab |  1 |\n+----+", "{\"level\":1}\n| 7 | 22 |\n+-+"),
        (
            "etcdctl backup ",
            "2026-01-01 00:00:00.0 I | one\n2026-01-01 00:00:00.1 I | one",
            "x I | one",
        ),
    ];
    for (command, one, other) in rows {
        assert!(is_same(command, one, other), "{one:?} {other:?}");
    }
    assert!(!is_same("etcdctl ls --sort", "/a\n/b", "/b\n/a"));
    assert!(!is_same("etcdctl rm /a", "Key not found (/a) [7]", "Key not found (/b) [7]"));
}
