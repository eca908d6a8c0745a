//! Stops a child if this process is killed, or is paused at the child's deadline.

use std::io::{self, PipeReader, PipeWriter, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};
use std::time::Instant;

use nix::sys::signal::Signal;
use nix::unistd::Pid;

use crate::process::{Process, Scope, shell};

/// It reads two lines: the seconds until the deadline and its signal, if any; and the ID to kill, which
/// is negative for a process group.
const SCRIPT: &str = include_str!("guard.sh");

/// When a guard stops a child, and how.
#[derive(Clone, Copy, Debug)]
pub enum Deadline {
    /// SIGTERM for the child.
    Terminate(Instant),
    /// SIGKILL for the child and its descendants.
    Kill(Instant),
}

/// A shell that sends SIGTERM to a child, and SIGKILL after ten seconds, when this is dropped or
/// this process dies.
pub(crate) struct Guard {
    shell: Box<Process>,
    input: PipeWriter,
    /// Gets a line when the shell has sent SIGTERM at the deadline.
    output: UnixStream,
    /// Keeps a write from raising SIGPIPE if the shell has died. The child then runs unguarded.
    _reader: PipeReader,
}

impl Guard {
    /// Starts a child and its guard.
    pub(crate) fn spawn(
        mut command: Command,
        scope: Scope,
        deadline: Option<Deadline>,
    ) -> io::Result<(Process, Option<Self>)> {
        let mut guard = Self::start(deadline);
        if let Some(guard) = &mut guard {
            if scope == Scope::Group {
                guard.input.write_all(b"-")?;
            }
            // This process could be killed or paused before it learns the ID.
            platform::report_id_before_exec(&mut command, guard.input.try_clone()?);
        }
        match Process::spawn(command, scope) {
            Ok(process) => Ok((process, guard)),
            Err(error) => {
                guard.into_iter().for_each(Self::dismiss);
                Err(error)
            }
        }
    }

    /// Guards a running process.
    pub(crate) fn attach(id: Pid, deadline: Option<Deadline>) -> Option<Self> {
        let mut guard = Self::start(deadline)?;
        writeln!(guard.input, "{id}").ok().map(|()| guard)
    }

    /// Starts the shell. If there is none, says so on standard error.
    fn start(deadline: Option<Deadline>) -> Option<Self> {
        // PID 1 needs no guard: the kernel kills all other processes when it exits. Its image may
        // also lack a shell.
        if std::process::id() == 1 {
            return None;
        }
        let started = io::pipe().and_then(|(reader, mut input)| {
            // A variable keeps the script out of process listings.
            let mut command = shell(r#"eval "$ETCDCTL_GUARD""#);
            command.env("ETCDCTL_GUARD", SCRIPT);
            let (output, stdout) = UnixStream::pair()?;
            output.set_nonblocking(true)?;
            command.stdin(reader.try_clone()?).stdout(OwnedFd::from(stdout)).stderr(Stdio::null());
            let shell = Box::new(Process::spawn(command, Scope::Group)?);
            if let Some(deadline) = deadline {
                let (time, signal) = match deadline {
                    Deadline::Terminate(time) => (time, "TERM"),
                    Deadline::Kill(time) => (time, "KILL"),
                };
                let left = time.saturating_duration_since(Instant::now());
                write!(input, "{:.3} {signal}", left.as_secs_f64())?;
            }
            writeln!(input)?;
            Ok(Self { shell, input, output, _reader: reader })
        });
        let warn = |error: &io::Error| {
            cli::note(&format!(
                "/bin/sh: {error}; if this process is killed, the command keeps running"
            ))
        };
        started.inspect_err(warn).ok()
    }

    /// Returns `true` once after the child got SIGTERM at its deadline.
    pub(crate) fn take_terminated(&mut self) -> bool {
        self.output.read_exact(&mut [0]).is_ok()
    }

    pub(crate) fn id(&self) -> Pid {
        self.shell.id()
    }

    /// Stops the guard without signalling the child, whose PID may be reused.
    pub(crate) fn dismiss(self) {
        self.shell.stop(Signal::SIGKILL);
    }
}
