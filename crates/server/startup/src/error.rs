//! Errors that prevent the start of a server, with etcd's messages where it has them.

use std::io;

/// A failure before the server was ready. Each of them ends the process with exit code 1.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A listen address cannot be bound.
    #[error("listen {network} {address}: {}{user}", bind_text(error))]
    Listen {
        /// Type of the listener: `tcp`, `udp` or `unix`.
        network: &'static str,
        /// The listen address as configured.
        address: String,
        /// The error of the operating system. The message already contains its text, so `source()`
        /// does not return it again.
        error: io::Error,
        /// The process that already uses the address, or another hint, with a separator in front so
        /// that it can be appended to the message. May be empty.
        user: String,
    },
    /// A file with a password or a key is unusable.
    #[error("--{flag} {}: {reason}", path.display())]
    Secret {
        /// The flag that names it.
        flag: &'static str,
        /// The file.
        path: std::path::PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// `--recover-from` has failed.
    #[error("failed to recover the cluster; the member's data is unchanged: {0}")]
    Recovery(String),
    /// Two listen URLs, which the message names, cannot both be bound.
    #[error("{0} need the same address; give one of them another port")]
    SameAddress(String),
    /// A member is to join a cluster, but knows no other member.
    #[error(
        "--initial-cluster-state=existing needs the other members in --initial-cluster; copy the \
         list that `etcdctl member add` printed, or use --initial-cluster-state=new"
    )]
    NobodyToJoin,
    /// The TLS files cannot be used.
    #[error(transparent)]
    Tls(#[from] tls::TlsError),
    /// A key file of `--auth-token` cannot be read.
    #[error("read {} for --auth-token", path.display())]
    TokenKeyFile {
        /// Path of the file.
        path: std::path::PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The keys of `--auth-token` cannot be used.
    #[error("load the keys for --auth-token")]
    TokenKeys(#[from] api::jwt::KeyError),
    /// The archive's store settings are invalid.
    #[error("--archive-url: {0}")]
    Archive(archive::StoreError),
    /// `--initial-cluster` does not match the settings of this member.
    #[error(transparent)]
    Cluster(#[from] config::bootstrap::BootstrapError),
    /// Two members of the initial cluster have the same ID.
    #[error(transparent)]
    Members(#[from] membership::bootstrap::BootstrapError),
    /// Another member reports that this member has already been running, so the data directory of
    /// this member was probably lost.
    #[error(
        "member {0} has already been bootstrapped; if its data directory was lost, run `etcdctl \
         member replace {0}` against another member, and start this one again"
    )]
    AlreadyBootstrapped(types::NodeId),
    /// This member should create a new cluster, but was added to one that is already running.
    #[error(
        "the other members belong to cluster {running}, which is already running, and not to the \
         new cluster {new}; to join it, start with --initial-cluster-state=existing"
    )]
    OtherCluster {
        /// ID of the running cluster.
        running: types::ClusterId,
        /// ID of the new cluster, computed from the settings.
        new: types::ClusterId,
    },
    /// No member of the running cluster responded.
    #[error(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from \
         the given URLs"
    )]
    NoClusterInfo,
    /// The members of the running cluster differ from those in the flags.
    #[error("error validating peerURLs {found}: {reason}")]
    PeerUrls {
        /// The members of the running cluster.
        found: String,
        /// How the running members differ from those in the flags.
        reason: String,
    },
    /// This server does not support the version of the running cluster.
    #[error("incompatible with current running cluster")]
    Incompatible,
    /// The initial cluster could not be determined through discovery.
    #[error("failed to join discovery cluster ({0})")]
    Bootstrap(#[from] crate::bootstrap::ServiceError),
    /// Discovery was configured for a member that joins an existing cluster, but it works only for
    /// new clusters.
    #[error("discovery URL should not be set when joining existing initial cluster")]
    BootstrapOfExisting,
    /// The file in which a proxy stores the member list of its cluster cannot be used.
    #[error(transparent)]
    ClusterFile(#[from] v2proxy::ClusterFileError),
    /// The data directory of the member cannot be used.
    #[error(transparent)]
    Boot(#[from] runtime::boot::BootError),
    /// A file is corrupt, and cannot be repaired now.
    #[error(
        "{0}; too few other members are reachable to repair this member. Start them and then \
         this member again, or restore a backup with `etcdutl snapshot restore`"
    )]
    NoRepair(String),
    /// The operating system has refused an operation, for example to start a thread.
    #[error("{operation}")]
    System {
        /// What the server tried to do when the error occurred.
        operation: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
}

impl StartError {
    /// Describes the error if the member's files are corrupt.
    pub(crate) fn damage(&self) -> Option<String> {
        match self {
            Self::Boot(error) => error.damage(),
            Self::NoRepair(error) => Some(error.clone()),
            _ => None,
        }
    }

    /// Returns whether the member could not join or create a cluster, which etcd reports as a
    /// failed discovery.
    #[must_use]
    pub fn is_bootstrap(&self) -> bool {
        match self {
            Self::Cluster(_)
            | Self::Members(_)
            | Self::AlreadyBootstrapped(_)
            | Self::OtherCluster { .. }
            | Self::NoClusterInfo
            | Self::NobodyToJoin
            | Self::PeerUrls { .. }
            | Self::Incompatible
            | Self::Bootstrap(_)
            | Self::BootstrapOfExisting => true,
            Self::Listen { .. }
            | Self::SameAddress(_)
            | Self::Tls(_)
            | Self::TokenKeyFile { .. }
            | Self::Secret { .. }
            | Self::Recovery(_)
            | Self::TokenKeys(_)
            | Self::ClusterFile(_)
            | Self::Archive(_)
            | Self::Boot(_)
            | Self::NoRepair(_)
            | Self::System { .. } => false,
        }
    }
}

/// Returns the text that Go prints when an address cannot be bound, to keep the messages of etcd.
fn bind_text(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::AddrInUse => "bind: address already in use".to_owned(),
        io::ErrorKind::AddrNotAvailable => "bind: cannot assign requested address".to_owned(),
        io::ErrorKind::PermissionDenied => "bind: permission denied".to_owned(),
        _ => format!("bind: {error}"),
    }
}
