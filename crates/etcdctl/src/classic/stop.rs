//! The exit codes and error messages of the v2 commands.
//!
//! Source:     etcdctl 3.4.

use cli::{Stop, escape};
use etch_client::v2::Error;

/// Exit code for wrong arguments, for a client that cannot be created, and for all errors of
/// `member`, `user`, `role` and `auth`.
pub(crate) const FAILED: i32 = 1;
/// Exit code if no member could be reached.
pub(crate) const NO_CONNECTION: i32 = 2;
/// Exit code if a server refused the request or did not respond.
pub(crate) const SERVER: i32 = 4;
/// Exit code if a member is not healthy.
pub(crate) const NOT_HEALTHY: i32 = 5;

/// The error for a missing or invalid argument.
pub(crate) fn argument(text: &str) -> Stop {
    Stop::new(FAILED, format!("Error:  {text}\n"))
}

/// The error for a failed request of a key command.
pub(crate) fn failed(code: i32, error: &Error) -> Stop {
    let mut text = match error {
        Error::Key(error) => format!("Error:  {}\n", escape(error.to_string().as_bytes())),
        _ => format!("Error:  {error}\n"),
    };
    if let Error::Unavailable(unavailable) = error {
        text.push_str(&unavailable.detail());
        text.push('\n');
    }
    Stop::new(code, text).caused_by(error.clone())
}

/// The error for a failed request of `member`, `user`, `role` or `auth`.
pub(crate) fn refused(error: Error) -> Stop {
    Stop::plain(&error).caused_by(error)
}

/// Marks an error about missing or extra arguments, which is followed by the command's usage.
pub(crate) struct Misuse;

/// The error of `member`, `user`, `role` or `auth` for wrong arguments.
pub(crate) fn misused(text: impl std::fmt::Display) -> Stop {
    Stop::plain(text).caused_by(Misuse)
}

/// The error of a key command for a missing argument.
pub(crate) fn missing(what: &str) -> Stop {
    argument(&format!("{what} required")).caused_by(Misuse)
}
