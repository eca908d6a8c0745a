//! Finds the endpoints of a cluster in the SRV records of a domain.
//!
//! Source:     etcdctl 3.4.

/// The reason why a domain has no endpoints.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("dns lookup errors: {https} and {http}")]
pub struct SrvError {
    https: String,
    http: String,
}

/// Looks up the SRV records `_etcd-client-ssl._tcp.<domain>` and `_etcd-client._tcp.<domain>`, and returns URLs, https
/// first. If `name` is not empty, `-<name>` is appended to the service, as in `_etcd-client-<name>`.
/// Unless `domain` ends in a dot, the search list of `/etc/resolv.conf` completes it.
///
/// # Errors
/// Fails if neither record exists.
pub async fn discover(domain: &str, name: &str) -> Result<Vec<String>, SrvError> {
    discover_service("_etcd-client", domain, name).await
}

/// Like [`discover`], for another service such as `_etcd-server`.
///
/// # Errors
/// As [`discover`].
pub async fn discover_service(
    service: &str,
    domain: &str,
    name: &str,
) -> Result<Vec<String>, SrvError> {
    Ok(records(service, domain, name).await?.into_iter().map(|record| record.url).collect())
}

/// An endpoint with its rank in DNS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SrvRecord {
    /// Scheme, host and port.
    pub url: String,
    /// Endpoints with a lower number are used first.
    pub priority: u16,
    /// The share of this endpoint among those of the same priority.
    pub weight: u16,
}

/// Like [`discover`], with priorities and weights.
///
/// # Errors
/// As [`discover`].
pub async fn discover_records(domain: &str, name: &str) -> Result<Vec<SrvRecord>, SrvError> {
    records("_etcd-client", domain, name).await
}

async fn records(service: &str, domain: &str, name: &str) -> Result<Vec<SrvRecord>, SrvError> {
    let suffix = if name.is_empty() { String::new() } else { format!("-{name}") };
    let https = look_up("https", format!("{service}-ssl{suffix}._tcp.{domain}"));
    let http = look_up("http", format!("{service}{suffix}._tcp.{domain}"));

    // A domain may publish only one of the two services, so a single failure is no error.
    match tokio::join!(https, http) {
        (Err(https), Err(http)) => Err(SrvError { https, http }),
        (https, http) => Ok(https.into_iter().chain(http).flatten().collect()),
    }
}

async fn look_up(scheme: &str, name: String) -> Result<Vec<SrvRecord>, String> {
    let found = gonet::services(&name).await.map_err(|error| error.to_string())?;
    let record = |gonet::Service { address, priority, weight }| SrvRecord {
        url: format!("{scheme}://{address}"),
        priority,
        weight,
    };
    Ok(found.into_iter().map(record).collect())
}
