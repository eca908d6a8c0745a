//! Remembers across restarts to which history this member's log was last archived. A history is an
//! unbroken stretch of one log in the archive.
//!
//! Owns:       the file `archive-history.tmp` in the WAL's directory. Restores do not copy it.
//! Invariants: losing the file is harmless, with one exception: if the log has also lost entries
//!             that the archive lacks, the next history cannot name the history that it follows.

use std::io;

use archive::HistoryId;
use disk::OpenMode;

use crate::options::Options;

/// The file's name. Go's etcd warns about unknown files in the WAL directory, unless their names
/// end in `.tmp`.
const NAME: &str = "archive-history.tmp";
/// The name of the history is padded with spaces to this length.
const FILE_BYTES: usize = 64;

/// Returns `None` if the file is missing, cannot be read, or does not hold the name of a history.
/// All three cases count as a lost file.
pub(super) fn read(options: &Options) -> Option<HistoryId> {
    let file = options.disk.open(&options.paths.wal.join(NAME), OpenMode::Read).ok()?;
    let mut content = [0; FILE_BYTES];
    file.read_exact_at(0, &mut content).ok()?;
    HistoryId::parse(str::from_utf8(&content).ok()?.trim_end())
}

pub(super) fn write(options: &Options, history: HistoryId) -> io::Result<()> {
    let file = options.disk.open(&options.paths.wal.join(NAME), OpenMode::CreateOrOpen)?;
    file.write_at(0, format!("{:FILE_BYTES$}", history.to_string()).as_bytes())?;
    file.sync_data()
}
