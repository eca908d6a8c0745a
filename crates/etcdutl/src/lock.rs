//! `--timeout`: waits until no member has the database locked.

use std::path::Path;
use std::time::{Duration, Instant};

use cli::{Call, Flag, Kind, Stop, note};
use disk::{Disk, LockKind, OpenMode};
use osdisk::OsDisk;

/// etcd's default is 10s. This flag has none, because scripts may rely on what each command does
/// without it.
pub(crate) const TIMEOUT: Flag = Flag::new(
    &["timeout"],
    Kind::Time,
    "how long defrag, hashkv and migrate wait for the database's lock; 0 means no limit",
);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits if `--timeout` is given. The command itself takes the lock, and reports a file that cannot
/// be opened.
pub(crate) fn wait_until_free(call: &Call, db: &Path) -> Result<(), Stop> {
    let Some(timeout) = call.globals.time("timeout") else { return Ok(()) };
    if !is_locked(db) {
        return Ok(());
    }
    note(&format!("waiting for the lock on {}", db.display()));
    let began = Instant::now();
    while is_locked(db) {
        if !timeout.is_zero() && began.elapsed() >= timeout {
            let message = format!("timeout: {} is still in use after {timeout:?}", db.display());
            return Err(Stop::error(1, message).with_hint("stop its member, or raise --timeout"));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Opens the file each time, because a defragmentation replaces it.
fn is_locked(db: &Path) -> bool {
    let is_free = OsDisk.open(db, OpenMode::Read).and_then(|file| file.try_lock(LockKind::Flock));
    matches!(is_free, Ok(false))
}
