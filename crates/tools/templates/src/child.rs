//! The command of `-exec`: starts it, restarts or signals it after a change, and stops it.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use rand::RngExt as _;
use supervisor::{Process, Scope, exit_code};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::log::Log;
use crate::shell;

/// The settings of the child.
#[derive(Clone, Debug)]
pub(crate) struct Exec {
    pub(crate) line: String,
    /// `None` to restart the child instead of signalling it.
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
    /// Stop the child with this signal, or with the configured one if `None`.
    Stop(Option<Signal>),
}

/// Runs the child until it exits or is stopped. Returns the exit code for this process.
pub(crate) async fn supervise(
    exec: Exec,
    mut orders: mpsc::Receiver<Order>,
    log: Log,
) -> io::Result<i32> {
    let mut child = start(&exec, &log)?;
    let mut reload_at = None;
    loop {
        let order = tokio::select! {
            biased;
            status = child.wait() => {
                let code = exit_code(status);
                log.info(format_args!("Child process exited with code {code}"));
                // Stop any workers that outlive the child, or they would keep the port.
                stop(&child, Some(Signal::SIGTERM), &exec, &log).await;
                return Ok(code);
            }
            order = orders.recv() => Some(order.unwrap_or(Order::Stop(None))),
            Some(()) = reload_is_due(&child, reload_at, &exec) => None,
        };
        match order {
            Some(Order::Reload) => {
                let pause = rand::rng().random_range(Duration::ZERO..=exec.splay);
                reload_at.get_or_insert(Instant::now() + pause);
            }
            Some(Order::Pass(signal)) => child.signal(signal),
            Some(Order::Stop(signal)) => {
                // Dying from the signal that we sent is not a failure.
                let status = stop(&child, signal.or(exec.kill_signal), &exec, &log).await;
                return Ok(status.code().unwrap_or(0));
            }
            None => {
                reload_at = None;
                if let Some(signal) = exec.reload_signal {
                    log.info(format_args!("Sending {signal} to the child process"));
                    child.signal(signal);
                    continue;
                }
                stop(&child, exec.kill_signal, &exec, &log).await;
                // Queued reloads are redundant, because the next child reads the current files.
                while let Ok(order) = orders.try_recv() {
                    if let Order::Stop(_) = order {
                        return Ok(0);
                    }
                }
                child = start(&exec, &log)?;
            }
        }
    }
}

fn start(exec: &Exec, log: &Log) -> io::Result<Process> {
    let child =
        Process::spawn_guarded(supervisor::shell(&shell::with_exec(&exec.line)), Scope::Group)?;
    log.info(format_args!("Started child process {}: {}", child.id(), exec.line));
    Ok(child)
}

/// Waits until a pending reload is due and the child can handle its signal.
async fn reload_is_due(child: &Process, reload_at: Option<Instant>, exec: &Exec) -> Option<()> {
    sleep_until(reload_at?).await;
    if let Some(signal) = exec.reload_signal {
        child.wait_for_handler(signal).await;
    }
    Some(())
}

/// Stops the whole process group, so that the next child finds its port free.
async fn stop(child: &Process, signal: Option<Signal>, exec: &Exec, log: &Log) -> ExitStatus {
    let signal = signal.unwrap_or(Signal::SIGKILL);
    if !child.is_gone() {
        log.info(format_args!("Stopping child process {} with {signal}", child.id()));
    }
    child.stop(signal);
    if !child.wait_all(exec.kill_timeout).await {
        log.warning(format_args!(
            "Killing child process {} after {:?}",
            child.id(),
            exec.kill_timeout
        ));
    }
    child.wait().await
}
