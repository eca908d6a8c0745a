//! Name constraints: the names for which a CA may sign.
//!
//! They apply to the alternative names of all certificates below the CA, and never to a subject.

use std::net::IpAddr;

use super::der::{NESTED_FIELD, Reader, SEQUENCE};
use super::extensions::{ADDRESS, DNS, EMAIL, Names, URI, address, ascii};
use super::host::is_domain;
use super::uri::consists_of;

/// The names that a CA permits and excludes. A name type with no permitted entries is limited only
/// by the exclusions.
#[derive(Debug, Default)]
pub(super) struct NameConstraints {
    permitted: Subtrees,
    excluded: Subtrees,
    /// The number of constraints in both lists, including those of unknown types.
    count: usize,
}

#[derive(Debug, Default)]
struct Subtrees {
    dns: Vec<String>,
    networks: Vec<Network>,
    /// Mailboxes and domains.
    emails: Vec<String>,
    uri_hosts: Vec<String>,
}

#[derive(Debug)]
struct Network {
    address: IpAddr,
    prefix_bits: u32,
}

impl NameConstraints {
    /// Reads the extension, and returns whether all its constraints are of types that are known.
    pub(super) fn read(&mut self, mut value: Reader<'_>) -> Option<bool> {
        let mut lists = value.nested(SEQUENCE)?;
        let (permitted, excluded) =
            (lists.optional(NESTED_FIELD)?, lists.optional(NESTED_FIELD + 1)?);
        if !value.is_empty() || !lists.is_empty() || (permitted.is_empty() && excluded.is_empty()) {
            return None;
        }
        let mut is_understood = true;
        for (list, subtrees) in [(permitted, &mut self.permitted), (excluded, &mut self.excluded)] {
            for (tag, name) in list.all(|list| list.nested(SEQUENCE)?.any())? {
                is_understood &= subtrees.add(tag, name)?;
                self.count += 1;
            }
        }
        Some(is_understood)
    }

    /// Returns how many comparisons [`NameConstraints::violation`] makes at most.
    pub(super) fn cost(&self, names: &Names) -> usize {
        let lists = [&names.dns, &names.emails, &names.uri_hosts];
        self.count.saturating_mul(lists.map(Vec::len).iter().sum::<usize>() + names.addresses.len())
    }

    /// Returns a name that is not allowed, if there is one. A malformed name is not allowed under
    /// constraints of any type.
    pub(super) fn violation(&self, names: &Names) -> Option<String> {
        if self.count == 0 {
            return None;
        }
        let find = |kind: &str, names: &[String], allows: fn(&Self, &str) -> bool| {
            names.iter().find(|name| !allows(self, name)).map(|name| format!("{kind} {name}"))
        };
        let address = names.addresses.iter().find(|address| !self.allows_address(**address));
        address
            .map(|address| format!("IP address {address}"))
            .or_else(|| find("DNS name", &names.dns, Self::allows_dns))
            .or_else(|| find("URI with host", &names.uri_hosts, Self::allows_uri))
            .or_else(|| find("email address", &names.emails, Self::allows_email))
    }

    fn allows_dns(&self, name: &str) -> bool {
        allows_domain(&self.permitted.dns, &self.excluded.dns, name)
    }

    fn allows_uri(&self, host_and_port: &str) -> bool {
        let (host, _) = gourl::split_host(host_and_port);
        let is_address = host.parse::<IpAddr>().is_ok() || host_and_port.contains(['[', ']']);
        !host.is_empty()
            && !is_address
            && !host.contains(':')
            && allows_domain(&self.permitted.uri_hosts, &self.excluded.uri_hosts, host)
    }

    fn allows_email(&self, email: &str) -> bool {
        let Some((user, domain)) = mailbox(email) else { return false };
        let fits = |constraint: &str, fits_domain: fn(&str, &str) -> bool| {
            constraint.split_once('@').map_or_else(
                || fits_domain(domain, constraint),
                |other| other.0 == user && other.1.eq_ignore_ascii_case(domain),
            )
        };
        let permitted = &self.permitted.emails;
        (permitted.is_empty() || permitted.iter().any(|it| fits(it, is_within)))
            && !self.excluded.emails.iter().any(|it| fits(it, overlaps))
    }

    fn allows_address(&self, address: IpAddr) -> bool {
        let (permitted, excluded) = (&self.permitted.networks, &self.excluded.networks);
        // An IPv4-mapped IPv6 address would evade the constraints for IPv4.
        let is_mapped = |it: IpAddr| it.to_canonical() != it;
        if permitted.iter().chain(excluded).any(|it| is_mapped(it.address) || is_mapped(address)) {
            return false;
        }
        // As in Go, a permitted network such as 10.0.0.5/8 begins at 10.0.0.5, not at 10.0.0.0,
        // unless it is the lowest permitted network of its family.
        let of_family = permitted.iter().filter(|it| it.address.is_ipv4() == address.is_ipv4());
        let reach = of_family.map(|it| it.address).min().map_or(address, |it| it.max(address));
        let permits = |it: &Network| it.contains(address) && it.address <= reach;
        (permitted.is_empty() || permitted.iter().any(permits))
            && !excluded.iter().any(|it| it.contains(address))
    }
}

impl Subtrees {
    /// Returns whether the type of the constraint is known.
    fn add(&mut self, tag: u8, name: &[u8]) -> Option<bool> {
        let is_tree = |it: &&str| *it != "." && is_domain(it.strip_prefix('.').unwrap_or(it));
        match tag {
            DNS => self.dns.push(ascii(name).filter(is_tree)?.to_owned()),
            ADDRESS => self.networks.push(Network::parse(name)?),
            EMAIL => {
                let is_valid =
                    |it: &&str| if it.contains('@') { mailbox(it).is_some() } else { is_tree(it) };
                self.emails.push(ascii(name).filter(is_valid)?.to_owned());
            }
            URI => {
                let name = ascii(name).filter(|it| it.parse::<IpAddr>().is_err());
                self.uri_hosts.push(name.filter(is_tree)?.to_owned());
            }
            _ => return Some(false),
        }
        Some(true)
    }
}

impl Network {
    fn parse(bytes: &[u8]) -> Option<Self> {
        let (first, mask) = bytes.split_at(bytes.len() / 2);
        let (first, mask) = (address(first)?, left_aligned(address(mask)?));
        (mask.leading_ones() == mask.count_ones())
            .then_some(Self { address: first, prefix_bits: mask.count_ones() })
    }

    fn contains(&self, address: IpAddr) -> bool {
        let common_bits = (left_aligned(self.address) ^ left_aligned(address)).leading_zeros();
        self.address.is_ipv4() == address.is_ipv4() && common_bits >= self.prefix_bits
    }
}

fn left_aligned(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

fn allows_domain(permitted: &[String], excluded: &[String], name: &str) -> bool {
    is_domain(name)
        && (permitted.is_empty() || permitted.iter().any(|tree| is_within(name, tree)))
        && !excluded.iter().any(|tree| overlaps(name, tree))
}

/// The tree `a.b` holds that name and all below it; `.a.b` holds only those below.
fn is_within(name: &str, tree: &str) -> bool {
    let parts = name.len().checked_sub(tree.len()).and_then(|at| name.split_at_checked(at));
    parts.is_some_and(|(start, end)| {
        let is_at_label = start.is_empty() || start.ends_with('.') || tree.starts_with('.');
        tree.is_empty() || (is_at_label && end.eq_ignore_ascii_case(tree))
    })
}

/// Like [`is_within`], but a wildcard counts if any name that it stands for is in the tree.
fn overlaps(name: &str, tree: &str) -> bool {
    let are_siblings = || {
        let parents = name.split_once('.').zip(tree.split_once('.'));
        parents.is_some_and(|(ours, theirs)| ours.1.eq_ignore_ascii_case(theirs.1))
    };
    is_within(name, tree) || (name.starts_with('*') && are_siblings())
}

/// Splits an email address without quotes or escapes into user and domain.
fn mailbox(email: &str) -> Option<(&str, &str)> {
    let is_word = |word: &str| !word.is_empty() && consists_of(word, "!#$%&'*+-/=?^_`{|}~");
    email.split_once('@').filter(|(user, domain)| user.split('.').all(is_word) && is_domain(domain))
}
