//! Compares a member's database file with the WAL next to it.
//!
//! Never:      locks or changes a file; the member may be running.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use osdisk::OsDisk;
use proto::entry::{EntryPayload, decode_payload};
use proto::raftpb::{Entry, EntryType};
use wal::Wal;

use crate::BackupError;
use crate::past::Source;
use crate::restore::has_hash;
use crate::rows::Rows;
use crate::v2::is_v3;

/// Why a database file may lack writes that its member has acknowledged.
#[derive(Debug)]
pub enum Lag {
    /// The WAL has requests that the file lacks.
    Behind {
        /// The directory that contains `snap` and `wal`.
        member_dir: PathBuf,
        /// The number of requests that are in the WAL but not in the file.
        requests: usize,
        /// A summary of the missing requests that the member does not know to be committed.
        unconfirmed: Option<String>,
    },
    /// There is a WAL, but the WAL or the file cannot be read, so the two cannot be compared.
    Unreadable(BackupError),
    /// There is no WAL next to the file to compare it with. The file was copied out of its data
    /// directory, or its member has a separate WAL directory.
    NoWal,
}

impl Lag {
    /// Checks whether a database file lacks writes that are in its member's WAL. Returns `None` if
    /// the file is up to date or is a snapshot with a checksum. Also returns `None` if the path is
    /// missing, cannot be examined, or is not a regular file.
    #[must_use]
    pub fn of(file: &Path) -> Option<Self> {
        let metadata = std::fs::metadata(file).ok()?;
        if !metadata.is_file() || has_hash(metadata.len()) {
            return None;
        }
        // The file or its directory `snap` may be a symbolic link. So look for the WAL both from
        // the path as given and from the resolved path.
        let paths = [std::path::absolute(file), file.canonicalize()];
        let Some(member_dir) = paths.iter().flatten().find_map(|path| member_dir(path)) else {
            return Some(Self::NoWal);
        };

        compare(file, member_dir).unwrap_or_else(|error| Some(Self::Unreadable(error)))
    }
}

fn member_dir(file: &Path) -> Option<&Path> {
    let dir = file.parent().filter(|snap| snap.ends_with("snap"))?.parent()?;
    // If the WAL directory cannot be listed, assume that there is a WAL. `compare` then fails to
    // read it, and the error reaches the user.
    Wal::exists(&OsDisk, &dir.join("wal")).unwrap_or(true).then_some(dir)
}

fn compare(file: &Path, member_dir: &Path) -> Result<Option<Lag>, BackupError> {
    let (index, _) = Rows::open(&OsDisk, file)?.position()?;
    let past = Source::in_member_dir(Arc::new(OsDisk), member_dir, None).read(Some(index))?;

    let later = past.entries.iter().filter(|entry| entry.index > index.0);
    let missing: Vec<_> =
        later.filter(|entry| is_v3(entry) || is_v2_write(entry)).cloned().collect();
    if missing.is_empty() {
        return Ok(None);
    }

    let committed = missing.partition_point(|entry| entry.index <= past.commit.0);
    Ok(Some(Lag::Behind {
        member_dir: member_dir.into(),
        requests: missing.len(),
        unconfirmed: apply::summarize_requests(&missing[committed..]),
    }))
}

/// Whether an entry is a v2 write. Writes under `/0/` do not count: they describe the old cluster,
/// which a restore replaces anyway.
fn is_v2_write(entry: &Entry) -> bool {
    // Empty entries, v3 requests and data that cannot be decoded are not v2 writes.
    let Ok(EntryPayload::V2(request)) = decode_payload(&entry.data) else { return false };
    entry.entry_type == EntryType::Normal
        && matches!(request.method.as_str(), "PUT" | "POST" | "DELETE")
        && !request.path.starts_with("/0/")
}
