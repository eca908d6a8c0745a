//! Stores received databases in the snapshot directory: first as `tmp...`, then as `%016x.snap.db`
//! once they are durable.
//!
//! Owns:       the temporary file of each database being received.
//! Uses:       `disk`.
//! Never:      changes the database of the running member, which is replaced when the snapshot is
//!             installed.
//! Invariants: a file with a final name is complete and durable.
//! Source:     internals/peer-protocol.md; internals/disk-formats.md (names of the files).

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use disk::{BlockFile, Disk, OpenMode, Spool};
use platform::WriteBack;
use proto::raftpb::Message;

use crate::api::{SnapshotSink, SnapshotWriter};

/// Stores databases in a directory of a [`Disk`].
pub struct DiskSink {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    message_memory_bytes: usize,
    /// Number for the name of the next temporary file. The directory's owner deletes leftover files
    /// at startup.
    next: AtomicU64,
}

impl DiskSink {
    /// Creates a sink for `dir`, which must exist. A message of more than `message_memory_bytes`
    /// is kept there too.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, message_memory_bytes: usize) -> Self {
        Self { disk, dir: dir.to_owned(), message_memory_bytes, next: AtomicU64::new(0) }
    }

    /// Creates a temporary file with an unused name.
    fn create(&self) -> io::Result<(PathBuf, Arc<dyn BlockFile>)> {
        loop {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            let path = self.dir.join(format!("tmp{number:09}"));
            match self.disk.open(&path, OpenMode::CreateNew) {
                Ok(file) => return Ok((path, file)),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => return Err(error),
            }
        }
    }
}

impl SnapshotSink for DiskSink {
    fn spool(&self) -> Spool {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let path = self.dir.join(format!("tmp-message{number}"));
        Spool::new(Arc::clone(&self.disk), path, self.message_memory_bytes)
    }

    fn begin(&self, message: &Message) -> io::Result<Box<dyn SnapshotWriter>> {
        let index = message.snapshot.as_ref().map_or(0, |snapshot| snapshot.metadata.index);
        let (temporary, file) = self.create()?;
        let path = self.dir.join(format!("{index:016x}.snap.db"));

        // Syncing during the transfer keeps a large final sync from stalling the WAL.
        let synced = Arc::clone(&file);
        let write_back = WriteBack::new(move || synced.sync_data());
        Ok(Box::new(DiskWriter {
            disk: Arc::clone(&self.disk),
            dir: self.dir.clone(),
            temporary,
            path,
            file,
            write_back,
            len: 0,
            finished: false,
        }))
    }
}

struct DiskWriter {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    temporary: PathBuf,
    path: PathBuf,
    file: Arc<dyn BlockFile>,
    write_back: WriteBack,
    len: u64,
    /// Whether the file has its final name. Until then, dropping the writer deletes the file.
    finished: bool,
}

impl SnapshotWriter for DiskWriter {
    fn write(&mut self, chunk: &[u8]) -> io::Result<()> {
        self.file.write_at(self.len, chunk)?;
        self.len += chunk.len() as u64;
        self.write_back.wrote(chunk.len())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        // The file must be durable before it gets its final name.
        self.write_back.wait()?;
        self.file.sync_data()?;

        // If the same snapshot was received before, the new file replaces the old one.
        self.disk.rename(&self.temporary, &self.path)?;
        self.finished = true;
        self.disk.sync_dir(&self.dir)
    }

    fn abort(self: Box<Self>) {
        // Dropping the writer deletes the file.
    }
}

impl Drop for DiskWriter {
    fn drop(&mut self) {
        if self.finished {
            return;
        }

        if let Err(error) = self.disk.remove_file(&self.temporary) {
            tracing::warn!(path = %self.temporary.display(), %error, "remove unfinished snapshot");
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::raftpb::{Snapshot, SnapshotMetadata};
    use simdisk::SimDisk;

    use super::*;

    fn message(index: u64) -> Message {
        let metadata = SnapshotMetadata { index, ..SnapshotMetadata::default() };
        Message {
            snapshot: Some(Snapshot { metadata, ..Snapshot::default() }),
            ..Message::default()
        }
    }

    #[test]
    fn a_received_snapshot_is_named_by_index_and_survives_a_crash() {
        let sim = SimDisk::new(1);
        let disk = sim.disk();
        let dir = Path::new("/snap");
        disk.create_dir_all(dir).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        let sink = DiskSink::new(Arc::clone(&disk), dir, usize::MAX);
        for _again in 0..2 {
            let mut writer = sink.begin(&message(0x1f)).unwrap();
            writer.write(b"data").unwrap();
            writer.write(b"base").unwrap();
            writer.finish().unwrap();
        }
        sim.crash();
        let disk = sim.disk();
        assert_eq!(disk.list(dir).unwrap(), ["000000000000001f.snap.db"]);
        let file = disk.open(&dir.join("000000000000001f.snap.db"), OpenMode::Read).unwrap();
        let mut read = [0; 9];
        assert_eq!(file.read_at(0, &mut read).unwrap(), 8);
        assert_eq!(&read[..8], b"database");
    }

    #[test]
    fn an_unfinished_snapshot_leaves_no_file() {
        let sim = SimDisk::new(1);
        let disk = sim.disk();
        let dir = Path::new("/snap");
        disk.create_dir_all(dir).unwrap();
        let sink = DiskSink::new(Arc::clone(&disk), dir, usize::MAX);
        let first = sink.begin(&message(1)).unwrap();
        let second = sink.begin(&message(1)).unwrap();
        assert_eq!(disk.list(dir).unwrap().len(), 2);
        first.abort();
        drop(second);
        assert!(disk.list(dir).unwrap().is_empty());
    }
}
