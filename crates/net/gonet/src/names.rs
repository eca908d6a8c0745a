//! Finds the addresses of a name.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Mutex, MutexGuard, PoisonError};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;

use crate::address::{Address, canonical};

/// Maximum number of names that are looked up at once, each on its own thread. Further lookups
/// fail.
const LOOKUPS_MAX: usize = 256;

type Found = Result<Vec<SocketAddr>, LookupError>;
type Lookups = BTreeMap<String, watch::Receiver<Option<Found>>>;

/// The system's resolver cannot be interrupted. Callers who ask for the same name share a lookup,
/// so a slow name occupies one thread, and its answer serves the caller's next attempt.
static LOOKUPS: Mutex<Lookups> = Mutex::new(BTreeMap::new());

/// Why a name has no addresses or records.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("lookup {name}: {reason}")]
pub struct LookupError {
    name: String,
    reason: String,
    is_not_found: bool,
}

impl LookupError {
    pub(crate) fn new(name: &str, reason: impl ToString) -> Self {
        Self {
            name: name.escape_debug().to_string(),
            reason: reason.to_string(),
            is_not_found: false,
        }
    }

    pub(crate) fn unknown(name: &str) -> Self {
        Self { is_not_found: true, ..Self::new(name, "no such host") }
    }

    /// Whether the name is known to have no records, as opposed to a failure of the name servers.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        self.is_not_found
    }
}

impl From<LookupError> for std::io::Error {
    fn from(error: LookupError) -> Self {
        Self::other(error)
    }
}

impl Address {
    /// Returns at least one socket address, in the order that the system prefers.
    ///
    /// # Errors
    /// The name is unknown, or no name server answers.
    pub async fn resolve(&self) -> Found {
        if let Some(address) = self.literal() {
            return Ok(vec![address]);
        }
        let mut lookup = join_lookup(&self.host)?;
        let found = lookup.wait_for(Option::is_some).await.ok().and_then(|it| it.clone());
        self.with_port(found.unwrap_or_else(|| Err(LookupError::unknown(&self.host))))
    }

    /// Like [`Address::resolve`], on the caller's thread.
    ///
    /// # Errors
    /// As [`Address::resolve`].
    pub fn resolve_blocking(&self) -> Found {
        self.literal().map_or_else(|| self.with_port(look_up(&self.host)), |it| Ok(vec![it]))
    }

    fn with_port(&self, found: Found) -> Found {
        let mut found = found?;
        found.iter_mut().for_each(|address| address.set_port(self.port));
        Ok(found)
    }
}

/// Picks a single address: the first IPv4 address, or else the first address.
#[must_use]
pub fn preferred(addresses: &[SocketAddr]) -> Option<SocketAddr> {
    addresses.iter().find(|address| address.is_ipv4()).or(addresses.first()).copied()
}

/// Whether one of the names has the address `ip`. All are looked up at once.
pub async fn leads_to(names: impl IntoIterator<Item = &String>, ip: IpAddr) -> bool {
    let addresses: Vec<Address> = names.into_iter().map(|name| Address::new(name, 0)).collect();
    let mut lookups = FuturesUnordered::new();
    for address in &addresses {
        lookups.push(address.resolve());
    }
    while let Some(found) = lookups.next().await {
        if found.is_ok_and(|found| found.iter().any(|it| it.ip() == ip.to_canonical())) {
            return true;
        }
    }
    false
}

fn lookups() -> MutexGuard<'static, Lookups> {
    LOOKUPS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn join_lookup(name: &str) -> Result<watch::Receiver<Option<Found>>, LookupError> {
    let mut running = lookups();
    if let Some(lookup) = running.get(name) {
        return Ok(lookup.clone());
    }
    if running.len() >= LOOKUPS_MAX {
        return Err(LookupError::new(name, "too many lookups are waiting for the name server"));
    }
    let ((answer, lookup), own_name) = (watch::channel(None), name.to_owned());
    let work = move || {
        let found = look_up(&own_name);
        lookups().remove(&own_name);
        answer.send_replace(Some(found));
    };
    let thread = std::thread::Builder::new().name("lookup".to_owned()).spawn(work);
    thread.map_err(|error| LookupError::new(name, error))?;
    running.insert(name.to_owned(), lookup.clone());
    Ok(lookup)
}

fn look_up(name: &str) -> Found {
    if is_number(name) {
        let reason = "no such host; an IPv4 address is four numbers without leading zeros";
        return Err(LookupError { is_not_found: true, ..LookupError::new(name, reason) });
    }
    // The C library does not find names with a trailing dot, such as SRV targets, in `/etc/hosts`.
    // Go does.
    let hosts = || std::fs::read_to_string("/etc/hosts").unwrap_or_default();
    let mut found = name.strip_suffix('.').map(|name| listed(&hosts(), name)).unwrap_or_default();
    let mut failure = LookupError::unknown(name);
    if found.is_empty() {
        match (name, 0).to_socket_addrs() {
            Ok(addresses) => found.extend(addresses.map(canonical)),
            Err(error) => failure.is_not_found = is_not_found(&error),
        }
    }
    // This name means this machine (RFC 6761), even in a container without `/etc/hosts`.
    if found.is_empty() && name.eq_ignore_ascii_case("localhost") {
        found.push((Ipv4Addr::LOCALHOST, 0).into());
    }
    if found.is_empty() { Err(failure) } else { Ok(found) }
}

/// The standard library keeps only the message of `EAI_NONAME` and `EAI_NODATA`. These are the
/// messages of glibc, macOS and musl.
fn is_not_found(error: &std::io::Error) -> bool {
    let message = error.to_string();
    ["not known", "No address", "does not resolve", "no usable address"]
        .iter()
        .any(|it| message.contains(it))
}

/// Whether the C library would parse this name as an IPv4 address, as it does `127.1` and
/// `010.0.0.1` (which it reads as 8.0.0.1).
fn is_number(name: &str) -> bool {
    name.to_ascii_lowercase().split('.').all(|part| match part.strip_prefix("0x") {
        Some(digits) => digits.bytes().all(|it| it.is_ascii_hexdigit()),
        None => part.bytes().all(|it| it.is_ascii_digit()),
    })
}

/// Returns the addresses that a file in the format of `/etc/hosts` has for a name.
fn listed(hosts: &str, name: &str) -> Vec<SocketAddr> {
    let address = |line: &str| {
        let mut words = line.split('#').next()?.split_whitespace();
        let address = Address::new(words.next()?, 0);
        words.any(|it| it.eq_ignore_ascii_case(name)).then(|| address.literal())?
    };
    hosts.lines().filter_map(address).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nonstandard_ipv4_notations_are_refused() {
        for host in ["010.0.0.1", "127.1", "2130706433", "0x7f.0.0.1"] {
            let error = Address::new(host, 1).resolve_blocking().unwrap_err().to_string();
            assert!(error.contains("without leading zeros"), "{host}: {error}");
        }
    }

    #[test]
    fn a_hosts_file_entry_matches_by_name_or_alias() {
        let hosts = "10.0.0.1 a A.example # b\n#10.0.0.2 a\nfd00::1\ta.example\nnone a\n";
        let found = |name| listed(hosts, name).iter().map(|it| it.ip().to_string()).collect();
        let found: [Vec<String>; 3] = ["a", "a.example", "b"].map(found);
        assert_eq!(found, [&["10.0.0.1"][..], &["10.0.0.1", "fd00::1"], &[]]);
    }

    #[tokio::test]
    async fn concurrent_lookups_of_one_host_each_keep_their_own_port() {
        let (one, two) = (Address::new("localhost", 1), Address::new("localhost", 2));
        let (one, two) = tokio::join!(one.resolve(), two.resolve());
        assert_eq!([one, two].map(|found| found.unwrap()[0].port()), [1, 2]);
        assert!(lookups().is_empty());
    }
}
