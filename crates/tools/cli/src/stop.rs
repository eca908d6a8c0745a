//! The exit code and error message of a command that failed.

use std::any::Any;
use std::fmt::Display;
use std::io::Write as _;
use std::sync::Arc;

use crate::escape::{escape, escape_lines};
use crate::output::print;

pub(crate) fn hint_line(text: &str) -> String {
    format!("hint: {}", escape(text.as_bytes()))
}

/// The exit code and error message with which a program ends.
#[derive(Clone, Debug)]
pub struct Stop {
    code: i32,
    text: String,
    /// The lines of the text that are hints.
    hints: Vec<String>,
    /// Help text that is printed on standard output.
    help: String,
    /// The errors that caused this one. Callers match on these instead of on the message.
    causes: Vec<Arc<dyn Any + Send + Sync>>,
}

impl PartialEq for Stop {
    fn eq(&self, other: &Self) -> bool {
        (self.code, &self.text, &self.help) == (other.code, &other.text, &other.help)
    }
}

impl Eq for Stop {}

impl Stop {
    /// Exits with this exit code and text. No newline is added.
    #[must_use]
    pub fn new(code: i32, text: impl Into<String>) -> Self {
        Self { code, text: text.into(), hints: Vec::new(), help: String::new(), causes: Vec::new() }
    }

    /// Exits with this exit code and without text.
    #[must_use]
    pub fn silent(code: i32) -> Self {
        Self::new(code, "")
    }

    /// Exits with exit code 1 and a line of text.
    #[must_use]
    pub fn plain(text: impl Display) -> Self {
        Self::new(1, format!("{text}\n"))
    }

    /// Exits with this exit code and the line `Error: TEXT`.
    #[must_use]
    pub fn error(code: i32, text: impl Display) -> Self {
        Self::new(code, format!("Error: {text}\n"))
    }

    /// Attaches the error that caused this one, so that callers can choose a hint by its type.
    /// The attached error is not printed.
    #[must_use]
    pub fn caused_by(mut self, error: impl Any + Send + Sync) -> Self {
        self.causes.push(Arc::new(error));
        self
    }

    /// Returns the recorded errors of one type.
    pub fn causes<E: Any>(&self) -> impl Iterator<Item = &E> {
        self.causes.iter().filter_map(|cause| cause.downcast_ref())
    }

    /// Replaces the exit code.
    #[must_use]
    pub fn with_code(self, code: i32) -> Self {
        Self { code, ..self }
    }

    /// Adds text before the error message.
    #[must_use]
    pub fn after(mut self, text: &str) -> Self {
        self.text.insert_str(0, text);
        self
    }

    /// Adds text after the error message.
    #[must_use]
    pub fn followed_by(mut self, text: &str) -> Self {
        self.text.push_str(text);
        self
    }

    /// Adds a hint line, unless it is a duplicate. The error message itself stays as in Go's tools,
    /// because scripts match it.
    #[must_use]
    pub fn with_hint(mut self, text: &str) -> Self {
        let line = hint_line(text) + "\n";
        if !self.hints.contains(&line) {
            if !self.text.is_empty() && !self.text.ends_with('\n') {
                self.text.push('\n');
            }
            self.text.push_str(&line);
            self.hints.push(line);
        }
        self
    }

    /// Like [`Self::with_hint`], for any number of hints.
    #[must_use]
    pub fn with_hints(self, hints: impl IntoIterator<Item = String>) -> Self {
        hints.into_iter().fold(self, |stop, text| stop.with_hint(&text))
    }

    /// Rewrites the line of each hint.
    #[must_use]
    pub fn map_hints(mut self, rewrite: impl Fn(&str) -> String) -> Self {
        for line in &mut self.hints {
            let rewritten = rewrite(line);
            self.text = self.text.replacen(line.as_str(), &rewritten, 1);
            *line = rewritten;
        }
        self
    }

    /// Moves the hints in front of the other lines.
    #[must_use]
    pub fn with_hints_first(self) -> Self {
        let (hints, others): (Vec<_>, Vec<_>) = self
            .text
            .split_inclusive('\n')
            .partition(|line| self.hints.iter().any(|it| it == line));
        Self { text: [hints, others].concat().concat(), ..self }
    }

    /// Whether the text has a hint.
    #[must_use]
    pub fn has_hint(&self) -> bool {
        !self.hints.is_empty()
    }

    /// Also prints help on standard output.
    #[must_use]
    pub(crate) fn with_help(self, help: String) -> Self {
        Self { help, ..self }
    }

    /// The exit code.
    #[must_use]
    pub fn code(&self) -> i32 {
        self.code
    }

    /// The text for standard error.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Prints the texts, with control characters escaped, and returns the exit code.
    #[must_use]
    pub fn report(self) -> i32 {
        if let Err(stop) = print(&self.help) {
            return stop.report();
        }
        // If standard error cannot be written, there is no other place to report that.
        let _ = std::io::stderr().write_all(escape_lines(self.text.as_bytes()).as_bytes());
        self.code
    }
}
