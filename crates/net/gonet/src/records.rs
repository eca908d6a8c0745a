//! Asks the name servers of `/etc/resolv.conf` for SRV and PTR records.

use std::cmp::Reverse;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{Name, RData};
use resolv_conf::Config;

use crate::address::Address;
use crate::names::LookupError;

/// One SRV record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// The target, with the trailing dot, and its port.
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
/// The name has no records, with or without a search domain.
pub fn services(name: &str) -> BoxFuture<'_, Result<Vec<Service>, LookupError>> {
    // Boxed, or else each calling crate would compile the resolver again.
    Box::pin(find_services(name))
}

async fn find_services(name: &str) -> Result<Vec<Service>, LookupError> {
    let settings = system_settings();
    let names = spellings(name, &settings);
    let resolver = resolver(&settings).map_err(|error| LookupError::new(name, error))?;
    // Query all candidate names in parallel, so that their timeouts do not add up.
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

/// Returns the names that DNS has for an address, in lower case and without the trailing dot.
pub fn names_of(address: IpAddr) -> BoxFuture<'static, Vec<String>> {
    Box::pin(find_names(address))
}

async fn find_names(address: IpAddr) -> Vec<String> {
    let Ok(resolver) = resolver(&system_settings()) else { return Vec::new() };
    let Ok(found) = resolver.reverse_lookup(address).await else { return Vec::new() };
    let names = found.answers().iter().filter(|record| matches!(record.data, RData::PTR(_)));
    names.map(|it| it.data.to_string().trim_end_matches('.').to_lowercase()).collect()
}

fn service(data: &RData) -> Option<Service> {
    let RData::SRV(record) = data else { return None };
    let address = Address { host: record.target.to_ascii(), port: record.port };
    Some(Service { address, priority: record.priority, weight: record.weight })
}

/// Lines that cannot be parsed are skipped, as in Go.
fn system_settings() -> Config {
    Config::parse_with_errors(&std::fs::read("/etc/resolv.conf").unwrap_or_default()).0
}

/// Without a configured name server, the one on this machine is asked.
fn resolver(settings: &Config) -> Result<TokioResolver, NetError> {
    let local = settings.nameservers.is_empty().then_some(Ipv4Addr::LOCALHOST.into());
    let servers = settings.nameservers.iter().map(Into::into).chain(local);
    let config = ResolverConfig::from_parts(
        None,
        Vec::new(),
        servers.map(NameServerConfig::udp_and_tcp).collect(),
    );
    let mut options = ResolverOpts::default();
    options.timeout = Duration::from_secs(settings.timeout.into());
    options.attempts = settings.attempts as usize;
    options.edns0 = settings.edns0;
    TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
        .with_options(options)
        .build()
}

/// Returns the full names that `name` may stand for, the preferred one first (resolv.conf(5)).
fn spellings(name: &str, settings: &Config) -> Vec<Name> {
    let Ok(given) = Name::from_str_relaxed(name) else { return Vec::new() };
    if given.is_fqdn() {
        return vec![given];
    }
    let mut search = Vec::from_iter(settings.get_last_search_or_domain().cloned());
    if search.is_empty() {
        search.extend(settings.get_system_domain());
    }
    let domains = search.iter().filter_map(|domain| Name::from_str_relaxed(domain).ok());
    let mut domains = Vec::from_iter(domains.filter(|domain| !domain.is_root()));
    let is_tried_first = name.matches('.').count() >= settings.ndots as usize;
    domains.insert(if is_tried_first { 0 } else { domains.len() }, Name::root());
    domains.iter().filter_map(|domain| given.clone().append_domain(domain).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_names_are_expanded_by_the_resolv_conf_search_list() {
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
            let config = Config::parse(settings).unwrap();
            let found: Vec<String> = spellings(name, &config).iter().map(Name::to_ascii).collect();
            assert_eq!(found.join(" "), expected, "{settings}");
        }
    }
}
