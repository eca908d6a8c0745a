//! A slow disk, simulated with strace.

use std::process::Command;

use crate::{Process, TIMEOUT, TempDir, eventually};

/// Delays every sync of a process until this value is dropped.
pub struct SlowSyncs {
    strace: Process,
    _directory: TempDir,
}

impl SlowSyncs {
    /// Starts strace, and waits until it has attached to all threads of the process.
    pub fn begin(process: u32, delay_ms: u32) -> Self {
        Self::delay("fsync,fdatasync", process, delay_ms)
    }

    /// Like [`Self::begin`], and also delays each read of the database.
    pub fn with_slow_reads(process: u32, delay_ms: u32) -> Self {
        Self::delay("fsync,fdatasync,pread64", process, delay_ms)
    }

    fn delay(calls: &str, process: u32, delay_ms: u32) -> Self {
        let directory = TempDir::new("slow-syncs");
        let mut command = Command::new("strace");
        command.args(["-f", "-p", &process.to_string(), "-e", &format!("trace={calls}"), "-e"]);
        command.arg(format!("inject={calls}:delay_enter={delay_ms}ms"));
        let strace = Process::spawn("strace", command, &directory.join("strace.log"));
        let attached = format!("Process {process} attached");
        eventually("strace to attach", TIMEOUT, || strace.log().contains(&attached).then_some(()));
        Self { strace, _directory: directory }
    }

    /// Returns the number of syncs that have ended late.
    pub fn delayed(&self) -> usize {
        self.strace.log().matches("(DELAYED)").count()
    }
}
