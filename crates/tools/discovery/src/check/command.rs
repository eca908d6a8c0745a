//! Health checks that run a command.

use std::time::Duration;

use gonet::Address;
use supervisor::{Captured, Leftovers};

/// Passes if the shell's exit code is 0. Dropping the future kills the command.
pub(super) async fn check(line: &str, instance: &Address) -> Result<(), String> {
    let mut command = supervisor::shell(line);
    command.env("SERVICE_ADDRESS", &instance.host).env("SERVICE_PORT", instance.port.to_string());
    let captured = supervisor::capture(command, Duration::ZERO, Leftovers::Kill).await;
    let Captured { status, output } = captured.map_err(|error| format!("run /bin/sh: {error}"))?;
    match status.expect("there is no timeout") {
        status if status.success() => Ok(()),
        status if output.is_empty() => Err(status.to_string()),
        status => Err(format!("{status}: {output}")),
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
    async fn a_check_depends_on_the_exit_code_not_output_or_background_processes() {
        let flood = format!("exit status: 1: ...y{}", " y".repeat(140));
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
