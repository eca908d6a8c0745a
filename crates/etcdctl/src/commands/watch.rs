//! `watch`: prints changes as they happen, and can run a command for each one.
//!
//! Source:     Go's etcdctl.

mod arguments;
mod initial;
mod interactive;

use std::ffi::OsString;
use std::process;

use cli::{Call, Command, Flag, Kind, Stop, hint, note, print, start_text, status_text};
use etch_client::etcdserverpb::WatchCreateRequest;
use etch_client::{Event, WatchResponse, Watcher};
use gojson::quote;
use supervisor::{Process, Scope};

use self::arguments::{Arguments, Variables};
use crate::shared::advice;
use crate::shared::range::PREFIX;
use crate::shared::session::{self, BAD_ARGUMENTS, FAILED, INTERRUPTED, Session, failed};
use crate::shared::show::{Format, kind};

const FLAGS: &[Flag] = &[
    Flag::new(
        &["interactive", "i"],
        Kind::Switch,
        "read `watch` and `progress` lines from standard input",
    ),
    PREFIX,
    Flag::number(&["rev"], "start at this revision"),
    Flag::new(
        &["initial"],
        Kind::Switch,
        "begin with the current values, as PUT events, and miss no change after them",
    ),
    Flag::new(&["prev-kv"], Kind::Switch, "also print the previous key and value"),
    Flag::new(
        &["progress-notify"],
        Kind::Switch,
        "from time to time, print the revision that the watch has reached",
    ),
];

pub(crate) const COMMAND: Command = Command::new(
    "watch",
    "<key> [range_end] [-- command [args...]]",
    "print changes of keys as they happen",
    FLAGS,
    run,
)
.with_details(
    "The key and the end of the range can also be set by ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END.\n\
     The command runs once for each change. It gets the change in the variables ETCD_WATCH_REVISION,\n\
     ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and ETCD_WATCH_VALUE; the last three are in double quotes.",
);

fn run(call: &Call) -> Result<(), Stop> {
    let variables = Variables::of_environment()?;
    if call.flags.is("interactive") {
        if call.flags.is("initial") {
            let text = "with --interactive, add --initial to each `watch` line";
            return Err(Stop::error(BAD_ARGUMENTS, text));
        }
        return session::run(call, async |session| interactive::run(&session, &variables).await);
    }
    let arguments = Arguments::new(call, &variables)?;
    session::run(call, async |session: Session| {
        let watcher = start(&session, call, arguments.request, &arguments.command).await?;
        follow(watcher, &session, &arguments.command).await?;
        Err(Stop::error(INTERRUPTED, "watch is canceled by the server"))
    })
}

/// Prepares a watch. With `--initial`, prints the current values first.
async fn start(
    session: &Session,
    call: &Call,
    request: WatchCreateRequest,
    command: &[OsString],
) -> Result<Watcher, Stop> {
    if !call.flags.is("initial") {
        return Ok(session.client.watch(request));
    }
    let listing = initial::tell_current(session, &request, command).await?;
    Ok(session.client.watch(request).after_listing(listing))
}

/// Prints changes until the server ends the watch.
async fn follow(mut watcher: Watcher, session: &Session, command: &[OsString]) -> Result<(), Stop> {
    loop {
        let response = watcher.next().await.map_err(failed)?;
        let is_last = response.canceled;
        tell(response, session.format, command).await?;
        if is_last {
            return Ok(());
        }
    }
}

/// Prints a response, and runs the command for each event in it.
async fn tell(response: WatchResponse, format: Format, command: &[OsString]) -> Result<(), Stop> {
    if response.created && !response.canceled && response.events.is_empty() {
        return Ok(());
    }
    if response.is_history_changed() {
        note("the cluster's history has changed, as after a restore; read the keys again");
        return Ok(());
    }
    if response.canceled {
        note(&format!("watch was canceled ({})", reason(&response)));
        if let Some(text) = refusal_hint(&response) {
            hint(&text);
        }
    }
    let revision = response.header.map_or(0, |header| header.revision);
    if response.is_progress() {
        print(&format!("progress notify: {revision}\n"))?;
    }
    format.show(&response)?;
    if !command.is_empty() {
        for event in response.events {
            execute(command.to_vec(), revision, event).await?;
        }
    }
    Ok(())
}

fn refusal_hint(response: &WatchResponse) -> Option<String> {
    // Go's etcdctl takes a cancellation without a reason for a future revision.
    if response.compact_revision == 0 && response.cancel_reason.is_empty() {
        return advice::of_reason(etch_client::Reason::FutureRevision);
    }
    advice::of_refusal(&response.error()?)
}

fn reason(response: &WatchResponse) -> &str {
    if response.compact_revision != 0 {
        return "etcdserver: mvcc: required revision has been compacted";
    }
    match response.cancel_reason.as_str() {
        "" => "etcdserver: mvcc: required revision is a future revision",
        reason => reason,
    }
}

/// Runs the command for one event. If the command fails, the watch ends.
async fn execute(command: Vec<OsString>, revision: i64, event: Event) -> Result<(), Stop> {
    let pair = event.kv.clone().unwrap_or_default();
    let mut process = process::Command::new(&command[0]);
    process
        .args(&command[1..])
        // The command must not read standard input, because an interactive watch reads its lines there.
        .stdin(process::Stdio::null())
        .env("ETCD_WATCH_REVISION", revision.to_string())
        .env("ETCD_WATCH_EVENT_TYPE", quote(kind(&event).as_bytes()))
        .env("ETCD_WATCH_KEY", quote(&pair.key))
        .env("ETCD_WATCH_VALUE", quote(&pair.value));
    let error = match Process::spawn(process, Scope::Process) {
        Ok(child) => match child.wait().await {
            status if status.success() => return Ok(()),
            status => status_text(status),
        },
        Err(error) => start_text(&command[0], &error),
    };
    let args: Vec<String> = command.iter().map(|arg| quote(arg.as_encoded_bytes())).collect();
    Err(Stop::new(FAILED, format!("command [{}] error ({error})\n", args.join(" "))))
}

/// Creates the request from the flags.
fn request(call: &Call, key: Vec<u8>, range_end: Vec<u8>) -> WatchCreateRequest {
    WatchCreateRequest {
        key: key.into(),
        range_end: range_end.into(),
        start_revision: call.flags.number("rev"),
        prev_kv: call.flags.is("prev-kv"),
        progress_notify: call.flags.is("progress-notify"),
        ..WatchCreateRequest::default()
    }
}
