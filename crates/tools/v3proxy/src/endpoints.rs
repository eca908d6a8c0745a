//! Finds the members at startup, in DNS or in `--endpoints`.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use cli::Flags;
use etch_client::{SrvRecord, discover_records};
use futures_util::future::join_all;
use gonet::{Address, Dialer};
use gourl::Url;
use tokio::net::TcpListener;
use tokio::time::timeout;

use crate::StartError;
use crate::flags::path;

/// Timeout for checking one endpoint.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns at least one endpoint. The flag `ca_flag` names the CAs for targets of SRV records.
pub(crate) async fn find(
    flags: &Flags,
    ca_flag: &str,
    own: &TcpListener,
) -> Result<Vec<SrvRecord>, StartError> {
    let mut found = discover(flags, ca_flag).await?;
    if found.is_empty() {
        let urls = flags.list("endpoints");
        found.extend(urls.into_iter().map(|url| SrvRecord { url, priority: 0, weight: 0 }));
    }
    if found.is_empty() {
        return Err(StartError::Setting("no endpoints found".into()));
    }
    let own = own.local_addr().map_err(StartError::Process)?;
    let is_own = join_all(found.iter().map(|it| leads_to(&it.url, own))).await;
    if let Some((SrvRecord { url, .. }, _)) = found.iter().zip(is_own).find(|(_, it)| *it) {
        return Err(StartError::Setting(format!(
            "endpoint {url} is the proxy's own address {own}"
        )));
    }
    Ok(found)
}

/// Whether a connection to `url` would arrive at the listener `own`.
pub(crate) async fn leads_to(url: &str, own: SocketAddr) -> bool {
    let Ok(address) = Address::parse_authority(Url::split(url).host) else { return false };
    let Ok(Ok(found)) = timeout(CHECK_TIMEOUT, address.resolve()).await else { return false };
    // Only the addresses of this machine can be bound.
    let is_own = |ip| {
        ip == own.ip()
            || (own.ip().is_unspecified() && UdpSocket::bind(SocketAddr::new(ip, 0)).is_ok())
    };
    found.iter().any(|it| it.port() == own.port() && is_own(it.ip()))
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
    let checked = join_all(found.iter().map(|it| validate(&connector, &it.url, &domain))).await;
    for (record, checked) in found.into_iter().zip(checked) {
        match checked {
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

/// Anyone can forge a DNS response, so the target has to prove that it belongs to the domain.
async fn validate(connector: &tls::Connector, url: &str, domain: &str) -> Result<(), String> {
    let url = Url::split(url);
    if url.scheme() != Some("https") {
        return Err("no TLS; see --insecure-discovery".to_owned());
    }
    let handshake = async {
        let stream = Dialer::default().connect(&Address::parse_authority(url.host)?).await?;
        connector.connect(domain.trim_end_matches('.'), stream).await
    };
    let outcome = timeout(CHECK_TIMEOUT, handshake).await.map_err(|_| "no answer")?;
    outcome.map(drop).map_err(|error| tls::words(&error))
}
