//! The output of a move: its progress, and a report at the end.

use std::fmt::Write as _;
use std::io::IsTerminal as _;

use cli::{ProgressBar, escape, note};

use super::plan::Plan;
use super::source::Source;
use super::transfer::{Outcome, Progress, Survey};

/// Number of steps in which the progress is reported if standard error is not a terminal.
const LINES: usize = 10;
/// Maximum number of empty directories that the report lists.
const NAMED_MAX: usize = 100;

/// Shows the progress on standard error: as a bar on a terminal, otherwise as a few lines.
pub(crate) struct ProgressLine {
    bar: ProgressBar,
    is_terminal: bool,
    shown: Option<usize>,
}

impl ProgressLine {
    pub(crate) fn new() -> Self {
        let is_terminal = std::io::stderr().is_terminal();
        Self { bar: ProgressBar::new("written"), is_terminal, shown: None }
    }

    pub(crate) fn show(&mut self, Progress { done, total }: Progress) {
        self.bar.show(done as u64, total as u64);
        let part = LINES * done / total.max(1);
        if !self.is_terminal && self.shown.replace(part) != Some(part) {
            note(&format!("{done} of {total} keys written"));
        }
    }
}

/// The report, with its lines in the order in which they are printed.
pub(crate) struct Report {
    lines: Vec<(&'static str, String)>,
    empty_directories: Vec<String>,
}

impl Report {
    pub(crate) fn new(source: &Source, plan: &Plan) -> Self {
        let counts = &plan.counts;
        let hidden = match counts.hidden {
            count if source.is_whole => count.to_string(),
            0 => "unknown".to_owned(),
            count => format!("at least {count}"),
        };
        let lines = vec![
            ("source", format!("{} at v2 index {}", source.name, source.index)),
            ("keys", counts.keys.to_string()),
            ("directories", counts.directories.to_string()),
            ("empty directories", plan.empty_directories.len().to_string()),
            ("hidden keys", hidden),
            ("keys with a TTL", counts.expiring.to_string()),
            ("expired keys, left out", counts.expired.to_string()),
            ("leases", plan.leases.len().to_string()),
        ];
        Self { lines, empty_directories: plan.empty_directories.clone() }
    }

    pub(crate) fn compared(&mut self, survey: &Survey) {
        self.lines.extend([
            ("in v3 already", survey.unchanged.to_string()),
            ("in v3 with another value", survey.different.len().to_string()),
            ("to be written", survey.writes().to_string()),
        ]);
    }

    pub(crate) fn not_compared(&mut self) {
        let text = "not checked: a dry run does not start the member".to_owned();
        self.lines.push(("v3 keys", text));
    }

    pub(crate) fn written(&mut self, outcome: Outcome) {
        let Outcome { written, transactions, .. } = outcome;
        self.lines.push(("written", format!("{written} in {transactions} transactions")));
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        for (name, value) in &self.lines {
            let _ = writeln!(text, "{name}: {}", escape(value.as_bytes()));
        }
        for path in self.empty_directories.iter().take(NAMED_MAX) {
            let _ = writeln!(text, "empty directory: {}", escape(path.as_bytes()));
        }
        if self.empty_directories.len() > NAMED_MAX {
            text.push_str("empty directory: ...\n");
        }
        text
    }
}
