//! Runs transcripts: commands with the output that they must have.
//!
//! Owns:       the notations (`notation`), the shell into which commands are typed (`terminal`),
//!             and the comparison. A test supplies the servers, and says which parts of an output
//!             may differ.
//!
//! With `ETCH_BLESS=1`, outputs that differ are written to the transcript. Read the diff afterwards.

pub mod normal;
mod notation;
mod terminal;

use std::fmt::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};

use notation::Notation;

pub use terminal::Terminal;

/// What a command has printed, and its exit code.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output<T = String> {
    /// Standard output.
    pub stdout: T,
    /// Standard error.
    pub stderr: T,
    /// The exit code.
    pub code: i32,
}

impl Output {
    /// The output of a successful command.
    pub fn of(stdout: String) -> Self {
        Self { stdout, ..Self::default() }
    }
}

/// What a step does with its command.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Action {
    /// Runs it to its end.
    #[default]
    Run,
    /// Starts it in the background.
    Start,
    /// Ends it after it was started, and takes its output.
    Finish,
}

/// A command and its expected output.
#[derive(Clone, Debug, Default)]
pub struct Step {
    /// How the command runs.
    pub action: Action,
    /// The command line.
    pub command: String,
    /// The standard input of the command.
    pub input: String,
    /// The expected output: Go's, if ours differs.
    pub output: Output,
    /// If our output differs from Go's: the reason, and our output.
    ours: Option<(String, Output)>,
    /// The line of the command in the file, from 1.
    pub line: usize,
    /// The title of the case to which the step belongs, or an empty string.
    pub case: String,
    /// The lines of the outputs in the file, from 0.
    output_lines: Range<usize>,
}

/// Whose program is tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// Go's etcd.
    Go,
    /// etch.
    Ours,
}

impl Step {
    /// Returns the output that this side must print.
    pub fn expected(&self, side: Side) -> &Output {
        match &self.ours {
            Some((_, ours)) if side == Side::Ours => ours,
            _ => &self.output,
        }
    }
}

/// The content of a file with commands.
#[derive(Debug)]
pub struct Transcript {
    /// The file.
    pub path: PathBuf,
    text: String,
    notation: Notation,
    /// Whether the expected outputs are those in the file.
    pub is_recorded: bool,
    /// Names and values, which say how to start the servers.
    pub settings: Vec<(String, String)>,
    /// The commands, in order.
    pub steps: Vec<Step>,
}

impl Transcript {
    /// Reads a file. `path` starts at the directory `tests/e2e`, or with `docs/` at the root of
    /// the repository.
    pub fn read(path: &str) -> Self {
        let directory = if path.starts_with("docs/") { "../../.." } else { "tests/e2e" };
        let full = Path::new(env!("CARGO_MANIFEST_DIR")).join(directory).join(path);
        let text = std::fs::read_to_string(&full).unwrap_or_else(|error| panic!("{path}: {error}"));
        Self::parse(full, text)
    }

    /// Parses the content of the file at `path`.
    pub fn parse(path: PathBuf, text: String) -> Self {
        let notation = Notation::of(&path);
        let (settings, steps) = notation.parse(&text);
        assert!(!steps.is_empty(), "no commands in {}", path.display());
        Self { path, text, notation, is_recorded: true, settings, steps }
    }

    /// Returns the value of a setting.
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.iter().find(|it| it.0 == name).map(|it| it.1.as_str())
    }

    /// Passes each step to `run`, which returns its output, or `None` if there is none to compare.
    /// Fails unless `is_same` accepts each output beside the expected one.
    #[track_caller]
    pub fn check(
        &self,
        side: Side,
        run: impl FnMut(&Step) -> Option<Output>,
        is_same: impl Fn(&Step, &Output, &Output) -> bool,
    ) {
        let outputs = self.steps.iter().zip(self.steps.iter().map(run));
        let wrong: Vec<(&Step, Output)> = outputs
            .filter_map(|(step, found)| Some((step, found?)))
            .filter(|(step, found)| !is_same(step, step.expected(side), found))
            .collect();
        if is_blessing() && !wrong.is_empty() && self.is_recorded {
            return std::fs::write(&self.path, self.blessed(side, wrong)).expect("write");
        }
        let mut report = String::new();
        for (step, found) in &wrong {
            let (path, Step { line, command, .. }) = (self.path.display(), step);
            let expected = step.expected(side);
            let _ = writeln!(report, "{path}:{line}: $ {command}\n{expected}--- printed:\n{found}");
        }
        assert!(wrong.is_empty(), "{} of {} steps differ\n{report}", wrong.len(), self.steps.len());
    }

    /// Returns the text of the file with these outputs in place of the expected ones.
    fn blessed(&self, side: Side, mut outputs: Vec<(&Step, Output)>) -> String {
        let mut lines: Vec<String> = self.text.lines().map(|line| format!("{line}\n")).collect();
        outputs.sort_by_key(|(step, _)| std::cmp::Reverse(step.line));
        for (step, found) in outputs {
            lines.splice(step.output_lines.clone(), [self.notation.write(step, side, &found)]);
        }
        lines.concat()
    }
}

/// Whether outputs are written to the transcripts instead of being compared.
pub fn is_blessing() -> bool {
    std::env::var_os("ETCH_BLESS").is_some()
}

/// The comparison for outputs in which nothing may differ.
pub fn is_equal(_: &Step, expected: &Output, found: &Output) -> bool {
    expected == found
}

#[test]
fn blessing_a_transcript_records_the_actual_outputs() {
    let text = "% a b\n$ a\n< in\n| 1\n|\n! no\n= 4\n~ because\n| 3\n$ c\n# end\n";
    let page = "```console\n$ a watch b\n1\n```\n```console\n$ c\n```\nend\n";
    for (path, text, side, expected) in [
        ("t.txt", text, Side::Go, "% a b\n$ a\n< in\n| x\n~ because\n| 3\n$ c\n| x\n# end\n"),
        ("t.txt", "$ a\n| 1\n", Side::Ours, "$ a\n| 1\n~ REASON\n| x\n"),
        (
            "t.md",
            page,
            Side::Ours,
            "```console\n$ a watch b\nx\n```\n```console\n$ c\nx\n```\nend\n",
        ),
    ] {
        let transcript = Transcript::parse(path.into(), text.to_owned());
        let steps = transcript.steps.iter().filter(|step| step.action != Action::Start);
        let outputs = steps.map(|step| (step, Output::of("x\n".to_owned()))).collect();
        assert_eq!(transcript.blessed(side, outputs), expected);
    }
}
