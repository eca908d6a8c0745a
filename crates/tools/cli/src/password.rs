//! Reads passwords from a terminal without echoing them.
//!
//! Invariants: the terminal shows typed text again afterwards, even if a signal ends the program. Signals then have the
//!             same effect as before.

use std::io::{self, BufRead as _, Write};
use std::os::fd::AsFd as _;

use nix::errno::Errno;
use nix::sys::select::{FdSet, select};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::termios::{LocalFlags, SetArg, Termios, tcgetattr, tcsetattr};
use nix::sys::time::TimeVal;

use crate::output::{Data, data_on_stderr, is_data};

/// Maximum length of a password.
const PASSWORD_MAX_BYTES: usize = 64 * 1024;
/// How often blocked signals are checked for. Only Linux can wait for them and for input at once.
const SIGNAL_INTERVAL: TimeVal = TimeVal::new(0, 50_000);
/// Signals that may end the program while typed text is hidden.
const ENDS: [Signal; 4] = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP, Signal::SIGQUIT];

/// Asks for a password. If standard input is not a terminal, its next line is the password.
///
/// # Errors
/// Fails as [`read`] does, or if the terminal cannot be used.
pub fn ask(prompt: &str) -> io::Result<String> {
    // Echo must be turned off before the prompt appears, because a user may start typing at once.
    let hidden = Hidden::begin()?;

    // Go's tools ask on standard output. In a YAML file, `Password:` would become a key.
    let screen: &mut dyn Write = if is_data() { &mut io::stderr() } else { &mut io::stdout() };
    if data_on_stderr() == Some(Data::Yaml) {
        screen.write_all(b"# ")?;
    }
    screen.write_all(prompt.as_bytes())?;
    screen.flush()?;

    let line = read_line(|| hidden.as_ref().map_or(Ok(()), Hidden::wait_for_input));
    drop(hidden);
    // The terminal did not show the newline that the user typed.
    screen.write_all(b"\n")?;
    of_line(line?)
}

/// Reads a password from the next line of standard input, without a prompt.
///
/// # Errors
/// Fails if standard input cannot be read, or if the line is too long or not UTF-8.
pub fn read() -> io::Result<String> {
    of_line(read_line(|| Ok(()))?)
}

/// The password is the whole line, without the spaces around it.
fn of_line(line: Vec<u8>) -> io::Result<String> {
    if line.len() >= PASSWORD_MAX_BYTES {
        return Err(io::Error::other("the password is too long"));
    }
    let line =
        String::from_utf8(line).map_err(|_| io::Error::other("the password is not UTF-8"))?;
    Ok(line.trim().to_owned())
}

/// Blocks, on the calling thread, the signals that end a program. Every thread must call this except the one that asks
/// for passwords. If another thread handled such a signal, the program would end while the terminal still hides typed
/// text.
pub fn leave_signals() {
    let _ = ends().thread_block();
}

/// Reads a line from standard input. `wait` is called before each read.
fn read_line(wait: impl Fn() -> io::Result<()>) -> io::Result<Vec<u8>> {
    let mut input = io::stdin().lock();
    let mut line = Vec::new();
    while line.len() < PASSWORD_MAX_BYTES && !line.ends_with(b"\n") {
        wait()?;
        let found = input.fill_buf()?;
        let end = found.iter().position(|byte| *byte == b'\n').map(|at| at + 1);
        let taken = end.unwrap_or(found.len());
        line.extend_from_slice(&found[..taken]);
        input.consume(taken);
        if taken == 0 {
            break;
        }
    }
    Ok(line)
}

/// Disables echo and blocks signals until it is dropped.
struct Hidden {
    before: Termios,
}

impl Hidden {
    /// Disables echo. Returns `None` if standard input is not a terminal.
    fn begin() -> io::Result<Option<Self>> {
        let Ok(before) = tcgetattr(io::stdin()) else { return Ok(None) };
        let hidden = Self { before };
        hidden.hide()?;
        Ok(Some(hidden))
    }

    fn hide(&self) -> io::Result<()> {
        ends().thread_block()?;
        let mut silent = self.before.clone();
        silent.local_flags.remove(LocalFlags::ECHO);
        Ok(tcsetattr(io::stdin(), SetArg::TCSANOW, &silent)?)
    }

    fn show(&self) {
        let _ = tcsetattr(io::stdin(), SetArg::TCSANOW, &self.before);
        let _ = ends().thread_unblock();
    }

    /// Waits until there is input. If a signal arrives first, the terminal is restored and the signal is delivered.
    fn wait_for_input(&self) -> io::Result<()> {
        let stdin = io::stdin();
        loop {
            // On macOS, `poll` does not work with all terminals.
            let mut readable = FdSet::new();
            readable.insert(stdin.as_fd());
            let mut timeout = SIGNAL_INTERVAL;
            match select(None, &mut readable, None, None, &mut timeout) {
                Ok(0) | Err(Errno::EINTR) => {}
                result => return Ok(result.map(drop)?),
            }
            if platform::is_any_pending(&ENDS) {
                self.show();
                self.hide()?;
            }
        }
    }
}

impl Drop for Hidden {
    fn drop(&mut self) {
        self.show();
    }
}

fn ends() -> SigSet {
    ENDS.into_iter().collect()
}
