//! The paths of the tested binaries.

use std::path::PathBuf;

/// A binary that tests can start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// Our server `etcd`. Its path is in `ETCH_ETCD_BIN`; by default, it is built.
    Ours,
    /// Our client `etcdctl`. Its path is in `ETCH_ETCDCTL_BIN`; by default, it is built.
    OurEtcdctl,
    /// Our offline tool `etcdutl`. Its path is in `ETCH_ETCDUTL_BIN`; by default, it is built.
    OurEtcdutl,
    /// An earlier release of our server. Its path is in `ETCH_PREVIOUS_ETCD_BIN`.
    PreviousEtch,
    /// Go's server 3.4 from Debian. Its path is in `GO_ETCD_34`, by default `/usr/bin/etcd`.
    GoEtcd34,
    /// Go's client 3.4 from Debian. Its path is in `GO_ETCDCTL_34`, by default `/usr/bin/etcdctl`.
    GoEtcdctl34,
    /// Go's server 3.5.1: the file `etcd` in the directory `GO_ETCD_351_DIR`.
    GoEtcd351,
    /// Go's client 3.5.1: the file `etcdctl` in the directory `GO_ETCD_351_DIR`.
    GoEtcdctl351,
    /// Go's offline tool 3.5.1: the file `etcdutl` in the directory `GO_ETCD_351_DIR`.
    GoEtcdutl351,
    /// Go's server 3.6, built from `tests/clients/go/member`: the file `member-3.6` in `CLIENTS_DIR`.
    GoEtcd36,
    /// Go's server 3.7, likewise: the file `member-3.7` in `CLIENTS_DIR`.
    GoEtcd37,
    /// Go's client 3.7: the file `etcdctl-3.7` in `CLIENTS_DIR`.
    GoEtcdctl37,
    /// The binary of `tests/clients/go/contender`: the file `contender` in `CLIENTS_DIR`.
    GoContender,
    /// Python with the client libraries python-etcd and etcd3. Its path is in `CLIENTS_PYTHON`.
    ClientsPython,
    /// Node.js. Its path is in `CLIENTS_NODE`. The client library node-etcd must be in the
    /// directory `node_modules` beside it.
    ClientsNode,
    /// The binary of `tests/clients/rust`, which uses the crate etcd-client. Its path is in
    /// `CLIENTS_RUST_BIN`.
    ClientsRust,
}

impl Program {
    /// The path of the binary. The first call for one of our own binaries waits while Cargo
    /// rebuilds them, unless its variable is set.
    ///
    /// # Panics
    /// If the binary does not compile or does not exist; a missing tool fails the test.
    #[must_use]
    pub fn path(self) -> PathBuf {
        let path = match self {
            Self::Ours => ours("ETCH_ETCD_BIN", "etcd"),
            Self::OurEtcdctl => ours("ETCH_ETCDCTL_BIN", "etcdctl"),
            Self::OurEtcdutl => ours("ETCH_ETCDUTL_BIN", "etcdutl"),
            Self::PreviousEtch => named("ETCH_PREVIOUS_ETCD_BIN"),
            Self::GoEtcd34 => or("GO_ETCD_34", "/usr/bin/etcd"),
            Self::GoEtcdctl34 => or("GO_ETCDCTL_34", "/usr/bin/etcdctl"),
            Self::GoEtcd351 => in_351("etcd"),
            Self::GoEtcdctl351 => in_351("etcdctl"),
            Self::GoEtcdutl351 => in_351("etcdutl"),
            Self::GoEtcd36 => named("CLIENTS_DIR").join("member-3.6"),
            Self::GoEtcd37 => named("CLIENTS_DIR").join("member-3.7"),
            Self::GoEtcdctl37 => named("CLIENTS_DIR").join("etcdctl-3.7"),
            Self::GoContender => named("CLIENTS_DIR").join("contender"),
            Self::ClientsPython => named("CLIENTS_PYTHON"),
            Self::ClientsNode => named("CLIENTS_NODE"),
            Self::ClientsRust => named("CLIENTS_RUST_BIN"),
        };
        assert!(
            path.is_file(),
            "{self:?} is missing: no {} (`.ci/run` installs Go's)",
            path.display()
        );
        path
    }

    /// Whether this is Go's server 3.4, which needs flags to enable the v2 API and the logger.
    #[must_use]
    pub fn is_go_34(self) -> bool {
        matches!(self, Self::GoEtcd34)
    }
}

fn from_env(variable: &str) -> Option<PathBuf> {
    std::env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

fn or(variable: &str, default: &str) -> PathBuf {
    from_env(variable).unwrap_or_else(|| PathBuf::from(default))
}

fn named(variable: &str) -> PathBuf {
    from_env(variable).unwrap_or_else(|| panic!("{variable} names no program (see .ci/run)"))
}

fn in_351(name: &str) -> PathBuf {
    let directory = from_env("GO_ETCD_351_DIR")
        .expect("GO_ETCD_351_DIR names the directory of Go's 3.5.1 programs (see .ci/run)");
    directory.join(name)
}

/// The path of a binary of this workspace: the value of `variable`, or else that of a fresh build.
fn ours(variable: &str, name: &str) -> PathBuf {
    from_env(variable).unwrap_or_else(|| crate::rebuild::binary_directory().join(name))
}
