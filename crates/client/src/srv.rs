//! Finds the endpoints of a cluster in the SRV records of a domain.
//!
//! Source:     api-v2.md 6.1 "--discovery-srv".

use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::RData;

/// The reason why a domain has no endpoints.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("dns lookup errors: {https} and {http}")]
pub struct SrvError {
    https: String,
    http: String,
}

/// Looks up the SRV records `_etcd-client-ssl._tcp.<domain>` and `_etcd-client._tcp.<domain>`, and returns URLs, https
/// first. If `name` is not empty, `-<name>` is appended to the service, as in `_etcd-client-<name>`.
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
    match TokioResolver::builder_tokio().and_then(|builder| builder.build()) {
        Ok(resolver) => discover_with(&resolver, service, domain, name).await,
        Err(error) => Err(SrvError { https: error.to_string(), http: error.to_string() }),
    }
}

async fn discover_with(
    resolver: &TokioResolver,
    service: &str,
    domain: &str,
    name: &str,
) -> Result<Vec<String>, SrvError> {
    let suffix = if name.is_empty() { String::new() } else { format!("-{name}") };
    let https = lookup(resolver, &format!("{service}-ssl{suffix}"), domain, "https").await;
    let http = lookup(resolver, &format!("{service}{suffix}"), domain, "http").await;
    match (https, http) {
        (Err(https), Err(http)) => Err(SrvError { https, http }),
        (https, http) => Ok([https.unwrap_or_default(), http.unwrap_or_default()].concat()),
    }
}

async fn lookup(
    resolver: &TokioResolver,
    service: &str,
    domain: &str,
    scheme: &str,
) -> Result<Vec<String>, String> {
    Ok(records(resolver, service, domain, scheme).await?.into_iter().map(|it| it.url).collect())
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
    let resolver = TokioResolver::builder_tokio()
        .and_then(|builder| builder.build())
        .map_err(|error| SrvError { https: error.to_string(), http: error.to_string() })?;
    let suffix = if name.is_empty() { String::new() } else { format!("-{name}") };
    let https = records(&resolver, &format!("_etcd-client-ssl{suffix}"), domain, "https").await;
    match (https, records(&resolver, &format!("_etcd-client{suffix}"), domain, "http").await) {
        (Err(https), Err(http)) => Err(SrvError { https, http }),
        (https, http) => Ok(https.into_iter().chain(http).flatten().collect()),
    }
}

async fn records(
    resolver: &TokioResolver,
    service: &str,
    domain: &str,
    scheme: &str,
) -> Result<Vec<SrvRecord>, String> {
    // The dot at the end keeps the resolver from also trying the search domains of this machine.
    let name = format!("{service}._tcp.{}.", domain.trim_end_matches('.'));
    let found = resolver.srv_lookup(name.as_str()).await;
    let found =
        found.map_err(|_| format!("lookup {}: no such host", name.trim_end_matches('.')))?;
    let mut records: Vec<_> = found
        .answers()
        .iter()
        .filter_map(|record| match &record.data {
            RData::SRV(record) => Some(record),
            _ => None,
        })
        .collect();
    records.sort_by_key(|record| (record.priority, u16::MAX - record.weight));
    Ok(records
        .iter()
        .map(|record| SrvRecord {
            url: format!("{scheme}://{}:{}", record.target, record.port),
            priority: record.priority,
            weight: record.weight,
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig};
    use hickory_resolver::net::runtime::TokioRuntimeProvider;
    use hickory_resolver::proto::op::{Message, ResponseCode};
    use hickory_resolver::proto::rr::rdata::SRV;
    use hickory_resolver::proto::rr::{Name, Record};

    use super::*;

    /// Starts a name server that has records for only one service.
    fn name_server(service: &'static str) -> TokioResolver {
        let socket = UdpSocket::bind("127.93.0.1:0").unwrap();
        let address = socket.local_addr().unwrap();
        std::thread::spawn(move || {
            let mut bytes = [0; 1024];
            while let Ok((size, client)) = socket.recv_from(&mut bytes) {
                let mut message = Message::from_vec(&bytes[..size]).unwrap().into_response();
                message.edns = None;
                let name = message.queries[0].name().clone();
                if name.to_utf8() == format!("{service}._tcp.example.com.") {
                    for (priority, host) in [(2, "b.example.com."), (1, "a.example.com.")] {
                        let target = Name::from_utf8(host).unwrap();
                        let record = RData::SRV(SRV::new(priority, 0, 2379, target));
                        message.add_answer(Record::from_rdata(name.clone(), 60, record));
                    }
                } else {
                    message.metadata.response_code = ResponseCode::NXDomain;
                }
                socket.send_to(&message.to_vec().unwrap(), client).unwrap();
            }
        });
        let mut connection = ConnectionConfig::udp();
        connection.port = address.port();
        let server = NameServerConfig::new(address.ip(), true, vec![connection]);
        let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
        TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).build().unwrap()
    }

    #[tokio::test]
    async fn records_by_priority() {
        let http = name_server("_etcd-client");
        let found = discover_with(&http, "_etcd-client", "example.com", "").await.unwrap();
        assert_eq!(found, ["http://a.example.com.:2379", "http://b.example.com.:2379"]);
        let named = name_server("_etcd-client-ssl-blue");
        let found = discover_with(&named, "_etcd-client", "example.com.", "blue").await.unwrap();
        assert_eq!(found, ["https://a.example.com.:2379", "https://b.example.com.:2379"]);
        let error = discover_with(&named, "_etcd-client", "example.com", "").await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "dns lookup errors: lookup _etcd-client-ssl._tcp.example.com: no such host and lookup \
             _etcd-client._tcp.example.com: no such host"
        );
    }
}
