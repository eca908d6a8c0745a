//! `watch`: prints changes of a key.
//!
//! Source:     etcdctl 3.4.

use cli::{Command, Flag, Kind, Stop, print};
use etch_client::v2::{Watch, Watcher};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use super::keys;
use super::session::{self, Call};
use super::stop::{SERVER, failed};

pub(super) const AFTER_INDEX: Flag =
    Flag::number(&["after-index"], "start with the first change after this index");

pub(crate) const COMMAND: Command = Command::new(
    "watch",
    "<key>",
    "wait for a change to a key and print it",
    &[
        Flag::new(&["forever", "f"], Kind::Switch, "continue until interrupted"),
        AFTER_INDEX,
        Flag::new(&["recursive", "r"], Kind::Switch, "also watch everything under the key"),
    ],
    |call| session::run(call, run),
);

/// Prints changes of keys. Changes of directories are skipped.
async fn run(call: &Call) -> Result<(), Stop> {
    let key = call.key()?;
    let mut watcher = begin(call, key).await?;
    end_on_signal(|| ())?;
    loop {
        let event = watcher.next().await.map_err(|error| failed(SERVER, &error))?;
        if event.node.dir {
            continue;
        }
        if call.flags.is("recursive") {
            print(&format!("[{}] {}\n", event.action, event.node.key))?;
        }
        keys::show(call, Ok(event))?;
        if !call.flags.is("forever") {
            return Ok(());
        }
    }
}

/// Creates a watch of `key` with the options from the flags.
pub(super) async fn begin(call: &Call, key: &[u8]) -> Result<Watcher, Stop> {
    let keys = call.connect().await?.keys();
    let after_index = call.flags.number("after-index").cast_unsigned();
    Ok(keys.watch(key, Watch { after_index, recursive: call.flags.is("recursive") }))
}

/// Exits with code 0 on SIGINT or SIGTERM, because a watch has no other normal way to finish. Calls
/// `finish` before that. This needs its own thread, because the main thread may be blocked while
/// writing.
pub(super) fn end_on_signal(finish: impl FnOnce() + Send + 'static) -> Result<(), Stop> {
    let mut signals = Signals::new([SIGINT, SIGTERM])
        .map_err(|error| Stop::plain(format_args!("wait for signals: {error}")))?;
    std::thread::spawn(move || {
        signals.forever().next();
        finish();
        std::process::exit(0);
    });
    Ok(())
}
