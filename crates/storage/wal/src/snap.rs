//! Raft snapshot files (`<term>-<index>.snap`), and the names of the databases that belong to them.
//!
//! Owns:       the `.snap`, `.broken` and temporary files of `member/snap`.
//! Uses:       `disk`, `proto::raftpb`, `crc32c`.
//! Never:      handles the database itself (crate `bolt` does); interprets the data (crate
//!             `v2store` does).
//! Invariants: a file with a `.snap` name is complete and synced; an unusable file is renamed,
//!             never deleted.
//! Source:     internals/disk-formats.md; docs/format/snap.md.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use disk::{Disk, OpenMode};
use proto::raftpb::wire::{self, Reader};
use proto::raftpb::{DecodeError, Snapshot, SnapshotMetadata};
use types::{LogIndex, Term};

use crate::record::WalSnapshot;
use crate::{WalError, names};

/// Prefixes of files left by an interrupted operation.
const TEMP_PREFIXES: [&str; 2] = ["tmp", "db.tmp"];

/// The snapshot directory of a member.
#[derive(Clone)]
pub struct SnapStore {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
}

impl SnapStore {
    /// Creates the store for the existing directory `dir`.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, dir: &Path) -> Self {
        Self { disk, dir: dir.to_path_buf() }
    }

    /// Writes a snapshot file. After a crash at any time, the file is either complete or missing.
    ///
    /// # Errors
    /// File system errors.
    pub fn save(&self, snapshot: &Snapshot) -> Result<PathBuf, WalError> {
        self.save_encoded(&snapshot.metadata, &encode_file(snapshot))
    }

    /// Like [`SnapStore::save`], for a snapshot already encoded with [`encode_file`].
    ///
    /// # Errors
    /// File system errors.
    pub fn save_encoded(
        &self,
        metadata: &SnapshotMetadata,
        encoded: &[Bytes],
    ) -> Result<PathBuf, WalError> {
        let name = names::snap(Term(metadata.term), LogIndex(metadata.index));
        let path = self.dir.join(&name);
        let temp = self.dir.join(format!("tmp-{}", name.trim_end_matches(names::SNAP_SUFFIX)));
        let failed = |source| WalError::io("write snapshot", &path, source);

        // An interrupted attempt may have left a temporary file with the same name.
        let file = self.disk.open(&temp, OpenMode::CreateOrOpen).map_err(failed)?;
        file.set_len(0).map_err(failed)?;
        let mut offset = 0;
        for part in encoded {
            file.write_at(offset, part).map_err(failed)?;
            offset += part.len() as u64;
        }
        file.sync_data().map_err(failed)?;

        // A snapshot record in the log may refer to this file, so its name must be durable too.
        self.disk.rename(&temp, &path).map_err(failed)?;
        self.sync_dir()?;
        Ok(path)
    }

    /// Returns the newest intact snapshot that the log has a record of. `valid` lists the log's
    /// snapshot records, as [`crate::Wal::valid_snapshots`] returns them. Corrupt files that are
    /// met on the way get the suffix `.broken`.
    ///
    /// # Errors
    /// File system errors. A corrupt file is not an error.
    pub fn load_newest(&self, valid: &[WalSnapshot]) -> Result<Option<Snapshot>, WalError> {
        self.newest(valid, |name| self.set_aside(name))
    }

    /// Like [`SnapStore::load_newest`], but for the directory of a member that may be running:
    /// unusable files are skipped and not renamed.
    ///
    /// # Errors
    /// As [`SnapStore::load_newest`].
    pub fn find_newest(&self, valid: &[WalSnapshot]) -> Result<Option<Snapshot>, WalError> {
        self.newest(valid, |_| Ok(()))
    }

    fn newest(
        &self,
        valid: &[WalSnapshot],
        on_corrupt: impl Fn(&str) -> Result<(), WalError>,
    ) -> Result<Option<Snapshot>, WalError> {
        let is_valid = |snapshot: &Snapshot| {
            let metadata = &snapshot.metadata;
            valid
                .iter()
                .any(|record| (record.index, record.term) == (metadata.index, metadata.term))
        };

        for name in self.names()?.into_iter().rev() {
            match self.load(&name) {
                Ok(snapshot) if is_valid(&snapshot) => return Ok(Some(snapshot)),
                // The file is intact, but the log does not confirm it. A crash can happen after the
                // file is written and before the log has both the snapshot's record and a commit
                // index that covers the snapshot.
                Ok(_) => {}
                Err(WalError::Corrupt { .. }) => on_corrupt(&name)?,
                // An I/O error does not show that the file is corrupt, so the file must not be
                // renamed to `.broken`.
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Reads one snapshot file.
    ///
    /// # Errors
    /// `Corrupt` when the file is empty or its checksum or content is wrong; file system errors.
    pub fn load(&self, name: &str) -> Result<Snapshot, WalError> {
        let path = self.dir.join(name);
        let failed = |source| WalError::io("read snapshot", &path, source);
        let file = self.disk.open(&path, OpenMode::Read).map_err(failed)?;
        let bytes = file.map().map_err(failed)?;
        decode_file(&bytes)
            .map_err(|(offset, expected, found)| WalError::corrupt(&path, offset, expected, found))
    }

    /// Names of the snapshot files, oldest first.
    ///
    /// # Errors
    /// File system errors.
    pub fn names(&self) -> Result<Vec<String>, WalError> {
        let mut names = self.list()?;
        names.retain(|name| name.ends_with(names::SNAP_SUFFIX));
        names.sort();
        Ok(names)
    }

    /// Returns the index of the latest snapshot, from the file names; `None` when there is none.
    ///
    /// # Errors
    /// File system errors.
    pub fn newest_index(&self) -> Result<Option<LogIndex>, WalError> {
        Ok(self.names()?.iter().rev().find_map(|name| names::parse_snap(name)))
    }

    /// Returns the number of snapshot files whose log index is at least `index`.
    ///
    /// # Errors
    /// File system errors.
    pub fn count_from(&self, index: LogIndex) -> Result<usize, WalError> {
        Ok(self.names()?.iter().filter(|name| names::parse_snap(name) >= Some(index)).count())
    }

    /// A snapshot from the leader comes with a database. Returns the path at which the database for
    /// the snapshot at `index` is kept until it is installed.
    #[must_use]
    pub fn db_snapshot_path(&self, index: LogIndex) -> PathBuf {
        self.dir.join(names::snap_db(index))
    }

    /// Deletes the files left by interrupted operations (`tmp*`, `db.tmp*`); returns their names.
    ///
    /// # Errors
    /// File system errors.
    pub fn remove_temp_files(&self) -> Result<Vec<String>, WalError> {
        self.remove_where(|name| TEMP_PREFIXES.iter().any(|prefix| name.starts_with(prefix)))
    }

    /// Deletes the databases received with snapshots older than `index`; returns their names.
    ///
    /// # Errors
    /// File system errors.
    pub fn release_snap_dbs(&self, index: LogIndex) -> Result<Vec<String>, WalError> {
        self.remove_where(|name| {
            names::parse_snap_db(name).is_some_and(|received| received < index)
        })
    }

    /// Returns whether the directory contains a database that came with a snapshot from the leader
    /// (a `.snap.db` file).
    ///
    /// # Errors
    /// File system errors.
    pub fn has_snap_dbs(&self) -> Result<bool, WalError> {
        Ok(self.list()?.iter().any(|name| names::parse_snap_db(name).is_some()))
    }

    fn remove_where(&self, matches: impl Fn(&str) -> bool) -> Result<Vec<String>, WalError> {
        let mut names = self.list()?;
        names.retain(|name| matches(name));
        for name in &names {
            let path = self.dir.join(name);
            self.disk.remove_file(&path).map_err(|source| WalError::io("remove", &path, source))?;
        }
        Ok(names)
    }

    /// Renames an unusable snapshot file, so that it can be examined later.
    fn set_aside(&self, name: &str) -> Result<(), WalError> {
        let path = self.dir.join(name);
        let broken = self.dir.join(format!("{name}.broken"));
        self.disk
            .rename(&path, &broken)
            .map_err(|source| WalError::io("set broken snapshot aside", &path, source))
    }

    fn list(&self) -> Result<Vec<String>, WalError> {
        self.disk
            .list(&self.dir)
            .map_err(|source| WalError::io("list snapshots in", &self.dir, source))
    }

    fn sync_dir(&self) -> Result<(), WalError> {
        self.disk
            .sync_dir(&self.dir)
            .map_err(|source| WalError::io("sync directory", &self.dir, source))
    }
}

/// Encodes the content of a snapshot file: a checksum, then the snapshot. The result is in
/// consecutive parts, so that the snapshot's data is not copied.
#[must_use]
pub fn encode_file(snapshot: &Snapshot) -> [Bytes; 3] {
    let parts = snapshot.encode_parts();
    let checksum = parts.iter().fold(0, |checksum, part| crc32c::crc32c_append(checksum, part));
    let [before_data, data, after_data] = parts;

    let mut head = Vec::new();
    wire::put_uint(&mut head, 1, u64::from(checksum));
    wire::put_delimiter(&mut head, 2, snapshot.encoded_len());
    head.extend_from_slice(&before_data);
    [head.into(), data, after_data]
}

/// Decodes the content of a snapshot file. An error contains the offset of the corruption, the
/// expected value and the found value.
fn decode_file(bytes: &Bytes) -> Result<Snapshot, (u64, String, String)> {
    let wrong = |expected: &str, found: String| (0, expected.to_owned(), found);
    let (crc, data) =
        decode_parts(bytes).map_err(|error| wrong("checksum and snapshot", error.to_string()))?;

    // Go's etcd also rejects a file whose checksum is 0, as an empty snapshot.
    if data.is_empty() || crc == 0 {
        return Err(wrong("checksum and snapshot", format!("{} bytes", bytes.len())));
    }

    let actual = crc32c::crc32c(&data);
    if u64::from(actual) != crc {
        return Err(wrong(&format!("data of checksum {crc:08x}"), format!("{actual:08x}")));
    }

    Snapshot::decode(data).map_err(|error| wrong("a raft snapshot", error.to_string()))
}

fn decode_parts(bytes: &Bytes) -> Result<(u64, Bytes), DecodeError> {
    let mut crc = 0;
    let mut data = Bytes::new();
    let mut reader = Reader::new(bytes);
    while let Some(tag) = reader.next_tag()? {
        match tag.number {
            1 => crc = reader.uint(tag)?,
            2 => data = reader.bytes(tag)?,
            _ => reader.skip(tag)?,
        }
    }
    Ok((crc, data))
}
