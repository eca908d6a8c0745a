//! Shows the progress of a long command in one line.

use std::io::{IsTerminal as _, Write as _};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Minimum interval between updates; faster ones would be unreadable.
const PAUSE: Duration = Duration::from_millis(100);
/// Width of the bar in characters.
const WIDTH: usize = 40;

/// A progress bar on standard error. It is only shown on a terminal that carries no data.
#[derive(Debug)]
pub struct ProgressBar {
    what: &'static str,
    is_visible: bool,
    shown_at: Option<Instant>,
}

impl ProgressBar {
    /// Creates a bar. `what` says what was done to the bytes or keys, for example `saved`.
    #[must_use]
    pub fn new(what: &'static str) -> Self {
        Self { what, is_visible: is_visible(), shown_at: None }
    }

    /// Updates the bar, unless the last update was only a moment ago.
    pub fn show(&mut self, done: u64, whole: u64) {
        let is_due = self.shown_at.is_none_or(|at| at.elapsed() >= PAUSE) || done == whole;
        if !self.is_visible || !is_due {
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

/// Shows for how long work of unknown size has been running, from its first second until this value
/// is dropped. It is only shown where a [`ProgressBar`] would be.
#[derive(Debug)]
#[must_use]
pub struct ElapsedTime(Option<(mpsc::Sender<()>, JoinHandle<()>)>);

impl ElapsedTime {
    /// Starts the clock. `what` names the work, for example `hashing`.
    pub fn show(what: &'static str) -> Self {
        let (stop, stopped) = mpsc::channel();
        let tick = move || {
            let (began, mut erase) = (Instant::now(), "");
            while stopped.recv_timeout(Duration::from_secs(1)) == Err(RecvTimeoutError::Timeout) {
                // The cursor returns, so that a message overwrites this line.
                let _ = write!(std::io::stderr(), "{what}: {} s\r", began.elapsed().as_secs());
                erase = "\x1b[K";
            }
            let _ = write!(std::io::stderr(), "{erase}");
        };
        let thread = is_visible().then(|| std::thread::Builder::new().spawn(tick));
        Self(thread.and_then(Result::ok).map(|thread| (stop, thread)))
    }

    /// Returns `result` after removing the line.
    pub fn during<T>(self, result: T) -> T {
        result
    }
}

impl Drop for ElapsedTime {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

fn is_visible() -> bool {
    std::io::stderr().is_terminal() && crate::output::data_on_stderr().is_none()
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
