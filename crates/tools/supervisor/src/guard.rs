//! Stops a child if this process is killed, or is paused at the child's deadline.

use std::io::{self, PipeWriter, Write as _};
use std::process::Stdio;
use std::time::Instant;

use nix::sys::signal::Signal;
use nix::unistd::Pid;

use crate::process::{Process, Scope, shell};

/// It reads one line: the ID to kill, and optionally the seconds until the deadline.
const SCRIPT: &str = include_str!("guard.sh");

/// A shell that sends SIGTERM to a child, and SIGKILL after ten seconds, when this is dropped or
/// this process dies.
pub(crate) struct Guard {
    shell: Box<Process>,
    input: PipeWriter,
}

impl Guard {
    /// Starts the shell. If there is none, says so on standard error.
    pub(crate) fn start() -> Option<Self> {
        // PID 1 needs no guard: the kernel kills all other processes when it exits. Its image may
        // also lack a shell.
        if std::process::id() == 1 {
            return None;
        }
        let started = io::pipe().and_then(|(reader, input)| {
            // A variable keeps the script out of process listings.
            let mut command = shell(r#"eval "$ETCDCTL_GUARD""#);
            command.env("ETCDCTL_GUARD", SCRIPT);
            command.stdin(reader).stdout(Stdio::null()).stderr(Stdio::null());
            Ok(Self { shell: Box::new(Process::spawn(command, Scope::Group)?), input })
        });
        let warn = |error: &io::Error| {
            cli::note(&format!(
                "/bin/sh: {error}; if this process is killed, the command keeps running"
            ))
        };
        started.inspect_err(warn).ok()
    }

    /// Guards a process, or for a negative ID a process group. It gets SIGKILL at `deadline`.
    pub(crate) fn watch(&mut self, target: Pid, deadline: Option<Instant>) {
        let left = deadline.map(|time| time.saturating_duration_since(Instant::now()));
        let seconds = left.map(|left| format!("{:.3}", left.as_secs_f64())).unwrap_or_default();
        // If the guard has died, the child runs unguarded.
        let _ = self.input.write_all(format!("{target} {seconds}\n").as_bytes());
    }

    pub(crate) fn id(&self) -> Pid {
        self.shell.id()
    }

    /// Stops the guard without signalling the child, whose PID may be reused.
    pub(crate) fn dismiss(self) {
        self.shell.stop(Signal::SIGKILL);
    }
}
