//! Runs checks and reloads.
//!
//! Invariants: a command has ended when its shell has; what it has started in the background lives
//!             on, and can still write to its output after this program has ended.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use cli::{io_text, status_text};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::sync::oneshot;

/// This much of the end of a command's output is kept for the log.
const OUTPUT_MAX_BYTES: usize = 4 << 10;
/// The greatest capacity of a pipe, and so the most that a command can have left in it.
const PIPE_MAX_BYTES: usize = 1 << 20;

/// What becomes of a command that runs when this program ends, or when its resource is removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfAbandoned {
    Kill,
    /// Half a reload may leave a service stopped.
    LetFinish,
}

/// How a command has ended.
pub(crate) struct Ended {
    /// In Go's words, such as `exit status 3`.
    pub(crate) result: Result<(), String>,
    /// The end of standard output and standard error.
    pub(crate) output: String,
}

impl Ended {
    /// The failure, followed by the output.
    pub(crate) fn error(&self) -> Option<String> {
        let reason = self.result.as_ref().err()?;
        Some(if self.output.is_empty() {
            reason.clone()
        } else {
            format!("{reason}: {}", self.output)
        })
    }
}

/// A shell for `line`, in a process group of its own.
pub(crate) fn shell(line: &str) -> Command {
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(line).process_group(0);
    command
}

/// Waits for a process on a thread of its own, so that it is reaped even if nobody listens.
pub(crate) fn watch(mut child: Child) -> io::Result<(Pid, oneshot::Receiver<ExitStatus>)> {
    let (pid, (sender, receiver)) = (Pid::from_raw(child.id().cast_signed()), oneshot::channel());
    let thread = std::thread::Builder::new().spawn(move || child.wait().map(|it| sender.send(it)));
    if thread.is_err() {
        let _ = killpg(pid, Signal::SIGKILL);
    }
    thread.map(|_| (pid, receiver))
}

/// Runs `line`, and kills its process group after `limit`, unless that is zero.
pub(crate) async fn run(line: &str, limit: Duration, if_abandoned: IfAbandoned) -> Ended {
    let (mut running, mut end) = match start(line, if_abandoned) {
        Ok(started) => started,
        Err(error) => {
            let result = Err(format!("cannot start /bin/sh: {}", io_text(&error)));
            return Ended { result, output: String::new() };
        }
    };
    let mut deadline = std::pin::pin!(tokio::time::sleep(limit));
    let result = loop {
        tokio::select! {
            status = &mut end => break status.map_err(|error| error.to_string()).and_then(success),
            () = &mut deadline, if !limit.is_zero() => {
                running.kill();
                break Err(format!("killed after {limit:?}"));
            }
            () = running.read() => {}
        }
    };
    running.if_abandoned = IfAbandoned::LetFinish;
    running.read_rest();
    let cut = if running.is_cut { "..." } else { "" };
    Ended {
        result,
        output: format!("{cut}{}", String::from_utf8_lossy(&running.output).trim_end()),
    }
}

fn start(
    line: &str,
    if_abandoned: IfAbandoned,
) -> io::Result<(Running, oneshot::Receiver<ExitStatus>)> {
    let (reader, writer) = io::pipe()?;
    let pipe = Some(Receiver::from_owned_fd(reader.into())?);
    let child =
        shell(line).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
    let (group, end) = watch(child)?;
    Ok((Running { group, if_abandoned, pipe, output: Vec::new(), is_cut: false }, end))
}

fn success(status: ExitStatus) -> Result<(), String> {
    if status.success() { Ok(()) } else { Err(status_text(status)) }
}

struct Running {
    group: Pid,
    if_abandoned: IfAbandoned,
    /// `None` once all writers have closed it.
    pipe: Option<Receiver>,
    output: Vec<u8>,
    is_cut: bool,
}

impl Running {
    async fn read(&mut self) {
        let Some(pipe) = &mut self.pipe else { return std::future::pending().await };
        let mut buffer = vec![0; 64 << 10];
        let count = pipe.read(&mut buffer).await.unwrap_or(0);
        self.keep(&buffer[..count]);
    }

    /// Reads what is in the pipe now. Tokio may not know of it yet.
    fn read_rest(&mut self) {
        let mut buffer = [0; OUTPUT_MAX_BYTES];
        for _ in 0..PIPE_MAX_BYTES / buffer.len() {
            let Some(Ok(count)) = self.pipe.as_ref().map(|it| nix::unistd::read(it, &mut buffer))
            else {
                return;
            };
            self.keep(&buffer[..count]);
        }
    }

    fn keep(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            self.pipe = None;
        }
        self.output.extend_from_slice(bytes);
        let excess = self.output.len().saturating_sub(OUTPUT_MAX_BYTES);
        self.is_cut |= excess > 0;
        self.output.drain(..excess);
    }

    fn kill(&mut self) {
        // The group may have ended by itself.
        let _ = killpg(self.group, Signal::SIGKILL);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.if_abandoned == IfAbandoned::Kill {
            self.kill();
        } else if let Some(Ok(pipe)) = self.pipe.take().map(Receiver::into_blocking_fd) {
            // A daemon that has inherited the pipe would get SIGPIPE without a reader. This one
            // ends when the daemon does.
            let mut reader = shell("exec cat");
            reader.stdin(pipe).stdout(Stdio::null()).stderr(Stdio::null()).current_dir("/");
            let _ = reader.spawn().and_then(watch);
        }
    }
}
