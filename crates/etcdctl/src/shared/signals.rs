//! Distinguishes signals that stop a command from those that are only forwarded.

use std::io;
use std::time::{Duration, Instant};

use cli::Stop;
use nix::sys::signal::Signal::{self, SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use nix::sys::signal::Signal::{SIGUSR1, SIGUSR2, SIGWINCH};
use signal_hook::iterator::backend::SignalDelivery;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use tokio::io::AsyncReadExt as _;
use tokio::net::UnixStream;

use super::session::FAILED;

pub(crate) const STOPS: &[Signal] = &[SIGTERM, SIGINT, SIGQUIT, SIGHUP];
pub(crate) const OTHERS: &[Signal] = &[SIGUSR1, SIGUSR2, SIGWINCH, SIGALRM];
/// A signal that is repeated within this time counts once: `timeout` sends it to the process and
/// to its group, and a terminal that closes sends it through the shell and the kernel.
const ECHO_TIME: Duration = Duration::from_millis(200);

/// Whom the signals are meant for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Addressee {
    OwnProcess,
    /// A child process. SIGHUP asks it to reload, unless the signal comes from a closed terminal.
    Child {
        /// `--stop-signal`, which is never passed on without a drain.
        stop_signal: Option<Signal>,
    },
}

pub(crate) struct Signals {
    caught: SignalDelivery<UnixStream, WithRawSiginfo>,
    was_typed: bool,
    addressee: Addressee,
    had_terminal: bool,
    last_stop: Option<(Signal, Instant)>,
}

impl Signals {
    /// Starts to catch signals, so that they no longer end the program.
    pub(crate) fn catch(addressee: Addressee) -> Result<Self, Stop> {
        let others = if addressee == Addressee::OwnProcess { &[] } else { OTHERS };
        // Under `nohup`, SIGHUP stays ignored, and the child inherits that.
        let wanted =
            STOPS.iter().chain(others).filter(|it| **it != SIGHUP || !platform::is_ignored(SIGHUP));
        let register = || -> io::Result<_> {
            let (reader, writer) = std::os::unix::net::UnixStream::pair()?;
            reader.set_nonblocking(true)?;
            let numbers = wanted.map(|it| *it as i32);
            SignalDelivery::with_pipe(
                UnixStream::from_std(reader)?,
                writer,
                WithRawSiginfo,
                numbers,
            )
        };
        let caught = register()
            .map_err(|error| Stop::error(FAILED, format!("wait for signals: {error}")))?;
        let had_terminal = has_terminal();
        Ok(Self { caught, was_typed: false, addressee, had_terminal, last_stop: None })
    }

    /// Whether the last signal was Ctrl-C or Ctrl-\\, which reach our whole process group.
    pub(crate) fn was_typed(&self) -> bool {
        self.was_typed
    }

    /// Waits for a signal to stop, and calls `forward` with all others.
    pub(crate) async fn next_stop(&mut self, forward: impl Fn(Signal)) -> Signal {
        loop {
            let signal = self.next().await;
            let is_reload = signal == SIGHUP
                && self.addressee != Addressee::OwnProcess
                && (!self.had_terminal || has_terminal());
            let is_echo =
                |(last, at): (Signal, Instant)| last == signal && at.elapsed() < ECHO_TIME;
            let is_chosen = self.addressee == Addressee::Child { stop_signal: Some(signal) };
            if !is_chosen && (is_reload || !STOPS.contains(&signal)) {
                forward(signal);
            } else if !self.last_stop.is_some_and(is_echo) {
                self.last_stop = Some((signal, Instant::now()));
                return signal;
            }
        }
    }

    /// Returns at the first poll if a signal has arrived, even if the runtime does not know it yet.
    async fn next(&mut self) -> Signal {
        loop {
            if let Some(info) = self.caught.pending().next()
                && let Ok(signal) = Signal::try_from(info.si_signo)
            {
                self.was_typed =
                    matches!(signal, SIGINT | SIGQUIT) && platform::is_from_terminal(&info);
                return signal;
            }
            let _ = self.caught.get_read_mut().read_u8().await;
        }
    }
}

fn has_terminal() -> bool {
    std::fs::File::open("/dev/tty").is_ok()
}
