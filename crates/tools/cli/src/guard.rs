//! Stops a command that this program has started, if this program is killed.
//!
//! Source:     decision 0060.

use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use nix::unistd::Pid;

use crate::output::note;

/// Reads an argument for `kill`, and waits for the end of its input, which comes when this program dies.
const SCRIPT: &str = "trap '' HUP INT QUIT TERM; read -r id || exit; read -r end; signal=TERM; \
    for second in 1 2 3 4 5 6 7 8 9 10; do kill -$signal $id || exit; signal=0; sleep 1; done; \
    kill -KILL $id";

/// A shell that sends SIGTERM to a command, and SIGKILL after ten seconds, when this is dropped or
/// this program dies. Start it before the command, so that the command is hardly ever without it.
pub struct Guard(Option<Child>);

impl Guard {
    /// Starts the shell. If there is none, says so on standard error, and guards nothing.
    #[must_use]
    pub fn start() -> Self {
        let mut shell = Command::new("/bin/sh");
        shell.args(["-c", SCRIPT]).process_group(0);
        let shell = shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        // The first process of a container takes all others along, and its image may have no shell.
        if let Some(error) = shell.as_ref().err().filter(|_| std::process::id() != 1) {
            note(&format!("/bin/sh: {error}; if this program is killed, the command runs on"));
        }
        Self(shell.ok())
    }

    /// Guards one process.
    pub fn watch_process(&mut self, process: Pid) {
        self.send(process.as_raw());
    }

    /// Guards the process group that `leader` leads.
    pub fn watch_group(&mut self, leader: Pid) {
        self.send(-leader.as_raw());
    }

    /// Ends the shell without a signal to the command. Call it when the command has ended, because
    /// another process may get its ID.
    pub fn dismiss(&mut self) {
        if let Some(mut shell) = self.0.take() {
            let _ = shell.kill().and_then(|()| shell.wait());
        }
    }

    fn send(&mut self, id: i32) {
        if let Some(input) = self.0.as_mut().and_then(|shell| shell.stdin.as_mut()) {
            // The command goes on without a guard that has died.
            let _ = input.write_all(format!("{id}\n").as_bytes());
        }
    }
}
