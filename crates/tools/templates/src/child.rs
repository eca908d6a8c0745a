//! The command of `-exec`: starts it, restarts or signals it after a change, and stops it.

use std::io::{self, IsTerminal as _};
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use cli::Guard;
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::log::Log;
use crate::{command, shell};

/// How often the process group of a child that has ended is checked for other processes.
const GROUP_PAUSE: Duration = Duration::from_millis(20);

/// The settings of the child.
#[derive(Clone, Debug)]
pub(crate) struct Exec {
    pub(crate) line: String,
    /// `None` for a restart.
    pub(crate) reload_signal: Option<Signal>,
    /// `None` for SIGKILL at once.
    pub(crate) kill_signal: Option<Signal>,
    pub(crate) kill_timeout: Duration,
    pub(crate) splay: Duration,
}

/// What the engine asks of the child.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Order {
    /// Files have changed.
    Reload,
    Pass(Signal),
    /// Stop it with this signal, or with that of the settings.
    Stop(Option<Signal>),
}

/// Runs the child until it ends by itself or is stopped. Returns the exit code for this program.
pub(crate) async fn supervise(
    exec: Exec,
    mut orders: mpsc::Receiver<Order>,
    log: Log,
) -> io::Result<i32> {
    let mut child = Child::start(&exec, &log)?;
    let mut reload_at = None;
    loop {
        let order = tokio::select! {
            biased;
            status = &mut child.end => {
                child.guard.dismiss();
                let code = status.map_or(1, exit_code);
                log.info(format_args!("Child process has ended with exit code {code}"));
                return Ok(code);
            }
            order = orders.recv() => Some(order.unwrap_or(Order::Stop(None))),
            () = sleep_until(reload_at.unwrap_or_else(Instant::now)), if reload_at.is_some() => None,
        };
        match order {
            Some(Order::Reload) => {
                let pause = SmallRng::from_os_rng().random_range(Duration::ZERO..=exec.splay);
                reload_at.get_or_insert(Instant::now() + pause);
            }
            Some(Order::Pass(signal)) => child.signal(signal),
            Some(Order::Stop(signal)) => {
                // Ending by the signal is what was asked for, and so no failure.
                let status = child.stop(signal.or(exec.kill_signal), &exec, &log).await;
                return Ok(status.and_then(|status| status.code()).unwrap_or(0));
            }
            None => {
                reload_at = None;
                if let Some(signal) = exec.reload_signal {
                    log.info(format_args!("Sending {signal} to the child process"));
                    child.signal(signal);
                    continue;
                }
                child.stop(exec.kill_signal, &exec, &log).await;
                // The next child reads the files as they are now.
                while let Ok(order) = orders.try_recv() {
                    if let Order::Stop(_) = order {
                        return Ok(0);
                    }
                }
                child = Child::start(&exec, &log)?;
            }
        }
    }
}

fn exit_code(status: ExitStatus) -> i32 {
    status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0))
}

struct Child {
    pid: Pid,
    end: oneshot::Receiver<ExitStatus>,
    guard: Guard,
}

impl Child {
    fn start(exec: &Exec, log: &Log) -> io::Result<Self> {
        let mut command = command::shell(&shell::with_exec(&exec.line));
        // A process group in the background is stopped when it reads from the terminal.
        if io::stdin().is_terminal() {
            command.stdin(Stdio::null());
        }
        let mut guard = Guard::start();
        let (pid, end) = command::watch(command.spawn()?)?;
        guard.watch_group(pid);
        log.info(format_args!("Started child process {pid}: {}", exec.line));
        Ok(Self { pid, end, guard })
    }

    /// Signals the child alone, because a server's workers must not get their master's signal.
    fn signal(&self, signal: Signal) {
        // If it has just ended, `end` says so.
        let _ = kill(self.pid, signal);
    }

    /// Ends the whole process group, so that the next child finds its port free.
    async fn stop(mut self, signal: Option<Signal>, exec: &Exec, log: &Log) -> Option<ExitStatus> {
        let (group, signal) = (self.pid, signal.unwrap_or(Signal::SIGKILL));
        log.info(format_args!("Stopping child process {group} with {signal}"));
        let _ = killpg(group, signal);
        let mut status = None;
        let ended = timeout(exec.kill_timeout, async {
            status = Some((&mut self.end).await.ok());
            while killpg(group, None).is_ok() {
                // As the first process of a container, this program inherits the orphans.
                let _ = waitpid(Pid::from_raw(-group.as_raw()), Some(WaitPidFlag::WNOHANG));
                sleep(GROUP_PAUSE).await;
            }
        });
        if ended.await.is_err() {
            log.warning(format_args!(
                "Killing child process {group} after {:?}",
                exec.kill_timeout
            ));
            let _ = killpg(group, Signal::SIGKILL);
        }
        self.guard.dismiss();
        match status {
            Some(status) => status,
            None => self.end.await.ok(),
        }
    }
}
