//! Divides the file descriptors of the process, so that connections cannot use up those for files.

use config::Config;
use nix::sys::resource::{Resource, getrlimit};

/// If fewer file descriptors than this are available at startup, a warning is logged. A few hundred
/// clients are common, and a member also needs descriptors for files and peers.
const FEW: u64 = 512;
/// Descriptors for files and for outgoing connections to peers. Together with [`FOR_PEERS_MIN`],
/// these are the 150 that etcd keeps from clients.
const FOR_FILES: usize = 86;
/// Connections that the peer listeners may accept, however low the open file limit is.
const FOR_PEERS_MIN: usize = 64;
/// Connections that DNS may keep, however high the limit is. Each may hold a response of 64 KiB.
const FOR_DNS_MAX: usize = 512;

/// Raises the open file limit to the maximum that the system allows, and logs a warning if it is
/// low.
pub(crate) fn prepare(config: &Config) {
    if let Err(error) = platform::raise_open_files_limit() {
        tracing::warn!(%error, "failed to raise the open file limit");
    }

    // The process may have inherited open descriptors from its supervisor, so the open ones are
    // subtracted from the limit.
    let open = platform::open_files().unwrap_or(0);
    let (limit, _) = getrlimit(Resource::RLIMIT_NOFILE).unwrap_or((u64::MAX, u64::MAX));
    let left = limit.saturating_sub(open);
    if left < FEW {
        tracing::warn!(
            left,
            clients = for_clients(config),
            "few file descriptors are left, which limits client connections; raise the open file limit"
        );
    }
}

/// Returns the limit for the connections of all peer listeners: a sixteenth of the descriptors.
pub(crate) fn for_peers() -> usize {
    (limit() / 16).clamp(FOR_PEERS_MIN, peers::limits::CONNECTIONS_MAX)
}

/// Returns the limit for the TCP connections of DNS: a sixteenth of the descriptors.
pub(crate) fn for_dns() -> usize {
    (limit() / 16).clamp(1, FOR_DNS_MAX)
}

/// Returns the limit for client connections: whatever files, peers and DNS leave over.
pub(crate) fn for_clients(config: &Config) -> usize {
    let dns = if config.dns.is_some() { for_dns() } else { 0 };
    limit().saturating_sub(FOR_FILES + for_peers() + dns).max(1)
}

fn limit() -> usize {
    let soft = getrlimit(Resource::RLIMIT_NOFILE).map_or(1024, |(soft, _)| soft);
    usize::try_from(soft).unwrap_or(usize::MAX)
}
