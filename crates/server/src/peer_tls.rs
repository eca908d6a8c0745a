//! TLS on the peer port: beyond the handshake, a peer must connect from a host in its certificate.
//!
//! Source:     server-config.md 7.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::RData;
use tls::Acceptor;
use transport::{BoxFuture, BoxedIo, Handshake};

use crate::secure::{Side, handshake, log_rejected};

/// Time limit for the handshake, and again for the DNS queries after it.
const TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct PeerTls {
    pub(crate) acceptor: Acceptor,
    pub(crate) checks_addresses: bool,
}

impl Handshake for PeerTls {
    fn accept(&self, io: BoxedIo, remote: Option<SocketAddr>) -> BoxFuture<'_, Option<BoxedIo>> {
        Box::pin(async move {
            let accepted = handshake(Side::Peer, &self.acceptor, io, remote, TIMEOUT).await?;
            let (addresses, names) = accepted.client_hosts();
            if let Some(address) = remote.map(|remote| remote.ip().to_canonical())
                && self.checks_addresses
                && !(addresses.is_empty() && names.is_empty())
                && !addresses.contains(&address)
                && tokio::time::timeout(TIMEOUT, has_name(address, &names)).await != Ok(true)
            {
                let error = format!(
                    "{}; behind NAT, use --peer-skip-client-san-verification",
                    mismatch(address, &addresses, &names)
                );
                log_rejected(
                    Side::Peer,
                    remote,
                    accepted.stream.get_ref().1.server_name().unwrap_or_default(),
                    &error,
                );
                return None;
            }
            Some(Box::new(accepted.stream) as BoxedIo)
        })
    }
}

/// Says that a certificate does not cover the address of a peer, in the words of Go's etcd.
fn mismatch(address: IpAddr, addresses: &[IpAddr], names: &[String]) -> String {
    if !names.is_empty() {
        return format!("tls: {address} does not match any of {addresses:?} and {names:?}");
    }
    let valid: Vec<String> = addresses.iter().map(IpAddr::to_string).collect();
    format!("x509: certificate is valid for {}, not {address}", valid.join(", "))
}

/// Whether one of the names leads to the address, or the address to one of the names.
async fn has_name(address: IpAddr, names: &[String]) -> bool {
    for name in names.iter().filter(|name| !name.starts_with('*')) {
        let found = tokio::net::lookup_host((name.as_str(), 0)).await;
        if found.is_ok_and(|mut found| found.any(|it| it.ip() == address)) {
            return true;
        }
    }
    let fits = |found: &String| {
        let below = |name: &String| name.strip_prefix('*').is_some_and(|end| found.ends_with(end));
        names.iter().any(|name| name == found || below(name))
    };
    !names.is_empty() && names_of(address).await.unwrap_or_default().iter().any(fits)
}

async fn names_of(address: IpAddr) -> Option<Vec<String>> {
    let resolver = TokioResolver::builder_tokio().ok()?.build().ok()?;
    let found = resolver.reverse_lookup(address).await.ok()?;
    let names = found.answers().iter().filter(|record| matches!(record.data, RData::PTR(_)));
    Some(names.map(|it| it.data.to_string().trim_end_matches('.').to_lowercase()).collect())
}
