//! `service run`: starts an instance, and registers it while it is healthy.
//!
//! Source:     decision 0060.

use std::cell::Cell;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use cli::{Call, Command, Stop, start_text};
use nix::sys::signal::Signal;
use supervisor::{Process, Scope};
use tokio::net::TcpSocket;
use tokio::sync::oneshot;

use super::login;
use super::registration::{Registration, Successor, say};
use super::settings::{self, RUN_FLAGS, Settings, bad};
use crate::shared::session::Session;
use crate::shared::signals::{Addressee, OTHERS, STOPS, Signals};

/// The exit codes of shells for a command that does not exist, and for one that cannot be run.
const NOT_FOUND: i32 = 127;
const NOT_STARTED: i32 = 126;
/// If the child exits within this time after a forwarded signal, the signal probably stopped it.
const SIGNAL_EFFECT_TIME: Duration = Duration::from_secs(10);

pub(super) const COMMAND: Command = Command::new(
    "run",
    "<name> -- <command> [args...]",
    "run a command, and register it while it is healthy",
    RUN_FLAGS,
    run,
)
.with_details(
    "On Ctrl-C or SIGTERM, removes the entry, waits for --drain, and only then passes the signal on; a second\n\
     signal does not wait. Exits with the exit code of the command.\n\
     Example: etcdctl service run web --port 8000 -- python3 -m http.server 8000",
);

fn run(call: &Call) -> Result<(), Stop> {
    if call.separator != Some(1) || call.arguments.len() < 2 {
        return Err(bad("service run takes the name of a service, then -- and a command"));
    }
    let settings = Settings::of(call)?;
    let stop_signal = stop_signal(call)?;
    let kill_timeout = settings::time(call, "kill-timeout", Duration::ZERO)?;
    login::run(call, async |session: Session| {
        let signals = Signals::catch(Addressee::Child { stop_signal })?;
        let successor = port_owner(&settings);
        let process = start(&call.arguments[1..])?;
        let server = Server { settings: &settings, process, stop_signal, kill_timeout, successor };
        let status =
            Box::pin(server.supervise(Registration::new(&session, &settings), signals)).await;
        match supervisor::exit_code(status) {
            0 => Ok(()),
            code => Err(Stop::silent(code)),
        }
    })
}

fn stop_signal(call: &Call) -> Result<Option<Signal>, Stop> {
    let text = call.flags.string("stop-signal");
    let known = [STOPS, OTHERS].concat();
    supervisor::parse_signal(&text)
        .ok()
        .filter(|it| it.is_none_or(|it| known.contains(&it)))
        .ok_or_else(|| bad(&format!("invalid --stop-signal {text:?}: expected one of {known:?}")))
}

/// The process leads a process group, so that Ctrl-C on a terminal reaches only etcdctl.
fn start(arguments: &[OsString]) -> Result<Process, Stop> {
    let mut command = std::process::Command::new(&arguments[0]);
    command.args(&arguments[1..]);
    Process::spawn_guarded(command, Scope::Group).map_err(|error| {
        let code = if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_STARTED };
        Stop::error(code, start_text(&arguments[0], &error))
    })
}

/// Checks whether another process listens on the port; call it only while the child is not running.
/// The check binds without listening, which disturbs nobody.
fn port_owner(settings: &Settings) -> Successor {
    let is_in_use = |ip: IpAddr| {
        let socket = if ip.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() };
        let bound = socket.and_then(|it| {
            it.set_reuseaddr(true).and_then(|()| it.bind((ip, settings.port).into()))
        });
        bound.is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
    };
    let is_taken =
        is_in_use(Ipv4Addr::UNSPECIFIED.into()) || is_in_use(Ipv6Addr::UNSPECIFIED.into());
    if is_taken { Successor::OtherCopy } else { Successor::None }
}

/// The running command.
struct Server<'a> {
    settings: &'a Settings,
    process: Process,
    stop_signal: Option<Signal>,
    kill_timeout: Duration,
    /// The port's owner before the child started.
    successor: Successor,
}

impl Server<'_> {
    /// Returns when the process group has exited and the entries have been removed.
    async fn supervise(&self, registration: Registration<'_>, mut signals: Signals) -> ExitStatus {
        let forwarded = Cell::new(None);
        let forward = |signal| {
            forwarded.set(Some((signal, Instant::now())));
            self.process.signal(signal);
        };
        let first = tokio::select! {
            // systemd signals the child too, whose exit must not pass for the end of a job.
            biased;
            never = registration.keep() => match never {},
            signal = signals.next_stop(forward) => Some(self.stop_signal.unwrap_or(signal)),
            _ = self.process.wait() => None,
        };
        let recent = forwarded.get().filter(|(_, at)| at.elapsed() < SIGNAL_EFFECT_TIME);
        if let (None, Some((signal, _))) = (first, recent) {
            cli::hint(&format!(
                "if {signal} stops this command, add --stop-signal {signal} to drain it first"
            ));
        }
        // If the child exited by itself, check the port again: a copy that started at the same time
        // may have bound it first.
        let successor = if first.is_some() { self.successor } else { port_owner(self.settings) };
        let (sender, withdrawn) = oneshot::channel();
        let withdraw = async { sender.send(registration.withdraw(successor).await) };
        let drained = async {
            let signal = first?;
            let drain = withdrawn.await.unwrap_or_default();
            if !drain.is_zero() {
                say(&self.settings.service, &format!("forwarding {signal} in {drain:?}"));
            }
            tokio::time::sleep(drain).await;
            Some(signal)
        };
        let stop = async {
            self.process.stop(tokio::select! {
                Some(signal) = drained => signal,
                second = signals.next_stop(forward) => second,
                // Stop any workers that outlive the child, or they would keep the port.
                _ = self.process.wait() => Signal::SIGTERM,
            });
            let mut exited = std::pin::pin!(self.wait_for_group());
            loop {
                tokio::select! {
                    status = &mut exited => return status,
                    signal = signals.next_stop(forward) => self.process.stop(signal),
                }
            }
        };
        let (_, status) = tokio::join!(withdraw, stop);
        if first.is_none() && recent.is_none() {
            registration.record_exit(status).await;
        }
        registration.close().await;
        status
    }

    /// Waits for the whole process group, because a wrapper script may exit before its server. If
    /// etcdctl is PID 1 and exited then, the kernel would kill the server mid-request.
    async fn wait_for_group(&self) -> ExitStatus {
        let status = self.process.wait().await;
        if !self.process.wait_all(self.kill_timeout).await {
            let time = self.kill_timeout;
            say(
                &self.settings.service,
                &format!(
                    "killed the processes that outlived the command by {time:?} (--kill-timeout)"
                ),
            );
        }
        status
    }
}
