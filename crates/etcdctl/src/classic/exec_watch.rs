//! `exec-watch`: runs a command for each change of a key.
//!
//! Owns:       the processes that it has started.
//! Invariants: there are never more of them than [`RUNNING_MAX`].
//! Source:     etcdctl 3.4.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use cli::{Flag, Kind, Stop, note, start_text};
use etch_client::v2::Response;
use supervisor::{Process, Scope};
use tokio::sync::Semaphore;

use super::session::{self, Call};
use super::stop::{FAILED, SERVER, failed};
use super::watch::{self, AFTER_INDEX};

/// Maximum number of commands that run at the same time. At this limit the watch pauses; the server
/// keeps the changes until then.
const RUNNING_MAX: u32 = 256;
/// How long an interrupted watch waits for running commands. After that time, the watch ends and
/// the commands continue to run.
const END_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum length of `NAME=value` in Linux, including the zero byte at its end.
const VARIABLE_MAX_BYTES: usize = 128 * 1024;

pub(crate) const COMMAND: cli::Command = cli::Command::new(
    "exec-watch",
    "<key> -- <command> [args...]",
    "run a command whenever a key changes",
    &[AFTER_INDEX, Flag::new(&["recursive", "r"], Kind::Switch, "also watch the keys under it")],
    |call| session::run(call, run),
)
.with_details(
    "The command finds the change in ETCD_WATCH_ACTION, ETCD_WATCH_KEY, ETCD_WATCH_VALUE and\n\
     ETCD_WATCH_MODIFIED_INDEX. Without `--` the key comes last: exec-watch <command> <key>.",
);

/// Runs the command for each changed key. Changes of directories are only reported.
async fn run(call: &Call) -> Result<(), Stop> {
    let (key, command) = split(&call.arguments, call.separator)
        .ok_or_else(|| super::stop::missing("key and command to exec"))?;
    let mut watcher = watch::begin(call, key.as_bytes()).await?;
    let slots = Arc::new(Semaphore::new(RUNNING_MAX as usize));
    let (all, runtime) = (Arc::clone(&slots), tokio::runtime::Handle::current());
    watch::end_on_signal(move || {
        runtime.block_on(async {
            // Holding all slots prevents further commands from starting.
            if let Ok(Ok(slots)) =
                tokio::time::timeout(END_TIMEOUT, all.acquire_many(RUNNING_MAX)).await
            {
                slots.forget();
            }
        });
    })?;
    loop {
        let event = watcher.next().await.map_err(|error| failed(SERVER, &error))?;
        if event.node.dir {
            note(&format!("Ignored dir {} change", event.node.key));
            continue;
        }
        let slot = Arc::clone(&slots).acquire_owned().await;
        let process = start(command, &event)?;
        // A command that fails does not end the watch, so its exit code is ignored.
        tokio::spawn(async move { drop((process.wait().await, slot)) });
    }
}

/// Returns the key and the command. The documented form is `KEY -- COMMAND...`; without `--`, the last word is the key.
fn split(arguments: &[OsString], separator: Option<usize>) -> Option<(&OsStr, &[OsString])> {
    let (key, command) = match separator {
        Some(_) => arguments.split_first()?,
        None => arguments.split_last()?,
    };
    (!command.is_empty()).then_some((key.as_os_str(), command))
}

fn start(arguments: &[OsString], event: &Response) -> Result<Process, Stop> {
    let mut command = Command::new(&arguments[0]);
    command.args(&arguments[1..]).envs(variables(event)?).stdin(Stdio::null());
    Process::spawn(command, Scope::Process)
        .map_err(|error| Stop::new(FAILED, start_text(&arguments[0], &error)))
}

/// The environment variables that describe the change to the command. Without one of them, the
/// command would take the value for an empty one.
fn variables(event: &Response) -> Result<[(&'static str, String); 4], Stop> {
    let variables = [
        ("ETCD_WATCH_ACTION", event.action.clone()),
        ("ETCD_WATCH_MODIFIED_INDEX", event.node.modified_index.to_string()),
        ("ETCD_WATCH_KEY", event.node.key.clone()),
        ("ETCD_WATCH_VALUE", event.node.value.clone()),
    ];
    for (name, value) in &variables {
        if name.len() + value.len() + 2 > VARIABLE_MAX_BYTES || value.contains('\0') {
            let index = event.node.modified_index;
            let text = format!(
                "cannot run the command for {:?}: {name} would exceed 128 KiB or have a zero byte",
                event.node.key
            );
            let hint = format!("to skip this change, continue with --after-index {index}");
            return Err(Stop::new(FAILED, text).with_hint(&hint));
        }
    }
    Ok(variables)
}

#[cfg(test)]
mod tests {
    use etch_client::v2::Node;

    use super::*;

    #[test]
    fn the_key_may_precede_or_follow_the_command() {
        let args = |text: &str| text.split(' ').map(OsString::from).collect::<Vec<_>>();
        for (text, separator, expected) in [
            ("/k sh -c ls", Some(1), Some(("/k", "sh -c ls"))),
            ("/k ls", Some(0), Some(("/k", "ls"))),
            ("sh -c ls /k", None, Some(("/k", "sh -c ls"))),
            ("/k", None, None),
            ("/k", Some(1), None),
        ] {
            let arguments = args(text);
            let found = split(&arguments, separator);
            let expected = expected.map(|(key, command)| (OsString::from(key), args(command)));
            let found = found.map(|(key, command)| (key.to_owned(), command.to_vec()));
            assert_eq!(found, expected, "{text}");
        }
    }

    #[test]
    fn values_with_nul_or_too_many_bytes_are_refused() {
        let mut event = Response { action: "set".to_owned(), ..Response::default() };
        event.node = Node { key: "/k".to_owned(), value: "v".to_owned(), ..Node::default() };
        assert_eq!(variables(&event).unwrap()[3], ("ETCD_WATCH_VALUE", "v".to_owned()));
        for value in ["a\0b".to_owned(), "x".repeat(VARIABLE_MAX_BYTES)] {
            event.node.value = value;
            assert!(variables(&event).is_err());
        }
    }
}
