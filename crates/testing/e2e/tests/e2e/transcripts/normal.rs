//! Replaces the parts of a command's output that may differ between two clusters.

use e2e::etcdctl::Finished;
use e2e::mask::{after, without_hints};

/// Texts in the output. The number that follows such a text may differ.
const NUMBERS: &[&str] = &[
    "\"raft_term\":",
    "\"raftTerm\":",
    "\"raftIndex\":",
    "\"raftAppliedIndex\":",
    "\"dbSize\":",
    "\"dbSizeInUse\":",
    "\"RaftTerm\" : ",
    "\"RaftIndex\" : ",
    "\"RaftAppliedIndex\" : ",
    "\"DBSize\" : ",
    "\"modifiedIndex\":",
    "\"createdIndex\":",
    "\"attempt\":",
    "\"ttl\":",
    "\"TTL\" : ",
    "TTL: ",
    "remaining(",
    "Created-Index: ",
    "Modified-Index: ",
    "Index: ",
    "[",
];
/// Texts in the output. The quoted value that follows such a text may differ.
const TEXTS: &[&str] =
    &["\"ts\":", "\"target\":", "\"version\":", "\"took\":", "\"Version\" : ", "\"expiration\":"];

/// Number of digits in the name of a v2 in-order key. The name is a store index, so it may differ.
const IN_ORDER_DIGITS: usize = 20;

/// IDs that a cluster has chosen and that later commands in the script use.
#[derive(Clone, Debug, Default)]
pub(super) struct AssignedIds {
    /// IDs of members that the script has added, in hexadecimal.
    pub(super) members: Vec<String>,
    /// IDs of leases that the script has granted, in hexadecimal.
    pub(super) leases: Vec<String>,
}

impl AssignedIds {
    /// Records the ID of a lease from an output such as `lease 7587 granted with ...`.
    pub(super) fn learn_lease(&mut self, output: &str) {
        let granted = output.strip_prefix("lease ").and_then(|rest| rest.split_once(" granted"));
        let is_new = |id: &&str| !self.leases.iter().any(|known| known == id);
        self.leases.extend(granted.map(|(id, _)| id).filter(is_new).map(str::to_owned));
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
pub(super) fn normalise(words: &[String], finished: Finished, picked: &AssignedIds) -> Finished {
    let Finished { exit, stdout, stderr } = finished;
    let clean = |text: String| {
        let mut text = after(text, NUMBERS, |letter| letter.is_ascii_digit());
        text = in_order(&picked.hide(text));
        text = quoted_after(text, TEXTS);
        text = after(text, &["took = ", "\"Took\" : "], |letter| !letter.is_whitespace());
        text = after(text, &["isLeader="], char::is_alphabetic);
        by_command(&words.join(" "), either_deadline(text))
    };
    Finished { exit, stdout: clean(stdout), stderr: clean(without_hints(&stderr)) }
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
        Some((mistake, _)) if text.starts_with("Incorrect Usage") => mistake.to_owned(),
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
        || words.starts_with("ls") && !words.contains("--sort");
    if is_unordered {
        return sorted_lines(&text);
    }
    if words.contains("member") {
        return text.lines().map(sorted_cluster).collect::<Vec<_>>().join("\n");
    }
    text
}

/// Replaces the names of v2 in-order keys.
fn in_order(text: &str) -> String {
    let parts = text.split('/').map(|part| {
        let digits = part.chars().take_while(char::is_ascii_digit).count();
        if digits == IN_ORDER_DIGITS { format!("#{}", &part[digits..]) } else { part.to_owned() }
    });
    parts.collect::<Vec<_>>().join("/")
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

/// Sorts the members in a line of output. The server lists them by ID, and the ID of an added
/// member differs between clusters.
fn sorted_cluster(line: &str) -> String {
    match line.split_once("ETCD_INITIAL_CLUSTER=") {
        Some((before, cluster)) => {
            let mut members: Vec<&str> = cluster.trim_matches('"').split(',').collect();
            members.sort_unstable();
            format!("{before}ETCD_INITIAL_CLUSTER={}", members.join(","))
        }
        None => line.to_owned(),
    }
}
