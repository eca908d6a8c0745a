//! The file system interface used by the log, the snapshots and the database engine.
//!
//! Owns:       nothing. The crate defines two traits with their value types, the layout of a
//!             data directory, and [`Spool`].
//! Uses:       `bytes`.
//! Never:      implements the traits; the crates `osdisk` (real files) and `simdisk` (simulated
//!             ones) do that.
//! Invariants: bytes are durable after `sync_data` returned `Ok`, and file names after `sync_dir`.
//!             Before that, a crash may keep, lose or partly write any of the changes.
//! Source:     internals/disk-formats.md for the two kinds of lock.

mod paths;
mod spool;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

pub use spool::Spool;

pub use paths::Paths;

/// Files are truncated in steps of this many bytes. With the mount option `discard`, each step
/// delays the log's syncs: by 1 ms at this size, and by 18 ms at 64 MB.
pub const TRUNCATE_STEP_BYTES: u64 = 4 << 20;

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for reading only.
    Read,
    /// Opens an existing file for reading and writing.
    ReadWrite,
    /// Creates a new file; fails with `AlreadyExists` if the name is taken.
    CreateNew,
    /// Opens a file for reading and writing; creates an empty one if the file is missing.
    CreateOrOpen,
    /// Opens an existing file for writes that bypass the page cache (`O_DIRECT`). They still need
    /// a sync. Offset, length and address must be multiples of the device's block size, or else
    /// the write fails with `InvalidInput`. Some file systems refuse this mode.
    Direct,
}

/// The two kinds of file locks that etcd uses. A lock of one kind does not conflict with a lock of
/// the other kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockKind {
    /// An exclusive open file description (OFD) lock on the whole file, used for WAL segments.
    Ofd,
    /// An exclusive lock by `flock(2)`, used for the database.
    Flock,
}

/// The fastest way to make small synced writes on a file system. The default is buffered writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WriteProfile {
    /// The device's physical sector size in bytes, or `None` if direct writes do not help. A device
    /// may accept smaller writes, but must then read the rest of the sector first.
    pub direct_block_bytes: Option<usize>,
    /// Whether the first write to a preallocated block makes the next sync commit the file system's
    /// journal, which takes a second flush.
    pub is_journaled: bool,
}

/// A file system. Paths are passed to it unchanged.
pub trait Disk: Send + Sync {
    /// Opens or creates a file (mode 0600 when created).
    ///
    /// # Errors
    /// File system errors.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn BlockFile>>;

    /// Creates a directory and its parents (mode 0700); succeeds if the directory exists.
    ///
    /// # Errors
    /// File system errors.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Renames a file or directory; an existing file with the new name is replaced.
    ///
    /// # Errors
    /// File system errors.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// File system errors.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory if it is empty.
    ///
    /// # Errors
    /// File system errors; `DirectoryNotEmpty` if it has content.
    fn remove_dir(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory with all its content.
    ///
    /// # Errors
    /// File system errors.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Returns the names in a directory, sorted.
    ///
    /// # Errors
    /// File system errors; `NotFound` when the directory is missing.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>>;

    /// Makes the file names in a directory durable.
    ///
    /// # Errors
    /// File system errors.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;

    /// Returns whether the path exists.
    ///
    /// # Errors
    /// File system errors.
    fn exists(&self, path: &Path) -> io::Result<bool>;
}

/// Makes the path to `dir` durable by syncing up to `levels` directories above it. Without this, a
/// crash could lose the directory `dir` with all synced files in it.
///
/// Directories that cannot be read, or whose file system does not support syncing, are skipped.
/// Such a directory contains a mount point or was made by an administrator, and not by this
/// process.
///
/// # Errors
/// Other file system errors.
pub fn sync_names_above(disk: &dyn Disk, dir: &Path, levels: usize) -> io::Result<()> {
    for parent in dir.ancestors().skip(1).take(levels) {
        // The parent of a relative path with one component is the working directory.
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        match disk.sync_dir(parent) {
            Err(error) if is_not_ours(&error) => {}
            synced => synced?,
        }
    }
    Ok(())
}

/// Whether an error says nothing about what a path holds, like an I/O error or a missing permission.
/// Other errors show that data is missing or invalid.
#[must_use]
pub fn is_failure(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidData, NotADirectory, NotFound, UnexpectedEof};
    !matches!(error.kind(), NotFound | NotADirectory | UnexpectedEof | InvalidData)
}

fn is_not_ours(error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    matches!(error.kind(), PermissionDenied | InvalidInput | Unsupported | ReadOnlyFilesystem)
}

/// An open file, accessed by offset. All methods take `&self`, so that readers and the writer can
/// share it.
pub trait BlockFile: Send + Sync {
    /// Fills `buf` with the bytes from `offset` on. Returns the number of bytes read, which is
    /// smaller than the buffer only at the end of the file.
    ///
    /// # Errors
    /// File system errors.
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize>;

    /// Like [`BlockFile::read_at`], but stops at the first byte for which it would have to wait for
    /// the device. It may always return 0.
    fn read_cached_at(&self, _offset: u64, _buf: &mut [u8]) -> usize {
        0
    }

    /// Like [`BlockFile::read_all`], but maps a real file, so that it takes only page cache. The
    /// file must not be changed while the result exists.
    ///
    /// # Errors
    /// File system errors.
    fn map(&self) -> io::Result<Bytes> {
        self.read_all()
    }

    /// Reads the whole file.
    ///
    /// # Errors
    /// File system errors.
    fn read_all(&self) -> io::Result<Bytes> {
        let mut bytes = vec![0; usize::try_from(self.len()?).map_err(io::Error::other)?];
        self.read_exact_at(0, &mut bytes)?;
        Ok(bytes.into())
    }

    /// Writes all of `data` at `offset`; the file grows if needed.
    ///
    /// # Errors
    /// File system errors; part of the data may have been written.
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()>;

    /// Makes all written bytes and the length durable (`fdatasync`).
    ///
    /// # Errors
    /// File system errors. The caller must not retry, because the unsynced data may already be
    /// lost.
    fn sync_data(&self) -> io::Result<()>;

    /// Truncates or extends the file to `len` bytes; new bytes are zero.
    ///
    /// # Errors
    /// File system errors.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Reserves disk space and extends the file to `len` bytes; new bytes are zero.
    ///
    /// # Errors
    /// File system errors, including "no space left".
    fn allocate(&self, len: u64) -> io::Result<()>;

    /// Returns the length in bytes.
    ///
    /// # Errors
    /// File system errors.
    fn len(&self) -> io::Result<u64>;

    /// Returns whether the file is empty.
    ///
    /// # Errors
    /// Errors of [`BlockFile::len`].
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Tries to take an exclusive lock on the file, which is held until the file is dropped.
    /// Returns `false` when the lock is already taken.
    ///
    /// # Errors
    /// File system errors.
    fn try_lock(&self, kind: LockKind) -> io::Result<bool>;

    /// Returns how to write efficiently to this file.
    fn write_profile(&self) -> WriteProfile;

    /// Whether the file still has a name in some directory, including through another hard link.
    fn has_name(&self) -> bool;

    /// Asks the kernel to drop `len` bytes from the page cache, so that they are next read from the
    /// device. This is only a hint, and does not affect unsynced bytes.
    fn drop_cache(&self, _offset: u64, _len: u64) {}

    /// Asks the kernel to stop reading ahead. This is only a hint.
    fn disable_read_ahead(&self) {}

    /// Asks the kernel to prefetch `len` bytes that will be read soon. This is only a hint.
    fn prefetch(&self, _offset: u64, _len: u64) {}

    /// Returns the path with which the file was opened, for error messages.
    fn path(&self) -> PathBuf;

    /// Fills all of `buf` with the bytes from `offset` on.
    ///
    /// # Errors
    /// `UnexpectedEof` when the file is too short, else those of [`BlockFile::read_at`].
    fn read_exact_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<()> {
        let got = self.read_at(offset, buf)?;
        if got == buf.len() {
            return Ok(());
        }
        let wanted = buf.len();
        let text = format!("{}: {got} of {wanted} bytes at {offset}", self.path().display());
        Err(io::Error::new(io::ErrorKind::UnexpectedEof, text))
    }
}
