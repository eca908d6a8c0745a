//! A temporary directory for files with keys and values.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use cli::{Stop, io_text};

use crate::v3::session::FAILED;

/// A directory that only this user can enter. It is removed when this is dropped; files that are
/// open stay usable.
pub(in crate::v3) struct Scratch(PathBuf);

impl Scratch {
    pub(in crate::v3) fn new() -> Result<Self, Stop> {
        let path = std::env::temp_dir().join(format!("etcdctl-{:016x}", rand::random::<u64>()));
        DirBuilder::new().mode(0o700).create(&path).map_err(|error| Self::failure(&error))?;
        Ok(Self(path))
    }

    pub(in crate::v3) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Describes a failure to use a temporary file.
    pub(in crate::v3) fn failure(error: &std::io::Error) -> Stop {
        let directory = std::env::temp_dir();
        Stop::error(
            FAILED,
            format!("use a temporary file in {}: {}", directory.display(), io_text(error)),
        )
        .with_hint("TMPDIR names another directory")
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        drop(fs::remove_dir_all(&self.0));
    }
}
