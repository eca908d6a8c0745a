//! Prints on standard output, whose reader may close the pipe at any time, and on standard error.

use std::io::{ErrorKind, IsTerminal as _, Write as _};
use std::sync::OnceLock;

use signal_hook::consts::SIGPIPE;
use signal_hook::low_level::emulate_default_handler;

use crate::escape::escape_lines;
use crate::stop::{Stop, hint_line};

/// The syntax of standard output, if a program is going to read it.
static DATA: OnceLock<Data> = OnceLock::new();

/// The syntax of output that is meant for a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// YAML, which can have comments.
    Yaml,
    /// A syntax without comments.
    Other,
    /// The report of a command that writes. Its notes say how to undo that, so they are all shown.
    Report,
}

/// Declares that standard output is data, which nothing else may get into.
///
/// Under `kubectl exec -it … > file`, both streams are one terminal, and all that it shows lands in
/// the file. A process cannot tell that from a terminal that somebody reads. So if both streams are
/// terminals, progress is not shown, and notes become comments or are left out. Errors are printed.
pub fn declare_data(data: Data) {
    DATA.get_or_init(|| data);
}

/// Whether standard output was declared to be the data of a command that only reads.
pub(crate) fn is_data() -> bool {
    DATA.get().is_some_and(|data| *data != Data::Report)
}

/// Returns the syntax of the data into which standard error would get, if there is any.
pub(crate) fn data_on_stderr() -> Option<Data> {
    let data = DATA.get().copied()?;
    (std::io::stdout().is_terminal() && std::io::stderr().is_terminal()).then_some(data)
}

/// Prints text and flushes it, so that a reader sees each event immediately.
///
/// # Errors
/// Fails if standard output cannot be written. If the reader has closed the pipe, as in `etcdctl ls | head -1`, the
/// process ends with SIGPIPE, like other programs.
pub fn print(text: &str) -> Result<(), Stop> {
    print_bytes(text.as_bytes())
}

/// Like [`print()`], for bytes.
///
/// # Errors
/// See [`print()`].
pub fn print_bytes(bytes: &[u8]) -> Result<(), Stop> {
    if bytes.is_empty() {
        return Ok(());
    }
    let mut stdout = std::io::stdout().lock();
    let printed = stdout.write_all(bytes).and_then(|()| stdout.flush());
    printed.map_err(|error| {
        if error.kind() == ErrorKind::BrokenPipe {
            let _ = emulate_default_handler(SIGPIPE);
            return Stop::silent(1);
        }
        Stop::plain(format_args!("write to standard output: {error}"))
    })
}

/// Prints a line on standard error, with control characters escaped. Errors are ignored.
pub fn note(line: &str) {
    if data_on_stderr() != Some(Data::Other) {
        caveat(line);
    }
}

/// Prints a note that says what the output lacks. It is never left out, even if it gets into data.
pub fn caveat(line: &str) {
    let mut line = escape_lines(line.as_bytes());
    if data_on_stderr() == Some(Data::Yaml) {
        line = format!("# {}", line.replace('\n', "\n# "));
    }

    // A closed standard error must not make the command fail.
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Prints a hint on standard error, to explain the previous line or suggest a fix.
pub fn hint(text: &str) {
    note(&hint_line(text));
}
