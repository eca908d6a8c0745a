//! Asks the name servers of `/etc/resolv.conf` for SRV and PTR records.

use std::cmp::Reverse;
use std::net::IpAddr;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{Name, RData};
use hickory_resolver::system_conf::parse_resolv_conf;

use crate::address::Address;
use crate::names::LookupError;

/// One SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// The target, with the dot of the root, and its port.
    pub address: Address,
    /// Targets with a lower number are used first.
    pub priority: u16,
    /// The share of this target among those of the same priority.
    pub weight: u16,
}

/// Returns the SRV records of a name such as `_etcd-server._tcp.example`, by priority and weight.
/// Unless the name ends in a dot, the search list and `ndots` apply.
///
/// # Errors
/// No spelling of the name has records.
pub fn services(name: &str) -> BoxFuture<'_, Result<Vec<Service>, LookupError>> {
    // Boxed, or else each crate that asks would compile the resolver again.
    Box::pin(find_services(name))
}

async fn find_services(name: &str) -> Result<Vec<Service>, LookupError> {
    let failed = |error| LookupError::new(name, error);
    let (config, options) = system_settings().map_err(failed)?;
    let names = spellings(name, &config, options.ndots);
    let resolver = resolver(config, options).map_err(failed)?;
    // All are asked at once, so that a silent domain delays the result only once.
    let mut lookups = FuturesOrdered::new();
    for name in names {
        lookups.push_back(resolver.srv_lookup(name));
    }
    let mut failure = LookupError::unknown(name);
    while let Some(found) = lookups.next().await {
        if let Some(error) = found.as_ref().err().filter(|it| !it.is_no_records_found()) {
            failure = LookupError::new(name, format!("{error}; see /etc/resolv.conf"));
        }
        let answers = found.iter().flat_map(|found| found.answers());
        let mut found: Vec<Service> = answers.filter_map(|it| service(&it.data)).collect();
        found.sort_by_key(|it| (it.priority, Reverse(it.weight)));
        if !found.is_empty() {
            return Ok(found);
        }
    }
    Err(failure)
}

/// Returns the names that DNS has for an address, in lower case and without the dot of the root.
pub fn names_of(address: IpAddr) -> BoxFuture<'static, Vec<String>> {
    Box::pin(find_names(address))
}

async fn find_names(address: IpAddr) -> Vec<String> {
    let resolver = system_settings().and_then(|(config, options)| resolver(config, options));
    let Ok(resolver) = resolver else { return Vec::new() };
    let Ok(found) = resolver.reverse_lookup(address).await else { return Vec::new() };
    let names = found.answers().iter().filter(|record| matches!(record.data, RData::PTR(_)));
    names.map(|it| it.data.to_string().trim_end_matches('.').to_lowercase()).collect()
}

fn service(data: &RData) -> Option<Service> {
    let RData::SRV(record) = data else { return None };
    let address = Address { host: record.target.to_ascii(), port: record.port };
    Some(Service { address, priority: record.priority, weight: record.weight })
}

/// Without the file, or without a name server in it, the one on this machine is asked.
fn system_settings() -> Result<(ResolverConfig, ResolverOpts), NetError> {
    let text = std::fs::read("/etc/resolv.conf").unwrap_or_default();
    parse_resolv_conf(&text)
        .or_else(|_| parse_resolv_conf([&text[..], b"\nnameserver 127.0.0.1\n"].concat()))
}

fn resolver(config: ResolverConfig, options: ResolverOpts) -> Result<TokioResolver, NetError> {
    TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
        .with_options(options)
        .build()
}

/// Returns the full names that `name` may stand for, the preferred one first (resolv.conf(5)).
fn spellings(name: &str, config: &ResolverConfig, ndots: usize) -> Vec<Name> {
    let Ok(given) = Name::from_str_relaxed(name) else { return Vec::new() };
    if given.is_fqdn() {
        return vec![given];
    }
    let own_domain = config.domain().filter(|_| config.search().is_empty());
    let root = Name::root();
    let mut domains: Vec<&Name> = config.search().iter().chain(own_domain).collect();
    domains.retain(|domain| !domain.is_root());
    domains.insert(if name.matches('.').count() >= ndots { 0 } else { domains.len() }, &root);
    domains.into_iter().filter_map(|domain| given.clone().append_domain(domain).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_search_list_completes_names() {
        for (settings, name, expected) in [
            (
                "search x y.z\noptions ndots:5",
                "_s._tcp.a",
                "_s._tcp.a.x. _s._tcp.a.y.z. _s._tcp.a.",
            ),
            ("search x\noptions ndots:2", "_s._tcp.a", "_s._tcp.a. _s._tcp.a.x."),
            ("domain w\nsearch . x", "_s._tcp.a", "_s._tcp.a. _s._tcp.a.x."),
            ("search x\ndomain w", "_s._tcp.a", "_s._tcp.a. _s._tcp.a.w."),
            ("search x", "_s._tcp.a.", "_s._tcp.a."),
        ] {
            let (config, options) =
                parse_resolv_conf(format!("nameserver 127.0.0.1\n{settings}")).unwrap();
            let found: Vec<String> =
                spellings(name, &config, options.ndots).iter().map(Name::to_ascii).collect();
            assert_eq!(found.join(" "), expected, "{settings}");
        }
    }
}
