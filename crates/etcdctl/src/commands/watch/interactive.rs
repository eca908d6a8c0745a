//! `watch --interactive`: creates watches from the lines of standard input.

use std::ffi::OsString;

use cli::{Stop, note};
use etch_client::Watcher;
use tokio::sync::{mpsc, watch};

use super::arguments::{Positionals, Variables, watch_request};
use super::{COMMAND, start, tell};
use crate::shared::session::{BAD_ARGUMENTS, BAD_INPUT, Session, failed};
use crate::shared::show::Format;
use crate::shared::words;

/// Maximum number of lines that wait to be executed.
const LINES_MAX: usize = 16;

/// Executes lines until standard input ends. As in Go's etcdctl, the end of the input is an error.
pub(super) async fn run(session: &Session, variables: &Variables) -> Result<(), Stop> {
    let mut lines = read_lines();
    let (stops, mut stopped) = mpsc::channel(1);
    let (progress, _) = watch::channel(());
    loop {
        let line = tokio::select! {
            line = lines.recv() => line,
            Some(stop) = stopped.recv() => return Err(stop),
        };
        let line =
            line.ok_or_else(|| Stop::error(BAD_INPUT, "error reading watch request line: EOF"))?;
        let args = words::split(&line).unwrap_or_default();
        match args.first().and_then(|arg| arg.to_str()) {
            None => note(&format!("Invalid command: {line} (watch and progress supported)")),
            Some("progress") => drop(progress.send(())),
            Some("watch") if args.len() == 1 && variables.key.is_empty() => {
                note(&format!("Invalid command {line} (command type or key is not provided)"));
            }
            Some("watch") => {
                let call = COMMAND.parse(&args[1..]);
                let call = call.map_err(|error| Stop::error(BAD_ARGUMENTS, error))?;
                let Positionals { key, end, command } = Positionals::new(&call, variables)?;
                let request = match watch_request(&call, key, end) {
                    Ok(request) => request,
                    Err(text) => {
                        note(&format!("Invalid command {line} ({text})"));
                        continue;
                    }
                };
                let watcher = start(session, &call, request, &command).await?;
                let (stops, progress) = (stops.clone(), progress.subscribe());
                let format = session.format;
                tokio::spawn(async move {
                    if let Err(stop) = follow(watcher, progress, format, &command).await {
                        let _ = stops.send(stop).await;
                    }
                });
            }
            Some(_) => note(&format!("Invalid command {line} (only support watch)")),
        }
    }
}

/// Prints changes until the server ends the watch. Asks the server for the progress whenever
/// `progress` changes.
async fn follow(
    mut watcher: Watcher,
    mut progress: watch::Receiver<()>,
    format: Format,
    command: &[OsString],
) -> Result<(), Stop> {
    let mut is_created = false;
    loop {
        let response = tokio::select! {
            response = watcher.next() => response.map_err(failed)?,
            Ok(()) = progress.changed(), if is_created => {
                if let Err(error) = watcher.request_progress() {
                    note(&format!("cannot request progress now ({error})"));
                }
                continue;
            }
        };
        is_created = true;
        let is_last = response.canceled;
        tell(response, format, command).await?;
        if is_last {
            return Ok(());
        }
    }
}

/// Reads the lines of standard input on another thread.
fn read_lines() -> mpsc::Receiver<String> {
    let (sender, lines) = mpsc::channel(LINES_MAX);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines() {
            let Ok(line) = line else { return };
            if sender.blocking_send(line).is_err() {
                return;
            }
        }
    });
    lines
}
