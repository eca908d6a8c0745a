//! A command that runs in the background while the script continues.

use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use e2e::etcdctl::Finished;
use e2e::{Exit, eventually, until};

/// Maximum time until a background command prints something or ends. It is long enough for a lease
/// with the shortest TTL to expire.
const PATIENCE: Duration = Duration::from_secs(30);

/// A command that runs in the background. It is killed when this value is dropped.
pub(super) struct Running {
    child: Child,
    stdout: PathBuf,
    stderr: PathBuf,
}

impl Running {
    /// Starts a command in the background and writes `input` to its standard input, which stays
    /// open.
    pub(super) fn start(mut command: Command, name: &str, directory: &Path, input: &str) -> Self {
        let file = |kind: &str| directory.join(format!("{name}.{kind}"));
        let (stdout, stderr) = (file("stdout"), file("stderr"));
        let create = |path: &Path| File::create(path).expect("create a file for the output");
        let child = command
            .stdin(Stdio::piped())
            .stdout(create(&stdout))
            .stderr(create(&stderr))
            .process_group(0)
            .spawn()
            .unwrap_or_else(|error| panic!("start {command:?}: {error}"));
        let mut running = Self { child, stdout, stderr };
        running.say(input);
        running
    }

    /// Writes a text to the standard input of the command.
    pub(super) fn say(&mut self, text: &str) {
        let stdin = self.child.stdin.as_mut().expect("piped");
        // Writing fails if the command has already ended. The error is ignored, because the
        // command's output shows why it ended.
        let _ = stdin.write_all(text.as_bytes());
    }

    /// Waits until the output of the command contains `text` and ends with a complete line.
    pub(super) fn wait_output(&self, text: &str) {
        eventually(&format!("output {text:?}"), PATIENCE, || {
            let output = read(&self.stdout);
            (output.contains(text) && output.ends_with('\n')).then_some(())
        });
    }

    /// Waits until the command ends. Until then, calls `meanwhile` repeatedly.
    pub(super) fn wait_end(mut self, mut meanwhile: impl FnMut()) -> Finished {
        let exit = until(PATIENCE, || {
            let exit = self.child.try_wait().expect("wait for child");
            if exit.is_none() {
                meanwhile();
            }
            exit
        });
        let (stdout, stderr) = (read(&self.stdout), read(&self.stderr));
        let Some(exit) = exit else { panic!("no end; stdout: {stdout}\nstderr: {stderr}") };
        Finished { exit: Exit::from(exit), stdout, stderr }
    }

    /// Waits until `text` ends in the last line of the output, stops the command and returns its
    /// output. A text that more lines follow does not count: the command could be stopped between
    /// them, and its output would differ from run to run.
    pub(super) fn end_after(mut self, text: &str) -> Finished {
        let arrived = until(PATIENCE, || {
            let output = read(&self.stdout);
            let (_, rest) = output.strip_suffix('\n')?.rsplit_once(text)?;
            (!rest.contains('\n')).then_some(())
        });
        assert!(arrived.is_some(), "{text:?} does not end the output {:?}", read(&self.stdout));
        self.kill();
        self.wait_end(|| ())
    }

    fn kill(&mut self) {
        // Killing the command fails if it has already ended.
        let _ = self.child.kill();
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.kill();
        let _ = self.child.wait();
    }
}

fn read(path: &Path) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}
