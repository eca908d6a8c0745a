//! `<data-dir>/proxy/cluster`: the last known peer URLs of the members.
//!
//! Invariants: the file is complete or missing; only its owner can read it.
//! Source:     etcd 3.4's v2 API.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The file with the last known peer URLs, which may be missing.
#[derive(Clone, Debug)]
pub struct ClusterFile {
    path: PathBuf,
}

/// Why the file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ClusterFileError {
    /// An OS operation failed.
    #[error("{operation} {}", path.display())]
    System {
        /// The operation that failed.
        operation: &'static str,
        /// Path of the file.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The file was not written by a proxy.
    #[error("{} is not a proxy cluster file; remove it to use the flags again", path.display())]
    Malformed {
        /// The file with the peer URLs.
        path: PathBuf,
        /// The error of the JSON parser.
        source: serde_json::Error,
    },
    /// The file contains no peer URL.
    #[error("{} contains no peer URL; remove it to use the flags again", .0.display())]
    Empty(PathBuf),
}

#[derive(Deserialize, Serialize)]
struct Contents {
    #[serde(rename = "PeerURLs")]
    peer_urls: Vec<String>,
}

impl ClusterFile {
    /// Returns the file in a data directory, and creates its directory `proxy`, which marks the
    /// data directory as used by a proxy.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn below(data_dir: &Path) -> Result<Self, ClusterFileError> {
        let directory = data_dir.join("proxy");
        let made = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
        made.map_err(|source| system("create folder", &directory, source))?;
        Ok(Self { path: directory.join("cluster") })
    }

    /// Returns the path of the file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the peer URLs in the file; `None` when it is missing.
    ///
    /// # Errors
    /// The file exists, but cannot be used.
    pub fn read(&self) -> Result<Option<Vec<String>>, ClusterFileError> {
        let bytes = match fs::read(&self.path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(system("read", &self.path, source)),
        };
        let contents: Contents = serde_json::from_slice(&bytes)
            .map_err(|source| ClusterFileError::Malformed { path: self.path.clone(), source })?;
        if contents.peer_urls.is_empty() {
            return Err(ClusterFileError::Empty(self.path.clone()));
        }
        Ok(Some(contents.peer_urls))
    }

    /// Replaces the file with the given peer URLs. Blocks.
    pub(crate) fn write(&self, peer_urls: &[String]) -> Result<(), ClusterFileError> {
        let contents = Contents { peer_urls: peer_urls.to_vec() };
        let bytes = serde_json::to_vec(&contents)
            .map_err(|error| system("encode", &self.path, error.into()))?;
        let fresh = self.path.with_extension("bak");
        write_synced(&fresh, &bytes).map_err(|source| system("write", &fresh, source))?;
        fs::rename(&fresh, &self.path).map_err(|source| system("replace", &self.path, source))?;
        let directory = self.path.parent().unwrap_or(&self.path);
        let synced = File::open(directory).and_then(|directory| directory.sync_all());
        synced.map_err(|source| system("sync", directory, source))
    }
}

fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

fn system(operation: &'static str, path: &Path, source: io::Error) -> ClusterFileError {
    ClusterFileError::System { operation, path: path.to_owned(), source }
}
