//! The zones of a member: applies key changes, and answers queries.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::sync::Arc;

use crate::answer::{Answer, Kind};
use crate::cache::Cache;
use crate::index::{Counts, Index, index_key};
use crate::lookup::Lookup;
use crate::name::Name;
use crate::parsed::InvalidRecordError;
use crate::select::Selector;

/// The configuration of the DNS zones that a member serves.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The key prefix of the records. Trailing slashes are ignored.
    pub prefix: String,
    /// The names of the zones.
    pub zones: Vec<Name>,
    /// Whether a query for the zone's own name gets the addresses of all records in the zone, if no
    /// records are stored under the zone's key `dns/apex`.
    pub apex_falls_back: bool,
    /// Limit for [`Counts::bytes`]. Further records are left out.
    pub memory_bytes: usize,
    /// Seconds for which resolvers may cache that a name or its data does not exist.
    pub negative_ttl: u32,
    /// This member's addresses. They are served for the name server `ns.dns.ZONE`, unless records
    /// give that name an address.
    pub own_addresses: Vec<IpAddr>,
}

/// What an answer depends on besides the keys.
#[derive(Clone, Copy)]
pub struct Now<'a> {
    /// The current time. It also serves as the serial number in the SOA record of every zone.
    pub unix_seconds: u32,
    /// A random number, which chooses among several host names of one service.
    pub choice: u32,
    /// Returns the remaining time of a lease, if it is known.
    pub lease_seconds: &'a dyn Fn(i64) -> Option<i64>,
}

pub(crate) struct Zone {
    pub(crate) name: Name,
    pub(crate) path: Vec<u8>,
    /// The name of the zone's name server, `ns.dns.ZONE`. It appears in the SOA record, as does
    /// `mailbox`.
    pub(crate) server: Name,
    pub(crate) mailbox: Name,
}

/// The records of all zones.
pub struct Zones {
    settings: Settings,
    /// A subzone comes before its parent.
    zones: Vec<Zone>,
    index: Index,
    cache: Cache,
}

impl Zones {
    /// Returns zones without records.
    #[must_use]
    pub fn new(mut settings: Settings) -> Self {
        settings.prefix.truncate(settings.prefix.trim_end_matches('/').len());

        let zone = |name: &Name| {
            // If the zone's name is too long for further labels, the zone's own name is used.
            let below = |labels| name.below(labels).unwrap_or_else(|| name.clone());
            let server = below("ns.dns");
            let mailbox = below("hostmaster");
            Zone { name: name.clone(), path: name.path(), server, mailbox }
        };
        let mut zones: Vec<Zone> = settings.zones.iter().map(zone).collect();

        // A query takes the first zone that contains its name, which must be the innermost zone.
        zones.sort_by_key(|zone| Reverse(zone.path.len()));
        Self { index: Index::new(settings.memory_bytes), cache: Cache::default(), settings, zones }
    }

    /// Returns prefixes that together cover the keys of all zones.
    #[must_use]
    pub fn key_prefixes(&self) -> Vec<Vec<u8>> {
        self.zones
            .iter()
            .map(|zone| [self.settings.prefix.as_bytes(), &zone.path].concat())
            .collect()
    }

    /// Stores a key's value and lease ID (0 for no lease). A key outside the zones is ignored.
    ///
    /// # Errors
    /// Why the key is missing from some or all answers. Its former value is removed regardless.
    pub fn put(&mut self, key: &[u8], value: &[u8], lease: i64) -> Result<(), InvalidRecordError> {
        let Some((path, zone_labels)) = self.path_of(key) else { return Ok(()) };
        self.cache.changed(&index_key(path));
        self.index.put(path, zone_labels, value, lease)
    }

    /// Forgets a key.
    pub fn delete(&mut self, key: &[u8]) {
        let Some((path, _)) = self.path_of(key) else { return };
        self.cache.changed(&index_key(path));
        self.index.delete(path);
    }

    /// Forgets all keys.
    pub fn clear(&mut self) {
        self.cache.clear();
        self.index = Index::new(self.settings.memory_bytes);
    }

    /// Whether records were left out for lack of memory, and a quarter of the memory limit is free
    /// now. The caller should then [clear](Zones::clear) the zones and put all keys again.
    #[must_use]
    pub fn has_room_again(&self) -> bool {
        self.index.has_room_again()
    }

    /// Returns statistics about the records.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.index.counts()
    }

    /// Answers a query.
    pub fn answer(&mut self, name: &Name, kind: Kind, now: Now<'_>) -> Arc<Answer> {
        let question = (name.clone(), kind);
        if let Some(answer) = self.cache.find(&question, now.unix_seconds) {
            return answer;
        }

        let mut lookup = Lookup {
            selector: Selector::new(&self.index),
            zones: &self.zones,
            settings: &self.settings,
            is_incomplete: self.index.counts().is_incomplete,
            now,
        };
        let answer = Arc::new(lookup.answer(name, kind));

        let Selector { scope, visits, .. } = lookup.selector;
        // `scope` is `None` only if no path was looked up, as for a refused query. Such an answer
        // has no visits, so it is not cached.
        self.cache.offer(question, &answer, scope.unwrap_or_default(), visits);
        answer
    }

    /// Returns `key` without the configured prefix, and the number of labels in the name of the
    /// outermost zone that contains the key. Returns `None` if the key is in no zone.
    fn path_of<'a>(&self, key: &'a [u8]) -> Option<(&'a [u8], usize)> {
        let path = key.strip_prefix(self.settings.prefix.as_bytes())?;
        let is_in = |zone: &&Zone| matches!(path.strip_prefix(&*zone.path), Some([] | [b'/', ..]));
        self.zones.iter().rfind(is_in).map(|zone| (path, zone.name.labels().count()))
    }
}
