//! TLS on the peer port: beyond the handshake, a peer must connect from a host in its certificate.
//!
//! Source:     Go's etcd.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use peers::{BoxFuture, BoxedIo, Handshake};
use tls::Acceptor;
use tokio::io::BufReader;

use crate::secure::{Side, handshake, log_rejected};

/// Timeout for the handshake, and again for the DNS queries after it.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Size in bytes of one read from a socket with TLS: a record of the largest size, and a little more.
const READ_AHEAD_BYTES: usize = 17 * 1024;

/// Prepares a connection for TLS. rustls asks for 4 KiB at a time, which would take several system
/// calls for one message.
pub(crate) fn read_ahead(io: BoxedIo) -> BufReader<BoxedIo> {
    BufReader::with_capacity(READ_AHEAD_BYTES, io)
}

/// The handshake of a peer listener with TLS.
pub(crate) struct PeerTls {
    pub(crate) acceptor: Acceptor,
    /// Whether a peer must connect from a host in its certificate.
    pub(crate) checks_addresses: bool,
}

impl Handshake for PeerTls {
    fn accept(&self, io: BoxedIo, remote: Option<SocketAddr>) -> BoxFuture<'_, Option<BoxedIo>> {
        let io = read_ahead(io);
        let remote = remote.map(gonet::canonical);
        Box::pin(async move {
            let accepted = handshake(Side::Peer, &self.acceptor, io, remote, TIMEOUT).await?;

            // A peer on a unix socket has no address to check.
            let (addresses, names) = accepted.client_hosts();
            if self.checks_addresses
                && let Some(address) = remote.map(|remote| remote.ip().to_canonical())
                && !covers(&addresses, &names, address).await
            {
                let error = format!(
                    "{}; behind NAT, use --peer-skip-client-san-verification",
                    mismatch(address, &addresses, &names)
                );
                let (_, session) = accepted.stream.get_ref();
                log_rejected(Side::Peer, remote, session.server_name().unwrap_or_default(), &error);
                return None;
            }

            Some(Box::new(self.acceptor.until_revoked(accepted)) as BoxedIo)
        })
    }
}

/// Whether a certificate with these IP addresses and host names may be used from `address`.
async fn covers(addresses: &[IpAddr], names: &[String], address: IpAddr) -> bool {
    let is_unrestricted = addresses.is_empty() && names.is_empty();
    if is_unrestricted || addresses.contains(&address) {
        return true;
    }
    tokio::time::timeout(TIMEOUT, has_name(address, names)).await == Ok(true)
}

/// Says that a certificate does not cover the address of a peer, with the message of Go's etcd.
fn mismatch(address: IpAddr, addresses: &[IpAddr], names: &[String]) -> String {
    if !names.is_empty() {
        return format!("tls: {address} does not match any of {addresses:?} and {names:?}");
    }
    let valid: Vec<String> = addresses.iter().map(IpAddr::to_string).collect();
    format!("x509: certificate is valid for {}, not {address}", valid.join(", "))
}

/// Whether one of the names resolves to the address, or the address to one of the names. All
/// queries run concurrently, so that one without a response does not use up the time of the others.
async fn has_name(address: IpAddr, names: &[String]) -> bool {
    // A wildcard name cannot be resolved, so it can only match the reverse DNS lookup of `address`.
    let exact: Vec<String> = names.iter().filter(|name| !name.starts_with('*')).cloned().collect();
    let fits = |found: &String| {
        names.iter().any(|name| {
            name == found || name.strip_prefix('*').is_some_and(|suffix| found.ends_with(suffix))
        })
    };
    let reverse = async { !names.is_empty() && gonet::names_of(address).await.iter().any(fits) };

    tokio::select! {
        true = gonet::leads_to(&exact, address) => true,
        true = reverse => true,
        else => false,
    }
}
