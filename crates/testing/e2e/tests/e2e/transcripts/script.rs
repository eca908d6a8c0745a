//! Parses the scripts. A step is `$ v3@0 put key 'a value'`, optionally followed by lines of input
//! that begin with `<`.
//!
//! `v2` and `v3` select the API, and `@0` selects one endpoint instead of all three. `$~` repeats a
//! command until it succeeds. `% kill 2` kills a member before the next command. In single quotes,
//! `\n` stands for a new line. `! text (reason)` after a command means that the outputs must
//! differ, for this reason, and that ours contains the text. `#` begins a comment.
//!
//! `$& name v3 watch key` starts a command in the background. The following lines refer to it by
//! its name:
//! - `% until name text` waits until its output contains the text.
//! - `% say name words` writes a line to its standard input.
//! - `% end name text` waits until the text ends in the last line of its output, and stops it.
//! - `% wait name` waits until it ends by itself. `% wait name v2 set key value` repeats the given
//!   command until then.
//!
//! The outputs are compared when the command has ended. No result may depend on how soon a watch is
//! registered. So a watch must name the revision or index from which it starts (`{revision}` and
//! `{index}` are the current ones), or the script must wait until it is registered.
//!
//! Further placeholders: `{id0}`, `{client0}` and `{peer0}` are the ID, the client URL and the peer
//! URL of member 0; other numbers stand for other members. `{spare}` and `{added}` are the peer URL
//! and the ID of a member that the script adds. `{lease}` is the ID of the last granted lease.

use e2e::Api;

/// Whether to repeat a command until it succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repeat {
    No,
    UntilSuccess,
}

/// What a step of a script does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Runs a command until it ends.
    Run,
    /// Starts a command in the background. The string is the name that the script gives to this
    /// command.
    Start(String),
    /// Waits until the background command with this name has printed a text.
    Until(String, String),
    /// Writes a line to the standard input of the background command with this name.
    Say(String, String),
    /// Waits until the background command with this name has printed a text that ends in its last
    /// line, and then stops the command.
    End(String, String),
    /// Waits until the background command with this name ends. If the step also contains a normal
    /// command, that command is repeated until then.
    Wait(String),
}

/// A step of a script.
#[derive(Clone, Debug)]
pub(super) struct Step {
    /// The line of this step in the script, for reports.
    pub(super) line: String,
    pub(super) action: Action,
    pub(super) api: Api,
    pub(super) member: Option<usize>,
    pub(super) words: Vec<String>,
    pub(super) input: String,
    pub(super) repeat: Repeat,
    /// Numbers of the members to kill before this step.
    pub(super) kills: Vec<usize>,
    /// A text that our output must contain, for steps in which our output differs from that of
    /// 3.4.23 for a good reason.
    pub(super) accepted: Option<String>,
}

/// Parses a script. An error in the script fails the test.
pub(super) fn parse(text: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    let mut kills = Vec::new();
    for line in text.lines() {
        if let Some(command) = line.strip_prefix("$& ") {
            let (name, command) = command.split_once(' ').expect("a name and a command");
            let mut step = step(command, Repeat::No, std::mem::take(&mut kills));
            step.action = Action::Start(name.to_owned());
            steps.push(step);
        } else if let Some(command) = line.strip_prefix("$~ ") {
            steps.push(step(command, Repeat::UntilSuccess, std::mem::take(&mut kills)));
        } else if let Some(command) = line.strip_prefix("$ ") {
            steps.push(step(command, Repeat::No, std::mem::take(&mut kills)));
        } else if let Some(number) = line.strip_prefix("% kill ") {
            kills.push(number.parse().expect("a member's number"));
        } else if let Some(rest) = line.strip_prefix("% ") {
            steps.push(beside(rest));
        } else if let Some(input) = line.strip_prefix('<') {
            let step = steps.last_mut().expect("input follows a command");
            step.input.push_str(input.strip_prefix(' ').unwrap_or(input));
            step.input.push('\n');
        } else if let Some(difference) = line.strip_prefix("! ") {
            let step = steps.last_mut().expect("a difference follows a command");
            step.accepted = Some(reasoned(difference));
        } else {
            assert!(line.is_empty() || line.starts_with('#'), "not understood: {line}");
        }
    }
    steps
}

/// Parses a line of a script that refers to a background command.
fn beside(line: &str) -> Step {
    let mut parts = line.splitn(3, ' ');
    let mut part = || parts.next().unwrap_or_default().to_owned();
    let (verb, name, rest) = (part(), part(), part());
    let text = words(&rest).join(" ");
    let action = match verb.as_str() {
        "until" => Action::Until(name, text),
        "say" => Action::Say(name, text),
        "end" => Action::End(name, text),
        "wait" => Action::Wait(name),
        other => panic!("not understood: % {other}"),
    };
    let has_command = matches!(action, Action::Wait(_)) && !rest.is_empty();
    let mut step = step(if has_command { &rest } else { "v3" }, Repeat::No, Vec::new());
    step.line = format!("% {line}");
    step.action = action;
    step
}

/// Returns the text from a line that permits a difference. Such a line must also have a reason for
/// the difference.
fn reasoned(difference: &str) -> String {
    let (text, reason) = difference.split_once(" (").expect("a difference has a reason");
    assert!(reason.ends_with(')'), "{difference}");
    text.to_owned()
}

fn step(command: &str, repeat: Repeat, kills: Vec<usize>) -> Step {
    let mut words = words(command).into_iter();
    let first = words.next().expect("a command begins with the API");
    let (api, member) = match first.split_once('@') {
        Some((api, member)) => (api.to_owned(), Some(member.parse().expect("a member's number"))),
        None => (first, None),
    };
    let api = match api.as_str() {
        "v2" => Api::V2,
        "v3" => Api::V3,
        other => panic!("no such API: {other}"),
    };
    let words = words.collect();
    let (line, input) = (command.to_owned(), String::new());
    let action = Action::Run;
    Step { line, action, api, member, words, input, repeat, kills, accepted: None }
}

fn words(text: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut is_quoted = false;
    for letter in text.chars() {
        match letter {
            '\'' => {
                is_quoted = !is_quoted;
                word.get_or_insert_default();
            }
            ' ' if !is_quoted => words.extend(word.take()),
            _ => word.get_or_insert_default().push(letter),
        }
    }
    assert!(!is_quoted, "quote not closed: {text}");
    words.extend(word);
    words.into_iter().map(|word| word.replace("\\n", "\n")).collect()
}
