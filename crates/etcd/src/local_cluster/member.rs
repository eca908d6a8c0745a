//! The process of one member.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use cli::Stop;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getppid};
use serde_json::Value;

use super::addresses::MemberAddress;
use super::readiness::Readiness;

/// Environment variable with the process ID of the parent. The member must not outlive this parent.
const PARENT: &str = "LOCAL_CLUSTER_PARENT";
/// How long a member may take to stop before it is killed. A leader would wait longer for a
/// successor, in vain, because all members are stopping. Killing loses no acknowledged writes,
/// because they are on disk.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);
const STOP_PAUSE: Duration = Duration::from_millis(10);

/// In a member of a local cluster, makes the system send SIGTERM when the parent exits.
pub(crate) fn end_with_parent() {
    let Ok(parent) = std::env::var(PARENT) else { return };
    // If this fails, the parent still stops the member, unless it is killed.
    let _ = platform::terminate_with_parent();
    // The parent may have exited before the system was asked to send the signal.
    if parent != getppid().to_string() {
        std::process::exit(1);
    }
}

/// A running member. Its process is killed when this value is dropped.
pub(super) struct Member {
    address: MemberAddress,
    process: Child,
    ready: Readiness,
    log: PathBuf,
    /// Length of the log file before this start of the member.
    log_start: u64,
}

impl Member {
    /// Starts a member; its log is appended to `NAME.log`.
    pub(super) fn start(
        member: &MemberAddress,
        all: &[MemberAddress],
        directory: &Path,
        flags: &[OsString],
    ) -> Result<Self, Stop> {
        let log = directory.join(format!("{}.log", member.name));
        let start = || -> io::Result<(Child, Readiness, u64)> {
            let output = File::options().create(true).append(true).open(&log)?;
            let log_start = output.metadata()?.len();
            let (ready, socket) = Readiness::listen(&member.name)?;
            let process = command(member, all, directory)?
                .args(flags)
                .env("NOTIFY_SOCKET", socket)
                .env(PARENT, std::process::id().to_string())
                .stdin(Stdio::null())
                .stdout(output.try_clone()?)
                .stderr(output)
                // A member has its own process group, so that it does not receive ctrl-c. Only the
                // parent process receives ctrl-c, and then stops the members.
                .process_group(0)
                .spawn()?;
            Ok((process, ready, log_start))
        };
        let (process, ready, log_start) =
            start().map_err(|error| Stop::plain(format!("start {}: {error}", member.name)))?;
        Ok(Self { address: member.clone(), process, ready, log, log_start })
    }

    pub(super) fn name(&self) -> &str {
        &self.address.name
    }

    pub(super) fn client_url(&self) -> String {
        self.address.client_url()
    }

    /// Returns whether the member has begun to serve clients.
    pub(super) fn is_ready(&mut self) -> bool {
        self.ready.is_ready()
    }

    /// Returns how the member exited; `None` if it is still running.
    pub(super) fn end(&mut self) -> Option<String> {
        let status = self.process.try_wait().ok().flatten()?;
        let name = &self.address.name;
        if status.signal().is_some() {
            return Some(format!("{name} ended ({status})"));
        }
        let reason = last_reason(&self.read_log().unwrap_or_default());
        let reason = reason.unwrap_or_else(|| format!("{status}; see {}", self.log.display()));
        Some(format!("{name} ended: {reason}"))
    }

    fn read_log(&self) -> io::Result<String> {
        let mut log = File::open(&self.log)?;
        log.seek(SeekFrom::Start(self.log_start))?;
        let mut bytes = Vec::new();
        log.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // Killing a process and waiting for it fail only if it has already exited.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Builds the command line of a member. Leaves out environment variables whose flags are on this
/// command line, because a setting must not be given twice.
fn command(member: &MemberAddress, all: &[MemberAddress], directory: &Path) -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    let mut data_dir = OsString::from("--data-dir=");
    data_dir.push(directory.join(format!("{}.etcd", member.name)));
    command.arg(data_dir).env_remove("ETCD_DATA_DIR");
    // A file would replace all these flags, and start the member that it describes.
    command.env_remove("ETCD_CONFIG_FILE");
    let cluster: Vec<String> =
        all.iter().map(|member| format!("{}={}", member.name, member.peer_url())).collect();
    for (flag, value) in [
        ("name", member.name.clone()),
        ("listen-client-urls", member.client_url()),
        ("advertise-client-urls", member.client_url()),
        ("listen-peer-urls", member.peer_url()),
        ("initial-advertise-peer-urls", member.peer_url()),
        ("initial-cluster", cluster.join(",")),
        ("initial-cluster-token", "local-cluster".to_owned()),
        ("initial-cluster-state", "new".to_owned()),
    ] {
        command.arg(format!("--{flag}={value}"));
        command.env_remove(format!("ETCD_{}", flag.to_uppercase().replace('-', "_")));
    }
    Ok(command)
}

/// Returns the reason in the last line of a member's log. A member that exits on its own logs the
/// reason there.
fn last_reason(log: &str) -> Option<String> {
    let last = log.lines().last()?;
    let record: Value = serde_json::from_str(last).ok()?;
    let text = |key: &str| record.get(key).and_then(Value::as_str);
    let message = text("msg")?;
    Some(text("error").map_or_else(|| message.to_owned(), |error| format!("{message}: {error}")))
}

/// Stops all members at the same time.
pub(super) fn stop(members: &mut Vec<Member>) {
    for member in members.iter_mut() {
        if let Ok(id) = i32::try_from(member.process.id()) {
            // Sending the signal fails if the process has already exited.
            let _ = kill(Pid::from_raw(id), Signal::SIGTERM);
        }
    }
    let deadline = Instant::now() + STOP_TIMEOUT;
    let runs = |member: &mut Member| matches!(member.process.try_wait(), Ok(None));
    while Instant::now() < deadline && members.iter_mut().any(runs) {
        std::thread::sleep(STOP_PAUSE);
    }
    members.clear();
}
