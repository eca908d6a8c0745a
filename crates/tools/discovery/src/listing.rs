//! Reads the instances of a service, and follows them.

use std::collections::BTreeMap;
use std::time::Duration;

use client::v3::etcdserverpb::RangeRequest;
use client::v3::{Client, Error};
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::changes::Changes;
use crate::instance::{Instance, Zone};
use crate::outage::{PAUSE, is_outage};

/// Greatest number of keys in one answer. A page that is too large is halved.
const PAGE_MAX_KEYS: i64 = 2000;
const PAGE_MAX_BYTES: usize = 16 << 20;
/// Greatest size of the keys and values of all instances: about a million usual ones.
const LISTING_MAX_BYTES: usize = 128 << 20;
/// How often a listing begins again because its revision was compacted between two pages.
const RESTARTS_MAX: usize = 5;
/// How long a follower waits for a page before it asks another member.
const ANSWER_TIME: Duration = Duration::from_secs(5);

/// The instances of a service at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The revision.
    pub revision: i64,
    /// The instances, in the order of their keys.
    pub instances: Vec<Instance>,
}

impl Listing {
    /// Reads the instances of a service; for the empty name, those of all services. As in DNS,
    /// `web` includes `eu.web`. Values that [`Zone::instance`] rejects are left out.
    ///
    /// # Errors
    /// The cluster refuses or does not answer, or the instances have more than 128 MiB.
    pub async fn read(client: &Client, zone: &Zone, service: &str) -> Result<Self, Error> {
        Ok(Self::read_permitted(client, zone, service).await?.0)
    }

    /// Also returns the first key of the range that was read. A role for the prefix `web/` does
    /// not cover the service's own key, which is then left out.
    async fn read_permitted(
        client: &Client,
        zone: &Zone,
        service: &str,
    ) -> Result<(Self, Vec<u8>), Error> {
        let (mut first, _) = range(zone, service);
        let mut listing = Self::read_from(client, zone, service, &first).await;
        if listing.as_ref().is_err_and(|error| error.code() == Some(Code::PermissionDenied)) {
            first.push(b'/');
            listing = Self::read_from(client, zone, service, &first).await;
        }
        Ok((listing?, first))
    }

    async fn read_from(
        client: &Client,
        zone: &Zone,
        service: &str,
        first: &[u8],
    ) -> Result<Self, Error> {
        let client = client.with_response_limit(PAGE_MAX_BYTES);
        let (own, end) = range(zone, service);
        let below = [own.as_slice(), b"/"].concat();
        let (mut listing, mut from) = (Self::default(), first.to_vec());
        let (mut limit, mut bytes, mut restarts) = (PAGE_MAX_KEYS, 0, 0);
        loop {
            let (key, range_end) = (from.clone().into(), end.clone().into());
            let revision = listing.revision;
            let request = RangeRequest { key, range_end, limit, revision, ..Default::default() };
            let page = match client.range(request).await {
                Err(error) if error.is_too_large() && limit > 1 => {
                    limit /= 2;
                    continue;
                }
                Err(error) if error.code() == Some(Code::OutOfRange) && restarts < RESTARTS_MAX => {
                    (listing, from, bytes) = (Self::default(), first.to_vec(), 0);
                    restarts += 1;
                    continue;
                }
                page => page?,
            };
            if revision == 0 {
                listing.revision = page.header.map_or(0, |header| header.revision);
            }
            // The range of `web` also has the keys of `web-2`.
            for pair in page.kvs.iter().filter(|it| it.key == own || it.key.starts_with(&below)) {
                bytes += pair.key.len() + pair.value.len();
                listing.instances.extend(zone.instance(&pair.key, &pair.value));
            }
            if bytes > LISTING_MAX_BYTES {
                let text = "the instances have more than 128 MiB; name a single service";
                return Err(Status::resource_exhausted(text).into());
            }
            match page.kvs.last() {
                Some(last) if page.more => from = [&last.key[..], b"\0"].concat(),
                _ => return Ok(listing),
            }
        }
    }
}

/// The first key and the end of the range that has the service's own key and all below it.
fn range(zone: &Zone, service: &str) -> (Vec<u8>, Vec<u8>) {
    let key = zone.key_of(service);
    let end = client::v3::prefix_end(format!("{key}/").as_bytes());
    (key.into(), end)
}

/// A difference between two listings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The instance is new.
    Added(Instance),
    /// The instance has the same address and port as before, but another field differs.
    Updated(Instance),
    /// The instance is gone.
    Removed(Instance),
}

/// Follows the instances of a service through outages, compactions and restores.
pub struct Follower {
    client: Client,
    zone: Zone,
    service: String,
    known: Listing,
    changes: Option<Changes>,
    /// The earliest time for the next read.
    read_at: Instant,
}

impl Follower {
    /// Follows the instances that [`Listing::read`] returns. No request is sent yet.
    #[must_use]
    pub fn new(client: &Client, zone: Zone, service: String) -> Self {
        let (client, known) = (client.with_time_limit(None), Listing::default());
        Self { client, zone, service, known, changes: None, read_at: Instant::now() }
    }

    /// Waits until the instances differ from those of the last call, or from none at the first.
    /// What comes and goes between two reads is not seen.
    ///
    /// # Errors
    /// The cluster refuses the read or the watch.
    pub async fn next(&mut self) -> Result<Vec<Change>, Error> {
        loop {
            if let Some(changes) = &mut self.changes {
                while changes.next().await?.is_some_and(|seen| seen <= self.known.revision) {}
            }
            let (listing, first) = self.read().await?;
            self.changes.get_or_insert_with(|| {
                let (_, end) = range(&self.zone, &self.service);
                Changes::after(&self.client, first, end, listing.revision)
            });
            let old = std::mem::replace(&mut self.known, listing);
            let changes = differences(&old.instances, &self.known.instances);
            if !changes.is_empty() {
                return Ok(changes);
            }
        }
    }

    async fn read(&mut self) -> Result<(Listing, Vec<u8>), Error> {
        loop {
            tokio::time::sleep_until(self.read_at).await;
            let began = Instant::now();
            // Without a limit, the client reports a cluster that is away from the start.
            let client = self.client.with_time_limit(self.changes.as_ref().map(|_| ANSWER_TIME));
            let listing = Listing::read_permitted(&client, &self.zone, &self.service).await;
            match listing {
                Err(error) if is_outage(&error) => self.read_at = Instant::now() + PAUSE,
                // Pauses for as long as the read took, which limits the load while many instances
                // flap.
                _ => {
                    self.read_at = Instant::now() + began.elapsed().min(PAUSE * 5);
                    return listing;
                }
            }
        }
    }
}

/// Removals come first, so that a reader who keeps a set of addresses ends with the right one.
fn differences(old: &[Instance], new: &[Instance]) -> Vec<Change> {
    fn identity(it: &Instance) -> (&str, &str, &str, i64) {
        (&it.service, &it.id, &it.record.host, it.record.port)
    }
    let mut gone: BTreeMap<_, _> = old.iter().map(|it| (identity(it), it)).collect();
    let others: Vec<Change> = new
        .iter()
        .filter_map(|instance| match gone.remove(&identity(instance)) {
            None => Some(Change::Added(instance.clone())),
            Some(old) => (old != instance).then(|| Change::Updated(instance.clone())),
        })
        .collect();
    gone.into_values().cloned().map(Change::Removed).chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_port_is_another_instance_and_another_weight_is_not() {
        let instance = |id: &str, port, weight| Instance {
            service: "web".into(),
            id: id.into(),
            record: skydns::Record { host: "h".into(), port, weight, ..Default::default() },
        };
        let old = [instance("a", 1, 0), instance("b", 2, 0), instance("c", 3, 0)];
        let new = [instance("a", 1, 0), instance("b", 2, 5), instance("c", 4, 0)];
        let expected = [
            Change::Removed(old[2].clone()),
            Change::Updated(new[1].clone()),
            Change::Added(new[2].clone()),
        ];
        assert_eq!(differences(&old, &new), expected);
        assert_eq!(differences(&new, &new), []);
    }
}
