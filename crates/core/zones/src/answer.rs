//! Queries and answers, without their encoding.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use crate::name::Name;

/// The type that a query asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the variants are named after the types of DNS")]
pub enum Kind {
    A,
    Aaaa,
    Cname,
    Mx,
    Ns,
    Ptr,
    Soa,
    Srv,
    Txt,
    /// ANY. The answer has the records of only one type, as RFC 8482 allows.
    Any,
    /// Any other type; no records of such types exist.
    Other,
}

/// The outcome of a query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Code {
    /// The name exists, though perhaps without data of the type.
    #[default]
    NoError,
    /// There is no key at or under the name.
    NoSuchName,
    /// The name is in none of the zones.
    Refused,
    /// Nothing was found, but the name may have records that were skipped, because of the memory
    /// limit or the limit on keys per query (SERVFAIL).
    Failure,
}

/// The answer to a query.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// The response code.
    pub code: Code,
    /// The data that was asked for. Each CNAME comes before the data of its target.
    pub answers: Vec<Set>,
    /// The zone's SOA record, in an answer without data. It tells resolvers how long they may cache
    /// the negative answer.
    pub authority: Option<Set>,
    /// The addresses of the hosts that the SRV, MX or NS records in `answers` point to.
    pub additionals: Vec<Set>,
}

/// The resource records of one name and type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Set {
    /// The DNS name that the records belong to.
    pub owner: Name,
    /// Seconds for which resolvers may cache the set: the lowest TTL among its records.
    pub ttl: u32,
    /// The data of each record. The list is not empty, has no duplicates, and is in ascending order
    /// of [`Data::priority`].
    pub data: Vec<Data>,
}

/// The data of one resource record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the variants and fields are named as in DNS")]
pub enum Data {
    /// A or AAAA.
    Address(IpAddr),
    Cname(Name),
    Mx {
        preference: u16,
        target: Name,
    },
    Ns(Name),
    Ptr(Name),
    Soa {
        server: Name,
        mailbox: Name,
        serial: u32,
    },
    Srv {
        priority: u16,
        weight: u16,
        port: u16,
        target: Name,
    },
    /// The whole text, not yet split into the strings of up to 255 bytes that a packet holds.
    Txt(Arc<[u8]>),
}

impl Data {
    /// Returns the priority of an SRV or the preference of an MX, and otherwise 0. Clients try the
    /// lowest first.
    #[must_use]
    pub fn priority(&self) -> u16 {
        match self {
            Self::Mx { preference: priority, .. } | Self::Srv { priority, .. } => *priority,
            _ => 0,
        }
    }
}

impl Set {
    pub(crate) fn of_one(owner: &Name, ttl: u32, data: Data) -> Self {
        Self { owner: owner.clone(), ttl, data: vec![data] }
    }
}

/// Gathers a [`Set`].
#[derive(Default)]
pub(crate) struct SetBuilder {
    ttl: Option<u32>,
    data: BTreeSet<Data>,
}

impl SetBuilder {
    /// Adds data, unless the set has it already. A duplicate limits the set's TTL too, so that the
    /// result does not depend on the order of the keys.
    pub(crate) fn add(&mut self, data: Data, ttl: u32) {
        self.data.insert(data);
        self.limit_ttl(ttl);
    }

    /// Lowers the set's TTL to `ttl` without adding data. A record that is left out as a duplicate
    /// must still limit how long the set is cached.
    pub(crate) fn limit_ttl(&mut self, ttl: u32) {
        self.ttl = Some(self.ttl.map_or(ttl, |shortest| shortest.min(ttl)));
    }

    /// Returns the set, unless it is empty.
    pub(crate) fn finish(self, owner: &Name) -> Option<Set> {
        // `ttl` is `None` if nothing was added. It is never set while `data` stays empty: the only
        // outside caller of `limit_ttl` goes on to add the record, unless the set has a duplicate.
        Some(Set { ttl: self.ttl?, owner: owner.clone(), data: self.data.into_iter().collect() })
    }
}
