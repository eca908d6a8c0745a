//! Stops a child if this process is killed, or is paused at the child's deadline.

use std::io::{self, PipeReader, PipeWriter, Write as _};
use std::process::{Command, Stdio};
use std::time::Instant;

use nix::sys::signal::Signal;
use nix::unistd::Pid;

use crate::process::{Process, Scope, shell};

/// It reads two lines: the seconds until the deadline, the mark and the daemons, if any; and the ID
/// to kill, if any, which is negative for a process group.
const SCRIPT: &str = include_str!("guard.sh");

/// When a guard kills a job, and how it finds the job's orphans.
#[derive(Clone, Copy)]
pub(crate) struct Deadline<'a> {
    pub(crate) time: Instant,
    /// The name of an environment variable that only the job's processes have.
    pub(crate) mark: &'a str,
    /// These processes and their descendants have the mark too, but are spared.
    pub(crate) daemons: &'a [Pid],
}

/// A shell that sends SIGTERM to a child, and SIGKILL after ten seconds, when this is dropped or
/// this process dies.
pub(crate) struct Guard {
    shell: Box<Process>,
    input: PipeWriter,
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

    /// Guards a running job. `id` is `None` if only orphans are left.
    pub(crate) fn attach(id: Option<Pid>, deadline: Deadline) -> Option<Self> {
        let mut guard = Self::start(Some(deadline))?;
        let id = id.map(|id| id.to_string()).unwrap_or_default();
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
            command.stdin(reader.try_clone()?).stdout(Stdio::null()).stderr(Stdio::null());
            let shell = Box::new(Process::spawn(command, Scope::Group)?);
            if let Some(Deadline { time, mark, daemons }) = deadline {
                let left = time.saturating_duration_since(Instant::now());
                write!(input, "{:.3} {mark}", left.as_secs_f64())?;
                daemons.iter().try_for_each(|id| write!(input, " {id}"))?;
            }
            writeln!(input)?;
            Ok(Self { shell, input, _reader: reader })
        });
        let warn = |error: &io::Error| {
            cli::note(&format!(
                "/bin/sh: {error}; if this process is killed, the command keeps running"
            ))
        };
        started.inspect_err(warn).ok()
    }

    pub(crate) fn id(&self) -> Pid {
        self.shell.id()
    }

    /// Stops the guard without signalling the child, whose PID may be reused.
    pub(crate) fn dismiss(self) {
        self.shell.stop(Signal::SIGKILL);
    }
}
