//! Shows the progress of a long command in one line.

use std::io::{IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

/// Minimum interval between updates; faster ones would be unreadable.
const PAUSE: Duration = Duration::from_millis(100);
/// Width of the bar in characters.
const WIDTH: usize = 40;

/// A progress bar on standard error. It is only shown if standard error is a terminal.
#[derive(Debug)]
pub struct ProgressBar {
    what: &'static str,
    is_terminal: bool,
    shown_at: Option<Instant>,
}

impl ProgressBar {
    /// Creates a bar. `what` says what was done to the bytes or keys, for example `saved`.
    #[must_use]
    pub fn new(what: &'static str) -> Self {
        Self { what, is_terminal: std::io::stderr().is_terminal(), shown_at: None }
    }

    /// Updates the bar, unless the last update was only a moment ago.
    pub fn show(&mut self, done: u64, whole: u64) {
        let is_due = self.shown_at.is_none_or(|at| at.elapsed() >= PAUSE) || done == whole;
        if !self.is_terminal || !is_due {
            return;
        }
        self.shown_at = Some(Instant::now());
        let _ = write!(std::io::stderr(), "\r{}", line(self.what, done, whole));
    }

    /// Removes the bar from the terminal.
    pub fn end(&mut self) {
        if self.shown_at.take().is_some() {
            let _ = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}

impl Drop for ProgressBar {
    fn drop(&mut self) {
        self.end();
    }
}

fn line(what: &str, done: u64, whole: u64) -> String {
    let percent = u128::from(done) * 100 / u128::from(whole.max(1));
    let filled = usize::try_from(WIDTH as u128 * percent / 100).unwrap_or(0);
    let (filled, empty) = ("#".repeat(filled), " ".repeat(WIDTH.saturating_sub(filled)));
    format!("[{filled}{empty}] {percent:3} % {what}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bar_shows_the_percentage_done() {
        assert_eq!(line("saved", 0, 0), format!("[{}]   0 % saved", " ".repeat(40)));
        let half = format!("[{}{}]  50 % saved", "#".repeat(20), " ".repeat(20));
        assert_eq!(line("saved", u64::MAX / 2, u64::MAX - 1), half);
    }
}
