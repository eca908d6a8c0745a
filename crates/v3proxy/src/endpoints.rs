//! Finds the members at the start, in DNS or in `--endpoints`.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use cli::Flags;
use client::v3::{SrvRecord, discover_records};
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::time::timeout;

use crate::StartError;
use crate::flags::{ENDPOINTS, list, path};

/// Longest time to check one endpoint.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns at least one endpoint. The flag `ca_flag` names the CAs for targets of SRV records.
pub(crate) async fn find(
    flags: &Flags,
    ca_flag: &str,
    own: &TcpListener,
) -> Result<Vec<SrvRecord>, StartError> {
    let mut found = discover(flags, ca_flag).await?;
    if found.is_empty() {
        let urls = if flags.is_given("endpoints") {
            list(flags, "endpoints")
        } else {
            vec![ENDPOINTS.default.to_owned()]
        };
        found.extend(urls.into_iter().map(|url| SrvRecord { url, priority: 0, weight: 0 }));
    }
    if found.is_empty() {
        return Err(StartError::Setting("no endpoints found".into()));
    }
    let own = own.local_addr().map_err(StartError::Process)?;
    for SrvRecord { url, .. } in &found {
        if leads_to(url, own).await {
            return Err(StartError::Setting(format!(
                "endpoint {url} is the proxy's own address {own}"
            )));
        }
    }
    Ok(found)
}

/// Returns host and port of a URL, whose scheme is optional.
pub(crate) fn address(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split_once('/').map_or(rest, |(address, _)| address)
}

/// Whether a connection to `url` would arrive at the listener `own`.
pub(crate) async fn leads_to(url: &str, own: SocketAddr) -> bool {
    let Ok(Ok(mut found)) = timeout(CHECK_TIMEOUT, lookup_host(address(url))).await else {
        return false;
    };
    // Only the addresses of this machine can be bound.
    let is_own = |ip| {
        ip == own.ip()
            || (own.ip().is_unspecified() && UdpSocket::bind(SocketAddr::new(ip, 0)).is_ok())
    };
    found.any(|it| it.port() == own.port() && is_own(it.ip()))
}

async fn discover(flags: &Flags, ca_flag: &str) -> Result<Vec<SrvRecord>, StartError> {
    let domain = flags.string("discovery-srv");
    if domain.is_empty() {
        return Ok(Vec::new());
    }
    let found = discover_records(&domain, &flags.string("discovery-srv-name")).await?;
    let endpoints: Vec<_> = found.iter().map(|it| &it.url).collect();
    tracing::info!(?endpoints, "srv-server" = domain, "discovered cluster from SRV");
    if flags.is("insecure-discovery") {
        return Ok(found);
    }
    let settings = tls::ClientSettings { ca: path(flags, ca_flag), ..Default::default() };
    let connector = tls::client(&settings, tls::Alpn::Http1)?;
    let mut valid = Vec::new();
    for record in found {
        match validate(&connector, &record.url, &domain).await {
            Ok(()) => valid.push(record),
            Err(error) => tracing::warn!(
                endpoint = record.url,
                error,
                "failed to validate discovered endpoints"
            ),
        }
    }
    Ok(valid)
}

/// Anyone can forge a DNS answer, so the target has to prove that it belongs to the domain.
async fn validate(connector: &tls::Connector, url: &str, domain: &str) -> Result<(), String> {
    let address = url.strip_prefix("https://").ok_or("no TLS; see --insecure-discovery")?;
    let handshake = async {
        connector.connect(domain.trim_end_matches('.'), TcpStream::connect(address).await?).await
    };
    let outcome = timeout(CHECK_TIMEOUT, handshake).await.map_err(|_| "no answer")?;
    outcome.map(drop).map_err(|error| tls::words(&error))
}
