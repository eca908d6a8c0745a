//! Checks by a command, which may hang, print without end, or leave processes behind.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};

use gonet::Address;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{SignalKind, signal};

/// How much of the output is kept for the message about a failure.
const OUTPUT_MAX_BYTES: usize = 1024;
const READ_MAX_BYTES: usize = 64 << 10;

/// Passes if the shell's exit code is 0.
pub(super) async fn check(line: &str, instance: &Address) -> Result<(), String> {
    match run(line, instance).await {
        Ok((status, _)) if status.success() => Ok(()),
        Ok((status, output)) if output.is_empty() => Err(status.to_string()),
        Ok((status, output)) => Err(format!("{status}: {}", String::from_utf8_lossy(&output))),
        Err(error) => Err(format!("run /bin/sh: {error}")),
    }
}

async fn run(line: &str, instance: &Address) -> io::Result<(ExitStatus, Vec<u8>)> {
    let mut ended = signal(SignalKind::child())?;
    let (reader, writer) = io::pipe()?;
    let mut reader = Receiver::from_owned_fd(reader.into())?;
    let child = Command::new("/bin/sh")
        .args(["-c", line])
        .env("SERVICE_ADDRESS", &instance.host)
        .env("SERVICE_PORT", instance.port.to_string())
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .process_group(0)
        .spawn()?;
    let mut group = Group(Some(child));
    let (mut output, mut buffer, mut is_open) = (Vec::new(), vec![0; READ_MAX_BYTES], true);
    loop {
        let status = group.0.as_mut().map_or(Ok(None), Child::try_wait)?;
        let count = match status {
            // The pipe may stay open in a process that the command has left behind.
            Some(_) => nix::unistd::read(&reader, &mut buffer).unwrap_or(0),
            None => tokio::select! {
                _ = ended.recv() => continue,
                count = reader.read(&mut buffer), if is_open => count?,
            },
        };
        is_open = count > 0;
        output.extend(&buffer[..count.min(OUTPUT_MAX_BYTES - output.len())]);
        if let Some(status) = status {
            return Ok((status, output));
        }
    }
}

/// The shell and all that it has started. They are killed when this is dropped.
struct Group(Option<Child>);

impl Drop for Group {
    fn drop(&mut self) {
        let Some(mut shell) = self.0.take() else { return };
        let _ = killpg(Pid::from_raw(shell.id().cast_signed()), Signal::SIGKILL);
        if matches!(shell.try_wait(), Ok(None)) {
            tokio::task::spawn_blocking(move || shell.wait());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::{Check, CheckSettings};

    async fn outcome(line: &str, timeout: Duration) -> Result<(), String> {
        let settings = CheckSettings { timeout, tls: tls::ClientSettings::default() };
        Check::parse(&format!("cmd:{line}"), &settings).unwrap().unwrap().run("h", 8).await
    }

    #[tokio::test]
    async fn the_exit_code_decides_whatever_the_command_prints_or_leaves() {
        let flood = format!("exit status: 1:{}", " y".repeat(142) + " ");
        for (line, expected) in [
            ("test $SERVICE_ADDRESS:$SERVICE_PORT = h:8", Ok(())),
            ("printf 'a\\n\\033b' >&2; exit 3", Err("exit status: 3: a  b")),
            ("exec >&- 2>&-; kill -9 $$", Err("signal: 9 (SIGKILL)")),
            ("yes | head -c 10000000; exit 1", Err(flood.as_str())),
            ("sleep 600 &", Ok(())),
        ] {
            let found = outcome(line, Duration::from_secs(60)).await;
            assert_eq!(found, expected.map_err(str::to_owned), "{line}");
        }
    }

    #[tokio::test]
    async fn a_command_that_hangs_or_prints_for_ever_fails() {
        for line in ["sleep 600", "yes"] {
            let found = outcome(line, Duration::from_millis(50)).await;
            assert_eq!(found, Err("no result within 50ms".to_owned()), "{line}");
        }
    }
}
