//! Starts different servers one after the other with the same data directory, or with copies of it.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use e2e::tempdir::copy_tree;
use e2e::{Addresses, Etcd, Program, Spec, TempDir};

/// Settings that make our server save snapshots often. They ensure that `.snap` files exist, and
/// that the server has deleted old parts of the log.
pub(super) const CHECKPOINTS: [(&str, &str); 2] =
    [("snapshot-count", "100"), ("snapshot-catchup-entries", "10")];
/// Settings that make Go's servers save snapshots often. Releases 3.4 and 3.5 have no flag for the
/// number of log entries to keep after a snapshot.
pub(super) const GO_CHECKPOINTS: [(&str, &str); 1] = [("snapshot-count", "100")];
/// The setting with which a server turns any data directory into a new cluster with one member.
pub(super) const FORCED: [(&str, &str); 1] = [("force-new-cluster", "true")];

/// The settings for frequent snapshots that `program` supports.
pub(super) fn checkpoints(program: Program) -> &'static [(&'static str, &'static str)] {
    if program == Program::Ours { &CHECKPOINTS } else { &GO_CHECKPOINTS }
}

/// The directory, the address and the name that all servers of a test use. Only one of these
/// servers runs at a time.
pub(super) struct Site {
    directory: TempDir,
    host: Ipv4Addr,
    // This field keeps the address reserved while the test runs.
    _addresses: Addresses,
}

impl Site {
    pub(super) fn new(label: &str) -> Self {
        let addresses = Addresses::new();
        let host = addresses.claim();
        Self { directory: TempDir::new(label), host, _addresses: addresses }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Copies a data directory in its current state. `name` is the name of the copy.
    pub(super) fn copy(&self, from: &Path, name: &str) -> PathBuf {
        let to = self.path(name);
        copy_tree(from, &to);
        to
    }

    /// Describes a server of `program` with the data directory `data_dir`.
    pub(super) fn describe(
        &self,
        program: Program,
        data_dir: &Path,
        settings: &[(&str, &str)],
    ) -> Spec {
        let spec = Etcd::builder(program)
            .member("m0", self.host, self.directory.path())
            .set("data-dir", data_dir.to_string_lossy())
            .log_file(data_dir.with_extension("log"))
            .set("enable-v2", "true");
        settings.iter().fold(spec, |spec, (option, value)| spec.set(option, *value))
    }

    /// Starts a server of `program` with the data directory `data_dir`.
    #[track_caller]
    pub(super) fn start(
        &self,
        program: Program,
        data_dir: &Path,
        settings: &[(&str, &str)],
    ) -> Etcd {
        self.describe(program, data_dir, settings).start()
    }
}
