//! Implements the `disk` traits for the file system of the operating system.
//!
//! Owns:       open file descriptors and the locks taken on them.
//! Uses:       `disk` (traits), `platform`, `nix` (flock), `std::fs`.
//! Never:      buffers data, maps files into memory, or retries a failed sync.
//! Invariants: each method makes the system call that its name says, and repeats an interrupted
//!             call. A lock is held until the file handle on which it was taken is dropped.
//! Source:     internals/disk-formats.md (modes 0700 and 0600, OFD locks for WAL, flock for the
//!             database).

mod owner;

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use disk::{BlockFile, Disk, LockKind, OpenMode, WriteProfile};
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use parking_lot::Mutex;
use platform::Advice;

pub use owner::OwnerDisk;

/// Permissions of created files. As in etcd, only the owner can read the database and the log.
const FILE_MODE: u32 = 0o600;
/// Permissions of created directories.
const DIR_MODE: u32 = 0o700;

/// The file system of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct OsDisk;

impl Disk for OsDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn BlockFile>> {
        Ok(Arc::new(OsFile::open(path, mode)?))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(DIR_MODE).create(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        fs::remove_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        path.try_exists()
    }
}

/// An open file of the operating system.
struct OsFile {
    file: File,
    path: PathBuf,
    /// A duplicate of the file descriptor, which holds the `flock(2)` lock. Dropping the duplicate
    /// releases the lock.
    flock: Mutex<Option<Flock<File>>>,
}

impl OsFile {
    fn open(path: &Path, mode: OpenMode) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        options.read(true).mode(FILE_MODE);
        match mode {
            OpenMode::Read => {}
            OpenMode::ReadWrite => {
                options.write(true);
            }
            OpenMode::CreateNew => {
                options.write(true).create_new(true);
            }
            OpenMode::CreateOrOpen => {
                options.write(true).create(true).truncate(false);
            }
            OpenMode::Direct => {
                options
                    .write(true)
                    .custom_flags(platform::direct_flag().ok_or(io::ErrorKind::Unsupported)?);
            }
        }

        let file = options.open(path)?;
        Ok(Self { file, path: path.to_path_buf(), flock: Mutex::new(None) })
    }

    fn try_flock(&self) -> io::Result<bool> {
        let mut held = self.flock.lock();
        // This handle holds the lock already. Replacing the stored guard would drop the old guard,
        // and so release the lock.
        if held.is_some() {
            return Ok(true);
        }

        match Flock::lock(self.file.try_clone()?, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => {
                *held = Some(lock);
                Ok(true)
            }
            Err((_, Errno::EWOULDBLOCK)) => Ok(false),
            Err((_, errno)) => Err(errno.into()),
        }
    }
}

impl BlockFile for OsFile {
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        // One system call may return fewer bytes than requested. Only 0 means the end of the file.
        let mut done = 0;
        while done < buf.len() {
            match self.file.read_at(&mut buf[done..], offset + done as u64) {
                Ok(0) => break,
                Ok(count) => done += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    fn map(&self) -> io::Result<Bytes> {
        platform::map_file(&self.file).map(Bytes::from_owner)
    }

    fn read_cached_at(&self, offset: u64, buf: &mut [u8]) -> usize {
        platform::read_cached(&self.file, offset, buf)
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.file.write_all_at(data, offset)
    }

    fn write_profile(&self) -> WriteProfile {
        platform::write_profile(&self.file)
    }

    fn has_name(&self) -> bool {
        // If the file cannot be examined, it counts as named. That is the safe answer, because the
        // purge of the log truncates a deleted segment only if it has no name.
        !self.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
    }

    fn drop_cache(&self, offset: u64, len: u64) {
        platform::advise(&self.file, offset, len, Advice::DontNeed);
    }

    fn disable_read_ahead(&self) {
        platform::advise(&self.file, 0, 0, Advice::Random);
    }

    fn prefetch(&self, offset: u64, len: u64) {
        platform::advise(&self.file, offset, len, Advice::WillNeed);
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        match platform::allocate(&self.file, len) {
            // The file system cannot preallocate. As in etcd, the file is then only extended,
            // without reserving space.
            Err(error) if error.kind() == io::ErrorKind::Unsupported => {
                if self.len()? < len {
                    self.file.set_len(len)
                } else {
                    Ok(())
                }
            }
            result => result,
        }
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn try_lock(&self, kind: LockKind) -> io::Result<bool> {
        match kind {
            LockKind::Ofd => match platform::try_ofd_lock(&self.file) {
                // The system does not support open file description (OFD) locks. Go's etcd also
                // falls back to `flock` then, so it and etch still lock each other out.
                Err(error) if error.kind() == io::ErrorKind::Unsupported => self.try_flock(),
                result => result,
            },
            LockKind::Flock => self.try_flock(),
        }
    }

    fn path(&self) -> PathBuf {
        self.path.clone()
    }
}
