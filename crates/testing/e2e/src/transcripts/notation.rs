//! The two ways to write a transcript.
//!
//! A **text file** marks each line:
//!
//! ```text
//! % NAME VALUE     a setting
//! ## TITLE         starts a case, and says what it shows
//! $ COMMAND
//! < LINE           its standard input
//! | LINE           its standard output
//! ! LINE           its standard error
//! = CODE           its exit code, unless that is 0
//! ~ REASON         our program prints something else than Go's, which follows
//! # COMMENT
//! ```
//!
//! In a **page** of Markdown, a `console` block has commands after `$ `, each followed by all that
//! it prints. A watch must be the last command of its block: it runs beside the next block, which
//! causes its output. An `ini` block has the settings. In a page without `console` blocks, each `sh`
//! block is one command, and a `text` block is the output of the one before it.

use std::fmt;
use std::path::Path;

use crate::transcripts::{Action, Output, Side, Step};

type Settings = Vec<(String, String)>;

#[derive(Clone, Copy, Debug)]
pub(super) enum Notation {
    Text,
    Page,
}

impl Notation {
    pub(super) fn of(path: &Path) -> Self {
        if path.extension().is_some_and(|it| it == "md") { Self::Page } else { Self::Text }
    }

    pub(super) fn parse(self, text: &str) -> (Settings, Vec<Step>) {
        match self {
            Self::Text => parse_text(text),
            Self::Page => parse_page(text),
        }
    }

    /// Returns the lines that say that `side` prints `found` in this step.
    pub(super) fn write(self, step: &Step, side: Side, found: &Output) -> String {
        match (self, side, &step.ours) {
            (Self::Page, ..) => found.stdout.lines().map(|line| format!("{line}\n")).collect(),
            (Self::Text, Side::Go, None) => found.to_string(),
            (Self::Text, Side::Go, Some((reason, ours))) => format!("{found}~ {reason}\n{ours}"),
            (Self::Text, Side::Ours, ours) => {
                let reason = ours.as_ref().map_or("REASON", |(reason, _)| reason);
                format!("{}~ {reason}\n{found}", step.output)
            }
        }
    }
}

impl fmt::Display for Output {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (mark, text) in [('|', &self.stdout), ('!', &self.stderr)] {
            for line in text.lines() {
                writeln!(f, "{}", format!("{mark} {line}").trim_end())?;
            }
        }
        if self.code != 0 {
            writeln!(f, "= {}", self.code)?;
        }
        Ok(())
    }
}

fn step_at(line: usize, command: &str) -> Step {
    Step { command: command.to_owned(), line, output_lines: line..line, ..Step::default() }
}

fn parse_text(text: &str) -> (Settings, Vec<Step>) {
    let (mut settings, mut steps) = (Settings::new(), Vec::new());
    let mut case = "";
    for (number, line) in (1..).zip(text.lines()) {
        let (mark, rest) = line.split_once(' ').unwrap_or((line, ""));
        match mark {
            "" | "#" => {}
            "%" => settings.extend(rest.split_once(' ').map(|(a, b)| (a.to_owned(), b.to_owned()))),
            "##" => case = rest,
            "$" => steps.push(Step { case: case.to_owned(), ..step_at(number, rest) }),
            _ => add(steps.last_mut().expect("a command comes first"), number, mark, rest),
        }
    }
    (settings, steps)
}

/// Adds a line that follows the command of `step`.
fn add(step: &mut Step, number: usize, mark: &str, rest: &str) {
    let output = step.ours.as_mut().map_or(&mut step.output, |(_, ours)| ours);
    match mark {
        "<" => {
            step.input += &format!("{rest}\n");
            step.output_lines.start = number;
        }
        "|" => output.stdout += &format!("{rest}\n"),
        "!" => output.stderr += &format!("{rest}\n"),
        "=" => output.code = rest.parse().expect("an exit code"),
        "~" => step.ours = Some((rest.to_owned(), Output::default())),
        _ => panic!("line {number}: no mark: {mark} {rest}"),
    }
    step.output_lines.end = number;
}

fn parse_page(text: &str) -> (Settings, Vec<Step>) {
    let runs_sh = !text.contains("```console");
    let (mut settings, mut steps) = (Settings::new(), Vec::<Step>::new());
    let (mut language, mut watch) = (None, None);
    for (number, line) in (1..).zip(text.lines()) {
        match (language, line.strip_prefix("```")) {
            (None, None) => {}
            (None, Some(opened)) => {
                language = Some(opened);
                match (opened, steps.last_mut()) {
                    ("sh", _) if runs_sh => steps.push(step_at(number, "")),
                    ("text", Some(step)) if runs_sh => step.output_lines = number..number,
                    _ => {}
                }
            }
            (Some(closed), Some(_)) => {
                language = None;
                if closed == "console" {
                    let started = steps.last_mut().filter(|step| step.command.contains("watch "));
                    let next = started.map(|step| {
                        step.action = Action::Start;
                        Step { action: Action::Finish, ..step.clone() }
                    });
                    steps.extend(std::mem::replace(&mut watch, next));
                }
            }
            (Some("ini"), None) => {
                let setting = line.split_once('=').filter(|_| !line.starts_with('#'));
                settings.extend(setting.map(|(a, b)| (a.to_owned(), b.trim_matches('"').into())));
            }
            (Some("console"), None) if line.starts_with("$ ") => {
                steps.push(step_at(number, &line[2..]));
            }
            (Some(inside), None) => match (inside, runs_sh, steps.last_mut()) {
                ("sh", true, Some(step)) => step.command += &format!("{line}\n"),
                ("console", false, Some(step)) | ("text", true, Some(step)) => {
                    add(step, number, "|", line);
                }
                _ => {}
            },
        }
    }
    steps.extend(watch);
    (settings, steps)
}
