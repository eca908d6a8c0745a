//! Runs the user's command while `lock` holds the lock or `elect` is the leader.
//!
//! Invariants: unless the command exits by itself, its descendants are gone before the lease is
//!             revoked or can expire.
//! Source:     decision 0060.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::pin::pin;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cli::{Flag, Kind, Stop, start_text, status_text};
use etch_client::Session as Lease;
use futures_util::FutureExt as _;
use nix::sys::signal::Signal;
use supervisor::Job;
use tokio::time::{sleep_until, timeout, timeout_at};

use crate::shared::session::FAILED;
use crate::shared::signals::Signals;

/// Exit code if a signal ended the command, as in Go's etcdctl.
const ENDED_BY_SIGNAL: i32 = 255;
/// SIGKILL is sent this long before the lease's deadline, because timers fire late.
const KILL_MARGIN: Duration = Duration::from_millis(50);
/// The command gets SIGTERM at most this long before the lease's deadline.
const GRACE_MAX: Duration = Duration::from_secs(1);
/// How long to wait for killed processes once the lock is lost.
const KILL_TIME: Duration = Duration::from_secs(2);

pub(in crate::commands) const KILL_FLAG: Flag = Flag::new(
    &["kill"],
    Kind::Switch,
    "has no effect: a command is always killed before its lease can expire",
);

pub(in crate::commands) const KILL_TIMEOUT_FLAG: Flag = Flag::new(
    &["kill-timeout"],
    Kind::Time,
    "after a signal: how long the command's other processes may outlive it",
)
.or("30s");

/// A lock that is held, or a leadership.
pub(in crate::commands) struct Tenure<'a> {
    /// What is held, as named in error messages.
    pub(in crate::commands) name: &'static str,
    pub(in crate::commands) lease: &'a Lease,
    pub(in crate::commands) key: &'a [u8],
    /// The fencing revision, which increases with each new holder.
    pub(in crate::commands) revision: i64,
    /// `--kill-timeout`.
    pub(in crate::commands) kill_timeout: Duration,
}

/// Why a command must stop although no signal has arrived.
#[derive(Clone, Copy)]
enum Loss {
    /// The lease is about to expire.
    Unrenewed,
    /// The key is gone, so the next holder may have started.
    Deleted,
}

/// How a job has ended.
#[derive(PartialEq, Eq)]
enum Ending {
    Complete,
    /// Processes have outlived the command by `--kill-timeout`.
    LeftoversKilled,
}

impl Tenure<'_> {
    /// Runs a command and propagates its exit code. `lost` completes when the key is gone or the
    /// lease's deadline has passed.
    pub(in crate::commands) async fn run(
        &self,
        args: &[OsString],
        lost: impl Future<Output = ()>,
        signals: &mut Signals,
    ) -> Result<(), Stop> {
        let deadline = tokio::select! {
            biased;
            _ = signals.next_stop(drop) => return Err(Stop::error(FAILED, "context canceled")),
            deadline = self.wait_for_time_to_run() => deadline?,
        };
        let job = Job::spawn(self.command(args), deadline - KILL_MARGIN)
            .map_err(|error| Stop::error(FAILED, start_text(&args[0], &error)))?;
        let ending = self.supervise(&job, deadline, lost, signals).await;

        // Only now, because a write to a full pipe blocks.
        let Self { name, kill_timeout, .. } = self;
        match ending {
            Ok(Ending::Complete) => {}
            Ok(Ending::LeftoversKilled) => cli::note(&format!(
                "killed the processes that outlived the command by {kill_timeout:?} (--kill-timeout)"
            )),
            Err(Loss::Unrenewed) => {
                cli::note(&format!("the {name} is lost: its lease could not be renewed in time"));
            }
            Err(Loss::Deleted) => {
                cli::note(&format!(
                    "the {name} is lost: its key was deleted, or its lease revoked"
                ));
            }
        }

        let status = job.process().wait().await;
        match (status.code(), ending) {
            (Some(0), Ok(Ending::Complete)) => Ok(()),
            (Some(0), Ok(Ending::LeftoversKilled)) => Err(Stop::silent(FAILED)),
            (Some(0), Err(_)) => Err(Stop::error(FAILED, "session expired")),
            (code, _) => Err(Stop::error(code.unwrap_or(ENDED_BY_SIGNAL), status_text(status))),
        }
    }

    fn command(&self, args: &[OsString]) -> Command {
        let mut command = Command::new(&args[0]);
        command
            .args(&args[1..])
            // The command must not read the input of a script in which `etcdctl lock` runs in a
            // loop. Go's etcdctl does the same.
            .stdin(Stdio::null())
            .env("ETCD_LOCK_KEY", OsStr::from_bytes(self.key))
            .env("ETCD_LOCK_REV", self.revision.to_string());
        command
    }

    /// Returns the lease's deadline as soon as the command would not get SIGTERM at once.
    async fn wait_for_time_to_run(&self) -> Result<Instant, Stop> {
        loop {
            let deadline = self.lease.deadline();
            if Instant::now() < deadline - self.grace() {
                return Ok(deadline);
            }
            let changed = timeout_at(deadline.into(), self.lease.deadline_changed(deadline));
            changed.await.map_err(|_| Stop::error(FAILED, "session expired"))?;
        }
    }

    /// Returns when the job is over, and stops it if the lock is lost or about to be.
    async fn supervise(
        &self,
        job: &Job,
        mut deadline: Instant,
        lost: impl Future<Output = ()>,
        signals: &mut Signals,
    ) -> Result<Ending, Loss> {
        let mut finished = pin!(self.finish(job, signals));
        let mut lost = pin!(lost);
        let loss = tokio::select! {
            biased;
            ending = &mut finished => {
                // After a pause of this process, nobody knows when the command has exited.
                let is_in_time = Instant::now() < deadline - KILL_MARGIN;
                return if is_in_time { Ok(ending) } else { Err(Loss::Unrenewed) };
            }
            () = self.wait_until_before(job, &mut deadline, self.grace()) => Loss::Unrenewed,
            () = &mut lost => Loss::Deleted,
        };

        job.terminate();
        let after_loss = async {
            if matches!(loss, Loss::Unrenewed) {
                lost.await;
            }
            tokio::time::sleep(GRACE_MAX).await;
        };
        tokio::select! {
            biased;
            _ = finished => return Err(loss),
            () = self.wait_until_before(job, &mut deadline, KILL_MARGIN) => {}
            () = after_loss => {}
        }
        let _ = timeout(KILL_TIME, job.kill()).await;
        Err(loss)
    }

    /// Passes signals on until the command exits. If it was stopped, also waits for its descendants.
    async fn finish(&self, job: &Job, signals: &mut Signals) -> Ending {
        let status = tokio::select! {
            never = forward_all(job, signals) => match never {},
            never = job.track_daemons() => match never {},
            status = job.process().wait() => status,
        };
        // Ctrl-C reaches both processes at once, so the exit may be noticed first.
        forward_all(job, signals).now_or_never();
        if status.code().is_some() && !job.is_stopping() {
            return Ending::Complete;
        }

        job.stop_leftovers(status);
        let exited = tokio::select! {
            never = forward_all(job, signals) => match never {},
            never = job.track_daemons() => match never {},
            exited = timeout(self.kill_timeout, job.wait_all()) => exited,
        };
        if exited.is_ok() {
            return Ending::Complete;
        }
        job.kill().await;
        Ending::LeftoversKilled
    }

    /// Completes when only `margin` is left of the lease. Each renewal moves `deadline` and the guard.
    async fn wait_until_before(&self, job: &Job, deadline: &mut Instant, margin: Duration) {
        loop {
            tokio::select! {
                biased;
                () = self.extended(*deadline) => {
                    *deadline = self.lease.deadline();
                    job.set_deadline(*deadline - KILL_MARGIN);
                }
                () = sleep_until((*deadline - margin).into()) => return,
            }
        }
    }

    /// An earlier deadline is that of a revocation, which is reported as a deleted key.
    async fn extended(&self, known: Instant) {
        self.lease.deadline_changed(known).await;
        if self.lease.deadline() < known {
            std::future::pending::<()>().await;
        }
    }

    /// How long before the deadline the command gets SIGTERM. That is short, because a renewal in
    /// this time would have saved the command.
    fn grace(&self) -> Duration {
        GRACE_MAX.min(self.lease.ttl() / 10)
    }
}

async fn forward_all(job: &Job, signals: &mut Signals) -> std::convert::Infallible {
    loop {
        job.pass_on_sigterm().await;
        match signals.next_stop(drop).await {
            signal if signals.was_typed() => job.record_typed(signal),
            // A server would take SIGHUP as a reload, and keep the lock.
            Signal::SIGHUP => job.terminate(),
            Signal::SIGTERM => job.record_sigterm(),
            signal => job.stop(signal),
        }
    }
}
