//! Finds out whether SIGTERM was sent to our whole process group, which no system call tells.

use std::io::{self, PipeWriter};
use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::process::{Process, Scope, shell};

/// `timeout` and systemd signal their own child first, and the other processes within this time.
const SPREAD_TIME: Duration = Duration::from_millis(20);

/// An idle shell in our process group, which SIGTERM kills. It exits when this is dropped.
pub(crate) struct Witness {
    shell: Process,
    _input: PipeWriter,
}

impl Witness {
    pub(crate) fn spawn() -> io::Result<Self> {
        let (reader, input) = io::pipe()?;
        let mut command = shell("trap '' HUP INT QUIT; read -r end");
        command.stdin(reader).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Self { shell: Process::spawn(command, Scope::Process)?, _input: input })
    }

    /// Whether it has got SIGTERM. This ends the witness, and is cancel-safe.
    pub(crate) async fn was_terminated(&self) -> bool {
        tokio::time::sleep(SPREAD_TIME).await;

        // The first fatal signal determines the exit status, however late the process runs.
        self.shell.signal(Signal::SIGKILL);
        self.shell.wait().await.signal() == Some(Signal::SIGTERM as i32)
    }
}
