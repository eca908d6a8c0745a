//! Enforces a memory limit on a server, including its page cache.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, Result};

use super::cluster::command;

/// The number of groups so far. It names them, because several clusters can run at once.
static GROUPS: AtomicU64 = AtomicU64::new(0);

/// A control group inside that of this process. Drop it after its processes have ended.
#[derive(Debug)]
pub(super) struct MemoryLimit {
    bytes: u64,
    /// `None` with version 2 of control groups, where systemd creates the group.
    group: Option<PathBuf>,
}

impl MemoryLimit {
    /// Creates the group for one member.
    pub(super) fn new(mib: u64) -> Result<Self> {
        let groups = fs::read_to_string("/proc/self/cgroup")?;
        let own = groups.lines().find_map(|line| line.split_once(":memory:"));
        let number = GROUPS.fetch_add(1, Ordering::Relaxed);
        let name = format!("bench-{}-{number}", std::process::id());
        let group = own.map(|(_, own)| format!("/sys/fs/cgroup/memory{own}/{name}").into());
        let limit = Self { bytes: mib << 20, group };
        if let Some(group) = &limit.group {
            fs::create_dir(group).context("create a control group; a memory limit needs root")?;
            fs::write(group.join("memory.limit_in_bytes"), limit.bytes.to_string())?;
        }
        Ok(limit)
    }

    /// Returns the command that runs a server within the limit.
    pub(super) fn command(&self, binary: &Path) -> Command {
        let mut command = command(if self.group.is_some() { "sh" } else { "systemd-run" }.as_ref());
        match &self.group {
            Some(group) => {
                command.args(["-c", r#"echo $$ >"$0/cgroup.procs" && exec "$@""#]).arg(group)
            }
            None => command.args(["--scope", "--property", &format!("MemoryMax={}", self.bytes)]),
        };
        command.arg(binary);
        command
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        // An empty group that stays behind does no harm.
        let _ = self.group.as_ref().map(fs::remove_dir);
    }
}
