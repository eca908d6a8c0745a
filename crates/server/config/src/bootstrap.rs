//! Checks `--initial-cluster` for a member without a log.
//!
//! Owns:       the syntax of `--initial-cluster`, and the checks that need no other member.
//! Never:      sends requests to other members; resolves names, except through the caller's
//!             function.
//! Source:     messages of 3.5.1.

pub mod services;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use gonet::{Address, LookupError};

use crate::settings::{ClusterState, Config};
use crate::url::{EndpointUrl, UrlError, join};

/// The members in `--initial-cluster` by name, each with its peer URLs sorted as text.
pub type InitialCluster = Vec<(String, Vec<EndpointUrl>)>;

/// Resolves a host and port to addresses; see [`system_resolver`].
pub type Resolve<'a> = &'a mut dyn FnMut(&str, u16) -> io::Result<Vec<SocketAddr>>;

/// How long to retry resolving a name before giving up.
pub const RESOLVE_TIMEOUT: Duration = Duration::from_secs(30);
const RESOLVE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Why a member without a log cannot start. etcd logs these errors as `discovery failed` and exits
/// with 1.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BootstrapError {
    /// `--initial-cluster` cannot be parsed.
    #[error("error setting up initial cluster: {0}")]
    Map(UrlError),
    /// `--initial-cluster` does not contain this member.
    #[error("couldn't find local name {0:?} in the initial cluster configuration")]
    NameMissing(String),
    /// `--initial-cluster` lists this member's name with leading or trailing whitespace.
    #[error(
        "couldn't find local name {:?} in the initial cluster configuration, only {:?}; remove the spaces from initial-cluster", .0.trim(), .0
    )]
    NameWithBlanks(String),
    /// `--initial-cluster` has a URL for this member that it does not advertise.
    #[error(
        "--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={advertised} ({reason})"
    )]
    NotAdvertised {
        /// The entries (`name=url`) that only `--initial-cluster` has.
        missing: String,
        /// The value of `--initial-advertise-peer-urls`.
        advertised: String,
        /// How the URLs in `--initial-cluster` differ from those this member advertises.
        reason: String,
    },
    /// This member advertises a URL that `--initial-cluster` does not have.
    #[error(
        "--initial-advertise-peer-urls has {missing} but missing from --initial-cluster={expected}"
    )]
    NotInCluster {
        /// The value of `--initial-advertise-peer-urls`.
        missing: String,
        /// The entries that `--initial-cluster` should have for this member.
        expected: String,
    },
    /// `--initial-cluster` and `--initial-advertise-peer-urls` have the same URLs as text, but the
    /// two lists do not match.
    #[error("failed to resolve {advertised} to match --initial-cluster={expected} ({reason})")]
    Unresolved {
        /// The value of `--initial-advertise-peer-urls`.
        advertised: String,
        /// The entries that `--initial-cluster` should have for this member.
        expected: String,
        /// How the URLs in `--initial-cluster` differ from those this member advertises.
        reason: String,
    },
    /// A URL occurs twice in `--initial-cluster`.
    #[error("initial cluster {0} has duplicate url")]
    Duplicate(String),
    /// `--initial-cluster` contains no members.
    #[error("initial cluster unset and no discovery URL found")]
    Unset,
}

/// Parses `name=url,name=url,...`; a member with several URLs has several entries.
///
/// # Errors
/// The first invalid URL. As in etcd, a word without `=` counts as a name with an empty URL.
pub fn parse_initial_cluster(text: &str) -> Result<InitialCluster, UrlError> {
    let mut members: BTreeMap<&str, Vec<EndpointUrl>> = BTreeMap::new();
    for pair in text.split(',').filter(|pair| !pair.is_empty()) {
        let (name, url) = pair.split_once('=').unwrap_or((pair, ""));
        members.entry(name).or_default().push(EndpointUrl::parse(url)?);
    }
    let sorted = |(name, mut urls): (&str, Vec<EndpointUrl>)| {
        urls.sort();
        (name.to_owned(), urls)
    };
    Ok(members.into_iter().map(sorted).collect())
}

/// Formats the members of `--initial-cluster` like etcd, as sorted pairs of name and URL.
#[must_use]
pub fn cluster_text(cluster: &InitialCluster) -> String {
    let mut pairs: Vec<String> = cluster
        .iter()
        .flat_map(|(name, urls)| urls.iter().map(move |url| format!("{name}={url}")))
        .collect();
    pairs.sort();
    pairs.join(",")
}

/// Parses and checks `--initial-cluster` for a member without a log. When the member joins a
/// running cluster (`--initial-cluster-state=existing`) there are fewer checks, because the URLs
/// are compared with those of the cluster.
///
/// # Errors
/// [`BootstrapError`] with etcd's message, checks in etcd's order.
pub fn verify(config: &Config, resolve: Resolve<'_>) -> Result<InitialCluster, BootstrapError> {
    let cluster =
        parse_initial_cluster(&config.flags.initial_cluster).map_err(BootstrapError::Map)?;
    let is_new = config.flags.initial_cluster_state != ClusterState::Existing;
    let advertised = is_new.then_some(&config.flags.initial_advertise_peer_urls[..]);
    check_members(&cluster, &config.flags.name, advertised, resolve)?;
    Ok(cluster)
}

/// Checks the member list of a new cluster, as one of the members does at its start. If
/// `advertised` is given, the URLs in it must match those that the list has for this member.
///
/// # Errors
/// [`BootstrapError`] with etcd's message, checks in etcd's order.
pub fn check_members(
    cluster: &InitialCluster,
    name: &str,
    advertised: Option<&[EndpointUrl]>,
    resolve: Resolve<'_>,
) -> Result<(), BootstrapError> {
    let Some((_, own)) = cluster.iter().find(|(known, _)| known == name) else {
        return Err(match cluster.iter().find(|(known, _)| known.trim() == name) {
            Some((known, _)) => BootstrapError::NameWithBlanks(known.clone()),
            None => BootstrapError::NameMissing(name.to_owned()),
        });
    };
    if let Some(advertised) = advertised {
        advertised_match_cluster(name, advertised, own, resolve)?;
    }
    let mut seen = BTreeSet::new();
    if !cluster.iter().flat_map(|(_, urls)| urls).all(|url| seen.insert(url.as_str())) {
        return Err(BootstrapError::Duplicate(cluster_text(cluster)));
    }
    if cluster.is_empty() {
        return Err(BootstrapError::Unset);
    }
    Ok(())
}

fn advertised_match_cluster(
    name: &str,
    advertised: &[EndpointUrl],
    own: &[EndpointUrl],
    resolve: Resolve<'_>,
) -> Result<(), BootstrapError> {
    let Err(reason) = urls_match(advertised, own, resolve) else { return Ok(()) };
    let missing: Vec<String> = own
        .iter()
        .filter(|url| !advertised.contains(url))
        .map(|url| format!("{name}={url}"))
        .collect();
    if !missing.is_empty() {
        let missing = missing.join(",");
        return Err(BootstrapError::NotAdvertised {
            missing,
            advertised: join(advertised),
            reason,
        });
    }
    let expected = cluster_text(&vec![(name.to_owned(), advertised.to_vec())]);
    let missing: Vec<EndpointUrl> =
        advertised.iter().filter(|url| !own.contains(url)).cloned().collect();
    if !missing.is_empty() {
        return Err(BootstrapError::NotInCluster { missing: join(&missing), expected });
    }
    Err(BootstrapError::Unresolved { advertised: join(advertised), expected, reason })
}

/// Compares two lists of URLs as text and, if they differ, again with resolved names. As in etcd,
/// `localhost` and unix sockets are never resolved.
///
/// # Errors
/// The difference between the lists, or why a name could not be resolved.
pub fn urls_match(
    left: &[EndpointUrl],
    right: &[EndpointUrl],
    resolve: Resolve<'_>,
) -> Result<(), String> {
    let mut left = left.to_vec();
    let mut right = right.to_vec();
    left.sort();
    right.sort();
    if left.len() != right.len() {
        return Err(format!("len({}) != len({})", quoted(&left), quoted(&right)));
    }
    if left == right {
        return Ok(());
    }
    let left = resolved(&left, resolve)?;
    let right = resolved(&right, resolve)?;
    match left.iter().zip(&right).find(|((a, _), (b, _))| a != b) {
        None => Ok(()),
        Some(((a, from_a), (b, from_b))) => {
            Err(format!("{a:?}(resolved from {from_a:?}) != {b:?}(resolved from {from_b:?})"))
        }
    }
}

/// Resolves the host names in URLs. Returns the addresses, sorted, each with the original text of
/// its URL.
fn resolved(urls: &[EndpointUrl], resolve: Resolve<'_>) -> Result<Vec<(String, String)>, String> {
    let mut texts = Vec::with_capacity(urls.len());
    for url in urls {
        let is_name = !url.scheme().is_unix() && url.host() != "localhost";
        let text = if is_name {
            let address = address_of(url, resolve)?;
            format!("{}://{address}", url.scheme().as_str())
        } else {
            url.as_str().to_owned()
        };
        texts.push((text, url.as_str().to_owned()));
    }
    texts.sort();
    Ok(texts)
}

/// Returns the first IPv4 address of a host or, if it has none, its first address. Go does the
/// same.
fn address_of(url: &EndpointUrl, resolve: Resolve<'_>) -> Result<SocketAddr, String> {
    let fail = |reason: String| format!("failed to resolve {:?} ({reason})", url.as_str());
    let addresses = resolve(url.host(), url.port()).map_err(|error| fail(error.to_string()))?;
    gonet::preferred(&addresses).ok_or_else(|| fail("no address".to_owned()))
}

fn quoted(urls: &[EndpointUrl]) -> String {
    let texts: Vec<String> = urls.iter().map(|url| format!("{:?}", url.as_str())).collect();
    format!("[{}]", texts.join(" "))
}

/// Returns a function that resolves names through the system. It blocks, and retries every second,
/// because a container's name often becomes resolvable only after its start. Each name gets its own
/// `timeout`, but only once.
pub fn system_resolver(timeout: Duration) -> impl FnMut(&str, u16) -> io::Result<Vec<SocketAddr>> {
    let mut failed = BTreeMap::<String, LookupError>::new();
    move |host, port| {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(error) = failed.get(host) {
                return Err(error.clone().into());
            }
            match Address::new(host, port).resolve_blocking() {
                Ok(addresses) => return Ok(addresses),
                Err(error) if Instant::now() + RESOLVE_RETRY_INTERVAL >= deadline => {
                    failed.insert(host.to_owned(), error);
                }
                Err(_) => std::thread::sleep(RESOLVE_RETRY_INTERVAL),
            }
        }
    }
}

/// Returns the IPv4 loopback address with a port.
#[must_use]
pub fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

#[cfg(test)]
mod tests;
