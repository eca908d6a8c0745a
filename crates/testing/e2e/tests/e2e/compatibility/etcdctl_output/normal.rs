//! Replaces the parts of a command's output that may differ between two clusters.

use e2e::mask::{after, without_hints};
use e2e::transcripts::Output;
use e2e::transcripts::normal::{NUMBERS, in_order, sorted_cluster};

/// More texts in the output after which a number may differ.
const MORE_NUMBERS: &[&str] =
    &["\"modifiedIndex\":", "\"createdIndex\":", "\"attempt\":", "TTL: ", "Index: ", "["];
/// Texts in the output. The quoted value that follows such a text may differ.
const TEXTS: &[&str] =
    &["\"ts\":", "\"target\":", "\"version\":", "\"took\":", "\"Version\" : ", "\"expiration\":"];

/// IDs that a cluster has chosen and that later commands in the transcript use.
#[derive(Clone, Debug, Default)]
pub(super) struct AssignedIds {
    /// IDs of members that the transcript has added, in hexadecimal.
    members: Vec<String>,
    /// IDs of leases that the transcript has granted, in hexadecimal.
    leases: Vec<String>,
}

impl AssignedIds {
    /// Records the ID in an output such as `lease 7587 granted` or `Member 2a added`. Returns the
    /// command that sets the shell's variable to it.
    pub(super) fn learn(&mut self, output: &str) -> Option<String> {
        let (ids, variable, id) = match output.split_whitespace().collect::<Vec<_>>()[..] {
            ["lease", id, "granted", ..] => (&mut self.leases, "lease", id),
            ["Member", id, "added", ..] => (&mut self.members, "added", id),
            _ => return None,
        };
        ids.push(id.to_owned());
        Some(format!("{variable}={id}"))
    }

    fn hide(&self, mut text: String) -> String {
        for added in &self.members {
            // In tables, member IDs are padded to 16 characters.
            text = text.replace(&format!("{added:>16}"), "<added>").replace(added, "<added>");
        }
        for (number, lease) in self.leases.iter().enumerate() {
            let decimal = i64::from_str_radix(lease, 16).unwrap_or(0).to_string();
            let mark = format!("<lease {number}>");
            text = text.replace(lease, &mark).replace(&decimal, &mark);
        }
        text
    }
}

/// Replaces values that may differ between two clusters by placeholders.
pub(super) fn normalise(command: &str, output: Output, picked: &AssignedIds) -> Output {
    let Output { stdout, stderr, code } = output;
    let clean = |text: String| {
        let mut text = after(text, &[NUMBERS, MORE_NUMBERS].concat(), |it| it.is_ascii_digit());
        text = in_order(&picked.hide(text));
        text = quoted_after(text, TEXTS);
        text = after(text, &["took = ", "\"Took\" : "], |letter| !letter.is_whitespace());
        text = after(text, &["isLeader="], char::is_alphabetic);
        by_command(command, either_deadline(text))
    };
    Output { stdout: clean(stdout), stderr: clean(without_hints(&stderr)), code }
}

/// Replaces the error texts that report an exceeded deadline. Client and server have the same
/// deadline, and either of them may report it first. The server's text also depends on what the
/// server has detected until then.
fn either_deadline(text: String) -> String {
    const PASSED: &str = "context deadline exceeded";
    const SERVER_SAYS: &str = "etcdserver: request timed out";
    let mut text = text;
    for cause in
        [", possibly due to connection lost", ", possibly due to previous leader failure", ""]
    {
        text = text.replace(&format!("{SERVER_SAYS}{cause}"), PASSED);
    }
    ["Unknown", "Unavailable", "DeadlineExceeded"].iter().fold(text, |text, code| {
        text.replace(&format!("rpc error: code = {code} desc = {PASSED}"), PASSED)
    })
}

fn by_command(words: &str, text: String) -> String {
    // The two clients print different help texts after an error.
    let text = match text.split_once("\n\nNAME:\n") {
        Some((error, _)) if text.starts_with("Incorrect Usage") => error.to_owned(),
        _ => text,
    };
    if words.contains("endpoint status") && !words.contains("json") && !words.contains("fields") {
        return columns(&text, &[2, 3, 4, 6, 7, 8]);
    }
    if words.contains("endpoint status") {
        return after(text, &["\"leader\":", "\"Leader\" : "], |letter| letter.is_ascii_digit());
    }
    if words.contains("table endpoint health") {
        return columns(&text, &[2]);
    }
    if words.contains("timetolive") {
        return sorted_keys(&text);
    }
    let is_unordered = words.contains("endpoint health")
        || words.contains("member list")
        // Leases are sorted by their remaining time, which only the leader knows exactly. So their
        // order may differ.
        || words.contains("lease list")
        || words.contains(" ls") && !words.contains("--sort");
    if is_unordered {
        return sorted_lines(&text);
    }
    // Our client directs the command that it suggests to the cluster.
    if let Some((before, directed)) = text.split_once("ETCDCTL_API=2 etcdctl --isolated ")
        && let Some((_, rest)) = directed.split_once(" member remove ")
    {
        return format!("{before}etcdctl member remove {rest}");
    }
    if words.contains("member") {
        return text.lines().map(|line| sorted_cluster(line) + "\n").collect();
    }
    text
}

fn quoted_after(text: String, keys: &[&str]) -> String {
    keys.iter().fold(text, |text, key| {
        let key = format!("{key}\"");
        after(text, &[&key], |letter| letter != '"')
    })
}

/// Replaces the columns whose numbers are in `marked`. A line has commas between its columns, or it
/// belongs to a table whose column widths may differ.
fn columns(text: &str, marked: &[usize]) -> String {
    let is_rule = |line: &str| line.starts_with("+-");
    let line = |line: &str| {
        let (separator, first) = if line.starts_with('|') { ('|', 1) } else { (',', 0) };
        let fields = line.split(separator).enumerate().map(|(number, field)| {
            let is_marked = number >= first && marked.contains(&(number - first));
            if is_marked
                && field.chars().any(|letter| letter.is_ascii_digit() || field.contains("e"))
            {
                "#"
            } else {
                field.trim()
            }
        });
        fields.collect::<Vec<_>>().join(&separator.to_string())
    };
    text.lines().filter(|text| !is_rule(text)).map(line).collect::<Vec<_>>().join("\n")
}

fn sorted_lines(text: &str) -> String {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines.join("\n")
}

/// Sorts the keys of a lease in the output, because their order is undefined.
fn sorted_keys(text: &str) -> String {
    match text.split_once("attached keys([") {
        Some((before, keys)) => {
            let mut keys: Vec<&str> = keys.trim_end().trim_end_matches("])").split(' ').collect();
            keys.sort_unstable();
            format!("{before}attached keys([{}])", keys.join(" "))
        }
        None => text.to_owned(),
    }
}
