//! Values from files that may change at any time, such as renewed certificates.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::files::{self, CertificateEnd};

static FAILURES: AtomicU64 = AtomicU64::new(0);
static ENDS: Mutex<BTreeMap<PathBuf, CertificateEnd>> = Mutex::new(BTreeMap::new());

/// Returns how often this process has found changed files unusable.
pub fn reload_failures() -> u64 {
    FAILURES.load(Ordering::Relaxed)
}

/// Returns the earliest certificate expiry in each certificate file that is in use.
pub fn certificate_expiries() -> BTreeMap<PathBuf, CertificateEnd> {
    ENDS.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// A value read from files, and read again when they have changed. Pipes are not watched.
pub struct Watched<T> {
    paths: Vec<PathBuf>,
    read: Box<dyn Fn() -> Result<T, String> + Send + Sync>,
    /// The state of the files when they were last read, whether they were valid or not. It stays
    /// locked while they are read.
    stamps: Mutex<Vec<Option<Stamp>>>,
    /// The latest valid value.
    value: Mutex<Arc<T>>,
}

/// Identifies the content of a file: inode, length and modification time. They practically always
/// change with the content.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Stamp(u64, u64, i64, i64);

impl<T> Watched<T> {
    /// Reads the files for the first time.
    ///
    /// # Errors
    /// Errors from `read`.
    pub fn new<E: ToString>(
        mut paths: Vec<PathBuf>,
        read: impl Fn() -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Self, E> {
        paths.retain(|path| !path.metadata().is_ok_and(|it| !it.is_file()));
        let (stamps, value) = (stamps(&paths).into(), Arc::new(read()?).into());
        record_ends(&paths);
        let read = Box::new(move || read().map_err(|error| error.to_string()));
        Ok(Self { paths, read, stamps, value })
    }

    /// Reads the files again if they have changed, and returns whether there is a new value. If they
    /// are unusable, the old value stays. Blocks.
    pub fn refresh(&self) -> bool {
        let mut known = self.stamps.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.may_change() || std::mem::replace(&mut *known, stamps(&self.paths)) == *known {
            return false;
        }
        let complete = self.paths.iter().try_for_each(|path| files::check_complete(path));
        match complete.map_err(|error| error.to_string()).and_then(|()| (self.read)()) {
            Ok(value) => *self.latest() = Arc::new(value),
            Err(error) => {
                FAILURES.fetch_add(1, Ordering::Relaxed);
                tracing::error!(files = ?self.paths, error, "failed to read renewed TLS files; the old ones stay in use");
                return false;
            }
        }
        record_ends(&self.paths);
        tracing::info!(files = ?self.paths, "read renewed files");
        true
    }

    /// Returns the latest valid value.
    pub fn value(&self) -> Arc<T> {
        Arc::clone(&self.latest())
    }

    pub(crate) fn may_change(&self) -> bool {
        !self.paths.is_empty()
    }

    fn latest(&self) -> MutexGuard<'_, Arc<T>> {
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> std::fmt::Debug for Watched<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watched").field("paths", &self.paths).finish_non_exhaustive()
    }
}

fn record_ends(paths: &[PathBuf]) {
    let ends: Vec<_> = paths.iter().filter_map(|it| Some((it.clone(), files::end(it)?))).collect();
    ENDS.lock().unwrap_or_else(PoisonError::into_inner).extend(ends);
}

fn stamps(paths: &[PathBuf]) -> Vec<Option<Stamp>> {
    let stamp = |path: &PathBuf| {
        let data = std::fs::metadata(path).ok()?;
        Some(Stamp(data.ino(), data.len(), data.ctime(), data.ctime_nsec()))
    };
    paths.iter().map(stamp).collect()
}
