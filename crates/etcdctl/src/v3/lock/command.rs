//! Runs the user's command while `lock` holds the lock or `elect` is the leader.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use cli::{Flag, Kind, Stop, start_text, status_text};
use etch_client::Session as Lease;
use etch_client::etcdserverpb::LeaseTimeToLiveRequest;
use nix::sys::signal::Signal;
use signal_hook::consts::SIGTERM;
use supervisor::{Deadline, Job};
use tokio::time::{sleep_until, timeout_at};

use crate::v3::session::{FAILED, Interrupted};

/// Exit code if a signal ended the command, as in Go's etcdctl.
const ENDED_BY_SIGNAL: i32 = 255;
/// The last signal is sent this long before the lease's deadline, because timers fire late.
const KILL_MARGIN: Duration = Duration::from_millis(50);
/// The command gets SIGTERM at most this long before the lease's deadline.
const GRACE_MAX: Duration = Duration::from_secs(1);

pub(in crate::v3) const KILL_FLAG: Flag = Flag::new(
    &["kill"],
    Kind::Switch,
    "with a command: follow SIGTERM with SIGKILL before a lost lease can expire",
);

/// A lock that is held, or a leadership.
pub(in crate::v3) struct Tenure<'a> {
    /// What is held, as named in error messages.
    pub(in crate::v3) name: &'static str,
    pub(in crate::v3) lease: &'a Lease,
    pub(in crate::v3) key: &'a [u8],
    /// The fencing revision, which increases with each new holder.
    pub(in crate::v3) revision: i64,
    /// `--kill`.
    pub(in crate::v3) kills: bool,
}

impl Tenure<'_> {
    /// Runs a command and propagates its exit code. The command gets SIGTERM if etcdctl receives
    /// SIGTERM, is killed, or is about to lose its lease. `deleted` completes when
    /// the key is gone.
    pub(in crate::v3) async fn run(
        &self,
        args: &[OsString],
        deleted: impl Future<Output = ()>,
        ended: &mut Interrupted,
    ) -> Result<(), Stop> {
        let mut command = Command::new(&args[0]);
        command
            .args(&args[1..])
            // The command must not read the input of a script in which `etcdctl lock` runs in a
            // loop. Go's etcdctl does the same.
            .stdin(Stdio::null())
            .env("ETCD_LOCK_KEY", OsStr::from_bytes(self.key))
            .env("ETCD_LOCK_REV", self.revision.to_string());
        let deadline = self.wait_for_time_to_run().await?;
        let mut job = Job::spawn(command, self.for_guard(deadline))
            .map_err(|error| Stop::error(FAILED, start_text(&args[0], &error)))?;
        let lost = self.supervise(&mut job, deadline, deleted, ended).await;
        if let Some(deadline) = lost {
            self.stop(&mut job, deadline).await;
            // Only now, because a write to a full pipe blocks.
            let name = self.name;
            cli::note(&format!("the {name} is lost: its lease could not be renewed in time"));
        }
        let status = job.process().wait().await;
        match status.code() {
            Some(0) if lost.is_some() => Err(Stop::error(FAILED, "session expired")),
            Some(0) => Ok(()),
            code => Err(Stop::error(code.unwrap_or(ENDED_BY_SIGNAL), status_text(status))),
        }
    }

    /// Returns the lease's deadline as soon as the command would not get SIGTERM at once.
    async fn wait_for_time_to_run(&self) -> Result<Instant, Stop> {
        loop {
            let deadline = self.lease.deadline();
            if Instant::now() < self.terminate_at(deadline) {
                return Ok(deadline);
            }
            let changed = timeout_at(deadline.into(), self.lease.deadline_changed(deadline));
            changed.await.map_err(|_| Stop::error(FAILED, "session expired"))?;
        }
    }

    /// Returns `None` when the command exits, or else the time by which it must be stopped.
    async fn supervise(
        &self,
        job: &mut Job,
        mut deadline: Instant,
        deleted: impl Future<Output = ()>,
        ended: &mut Interrupted,
    ) -> Option<Instant> {
        let mut revoked = std::pin::pin!(self.revoked(deleted));
        loop {
            tokio::select! {
                biased;
                () = &mut revoked => return Some(deadline.min(Instant::now() + GRACE_MAX)),
                () = self.extended(deadline) => {
                    deadline = self.lease.deadline();
                    job.set_deadline(Some(self.for_guard(deadline)));
                }
                () = sleep_until(self.terminate_at(deadline).into()) => return Some(deadline),
                _ = job.process().wait() => return None,
                signal = ended.wait() => {
                    // Ctrl-C does not have to be forwarded: the terminal sends it to all processes
                    // of the group, and the command is one of them.
                    if signal == SIGTERM {
                        job.process().signal(Signal::SIGTERM);
                    }
                }
            }
        }
    }

    /// Sends SIGTERM, and with `--kill` SIGKILL just before `deadline`. A renewal postpones that.
    async fn stop(&self, job: &mut Job, mut deadline: Instant) {
        job.terminate();
        if !self.kills {
            return job.set_deadline(None);
        }
        let mut known = self.lease.deadline();
        let mut has_exited = false;
        loop {
            tokio::select! {
                () = sleep_until((deadline - KILL_MARGIN).into()) => return job.kill().await,
                // An earlier deadline is that of a revocation, which no response undoes.
                () = self.extended(known), if deadline >= known => {
                    known = self.lease.deadline();
                    deadline = known;
                    job.set_deadline(Some(self.for_guard(deadline)));
                }
                _ = job.process().wait(), if !has_exited => {
                    has_exited = true;
                    job.signal_all(Signal::SIGTERM);
                }
                () = job.wait_all(), if has_exited => return,
            }
        }
    }

    /// Completes when the lease is gone. A command may delete its key to release the lock early, as
    /// with Go's etcdctl, so a deletion only prompts a check.
    async fn revoked(&self, deleted: impl Future<Output = ()>) {
        let is_gone = async {
            deleted.await;
            let request = LeaseTimeToLiveRequest { id: self.lease.lease(), keys: false };
            let lease = self.lease.client().lease_time_to_live(request).await;
            lease.is_ok_and(|lease| lease.granted_ttl == 0)
        };
        tokio::select! {
            true = is_gone => {}
            () = self.lease.expired() => {}
        }
    }

    async fn extended(&self, known: Instant) {
        self.lease.deadline_changed(known).await;
        if self.lease.deadline() < known {
            std::future::pending::<()>().await;
        }
    }

    fn for_guard(&self, deadline: Instant) -> Deadline {
        let time = deadline - KILL_MARGIN;
        if self.kills { Deadline::Kill(time) } else { Deadline::Terminate(time) }
    }

    /// The grace period is short, because a renewal during it would have saved the command.
    fn terminate_at(&self, deadline: Instant) -> Instant {
        deadline - GRACE_MAX.min(self.lease.ttl() / 10)
    }
}
