//! Assertions about a server's log.

use crate::Exit;

/// Fails the test if the server's log contains a panic.
#[track_caller]
pub fn assert_no_panic(log: &str) {
    let line = log.lines().find(|line| line.contains("panicked"));
    assert_eq!(line, None, "the server panicked");
}

/// Asserts that the server refused to start: with exit code 1, a fatal log message that contains
/// `text`, and no panic.
#[track_caller]
pub fn assert_refused(exit: Exit, log: &str, text: &str) {
    assert_no_panic(log);
    assert_eq!(exit, Exit::Code(1), "{log}");
    let is_said =
        log.lines().any(|line| line.contains("\"level\":\"fatal\"") && line.contains(text));
    assert!(is_said, "no fatal line with {text:?} in:\n{log}");
}
