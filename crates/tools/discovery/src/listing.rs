//! Reads the instances of a service, and follows them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etch_client::etcdserverpb::RangeRequest;
use etch_client::mvccpb::KeyValue;
use etch_client::{Client, Error};
use futures_util::TryStreamExt as _;
use registry::{Instance, Layout, State, Status, Zone};
use tokio::time::Instant;
use tonic::Code;

use crate::changes::Changes;
use crate::outage::{PAUSE, is_outage};
use crate::v2_keys::{V2Keys, V2Pairs};

/// Maximum number of keys in one response.
const PAGE_MAX_KEYS: i64 = 2000;
/// Maximum size of the keys and values of all instances: about a million typical instances.
const LISTING_MAX_BYTES: usize = 128 << 20;
/// How many times a listing restarts because its revision was compacted between two pages.
const RESTARTS_MAX: usize = 5;
/// How long a follower waits for a page before it asks another member.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The instances of a service at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The revision.
    pub revision: i64,
    /// The instances, in the order of their keys.
    pub instances: Vec<Instance>,
    /// Why v2 was not read, if it may have further instances.
    pub unread_v2: Option<String>,
}

impl Listing {
    /// Reads the instances of a service; for the empty name, those of all services. As in DNS,
    /// `web` includes `eu.web`. Values that [`Layout::read`] rejects are left out. Registrator's
    /// layout is read from both stores; for a key in both, v2 wins.
    ///
    /// # Errors
    /// The cluster rejects the read or does not respond, or the instances exceed 128 MiB.
    pub async fn read(client: &Client, layout: &Layout, service: &str) -> Result<Self, Error> {
        let mut v2 = V2Keys::new(client, layout, service);
        Ok(Self::read_permitted(client, v2.as_mut(), layout, service).await?.0)
    }

    /// Also returns the first key of the v3 range that was read.
    async fn read_permitted(
        client: &Client,
        v2: Option<&mut V2Keys>,
        layout: &Layout,
        service: &str,
    ) -> Result<(Self, String), Error> {
        let Pairs { revision, first, pairs } =
            Pairs::read(client, layout.range(service), 0).await?;
        let in_v2 = match v2 {
            Some(v2) => v2.read(client).await?,
            None => V2Pairs::default(),
        };

        let mut values: BTreeMap<&[u8], &[u8]> =
            pairs.iter().map(|pair| (&pair.key[..], &pair.value[..])).collect();
        values.extend(in_v2.values.iter().map(|(key, value)| (key.as_bytes(), value.as_bytes())));

        let instances = values.iter().flat_map(|(key, value)| layout.read(service, key, value));
        Ok((Self { revision, instances: instances.collect(), unread_v2: in_v2.unread }, first))
    }
}

/// The instances of a zone in all states, at one revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overview {
    /// The instances, indexed by key. A passing instance has an empty status.
    pub instances: BTreeMap<Vec<u8>, (Instance, State, Status)>,
    /// The services that have had instances, and have no passing one now.
    pub down: BTreeSet<String>,
}

impl Overview {
    /// Reads one service, or all for the empty name.
    ///
    /// # Errors
    /// As [`Listing::read`].
    pub async fn read(client: &Client, zone: &Zone, service: &str) -> Result<Self, Error> {
        let layout = Layout::SkyDns(zone.clone());
        let (first, end) = layout.range(service);
        let mut overview = Self::default();
        let mut revision = 0;
        for state in State::ALL {
            let prefix = state.prefix();
            let slash = if state == State::Passing { "" } else { "/" };
            let found = Pairs::read(
                client,
                (format!("{prefix}{first}{slash}"), format!("{prefix}{end}")),
                revision,
            )
            .await?;
            revision = found.revision;
            for KeyValue { key, value, .. } in found.pairs {
                let key = &key[prefix.len()..];
                if let (State::Failing, Some((service, ""))) = (state, zone.service_and_id(key)) {
                    overview.down.insert(service);
                } else if let Some(instance) = layout.read(service, key, &value).pop() {
                    let status = if state == State::Passing {
                        Status::default()
                    } else {
                        Status::parse(&value)
                    };
                    overview.instances.entry(key.to_vec()).or_insert((instance, state, status));
                }
            }
        }
        for (instance, ..) in overview.instances.values().filter(|it| it.1 == State::Passing) {
            // An instance of `eu.web` also serves `web`.
            for name in
                std::iter::successors(Some(&*instance.service), |it| Some(it.split_once('.')?.1))
            {
                overview.down.remove(name);
            }
        }
        Ok(overview)
    }
}

/// The keys of a range at one revision.
pub(crate) struct Pairs {
    pub(crate) revision: i64,
    /// The start of the range that was read.
    first: String,
    pub(crate) pairs: Vec<KeyValue>,
}

impl Pairs {
    /// Reads at `revision`, or at the current one if that is 0 or compacted. A role for the prefix
    /// `web/` does not cover the key `web`, which is then left out.
    pub(crate) async fn read(
        client: &Client,
        (first, end): (String, String),
        revision: i64,
    ) -> Result<Self, Error> {
        let mut found = Self { revision, first, pairs: Vec::new() };
        let mut restarts = 0;
        loop {
            match found.fill(client, &end).await {
                Err(error)
                    if error.code() == Some(Code::PermissionDenied)
                        && !found.first.ends_with('/') =>
                {
                    found.first.push('/');
                }
                Err(error) if error.code() == Some(Code::OutOfRange) && restarts < RESTARTS_MAX => {
                    found.revision = 0;
                    restarts += 1;
                }
                outcome => return outcome.map(|()| found),
            }
        }
    }

    /// Replaces the pairs by those of the range that ends before `end`.
    async fn fill(&mut self, client: &Client, end: &str) -> Result<(), Error> {
        let mut pages = client.pages(RangeRequest {
            key: self.first.clone().into(),
            range_end: end.to_owned().into(),
            limit: PAGE_MAX_KEYS,
            revision: self.revision,
            ..Default::default()
        });
        self.pairs.clear();

        let mut bytes = 0;
        while let Some(page) = pages.try_next().await? {
            bytes += page.kvs.iter().map(|it| it.key.len() + it.value.len()).sum::<usize>();
            if bytes > LISTING_MAX_BYTES {
                let text = "the instances exceed 128 MiB; name a single service";
                return Err(tonic::Status::resource_exhausted(text).into());
            }
            self.revision = page.header.unwrap_or_default().revision;
            self.pairs.extend(page.kvs);
        }
        Ok(())
    }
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
    layout: Layout,
    service: String,
    tags: Vec<String>,
    known: Listing,
    changes: Option<Changes>,
    /// `None` for a layout that is only in v3.
    v2: Option<V2Keys>,
    report_unread_v2: fn(&str),
    /// The earliest time for the next read.
    read_at: Instant,
}

impl Follower {
    /// Follows the instances that [`Listing::read`] returns. No request is sent yet.
    #[must_use]
    pub fn new(client: &Client, layout: Layout, service: String) -> Self {
        let (client, known) = (client.with_time_limit(None), Listing::default());
        Self {
            v2: V2Keys::new(&client, &layout, &service),
            report_unread_v2: |_| {},
            client,
            layout,
            service,
            tags: Vec::new(),
            known,
            changes: None,
            read_at: Instant::now(),
        }
    }

    /// Follows only the instances that have all of these tags.
    #[must_use]
    pub fn with_tags(self, tags: Vec<String>) -> Self {
        Self { tags, ..self }
    }

    /// Passes [`Listing::unread_v2`] to `report` whenever v2 becomes unreadable.
    #[must_use]
    pub fn with_unread_v2_report(self, report: fn(&str)) -> Self {
        Self { report_unread_v2: report, ..self }
    }

    /// Waits until the instances differ from the previous call's (initially none). An instance that
    /// appears and disappears between two reads is not seen.
    ///
    /// # Errors
    /// The cluster refuses the read or the watch.
    pub async fn next(&mut self) -> Result<Vec<Change>, Error> {
        loop {
            self.wait_for_change().await?;
            let (mut listing, first) = self.read().await?;
            if let (Some(cause), None) = (&listing.unread_v2, &self.known.unread_v2) {
                (self.report_unread_v2)(cause);
            }

            listing.instances.retain(|instance| instance.has_tags(&self.tags));
            self.changes.get_or_insert_with(|| {
                let (_, end) = self.layout.range(&self.service);
                Changes::after(&self.client, first.into(), end.into(), listing.revision)
            });
            let old = std::mem::replace(&mut self.known, listing);
            let changes = differences(&old.instances, &self.known.instances);
            if !changes.is_empty() {
                return Ok(changes);
            }
        }
    }

    /// Returns at once before the first read.
    async fn wait_for_change(&mut self) -> Result<(), Error> {
        let Some(changes) = &mut self.changes else { return Ok(()) };
        let in_v3 = async {
            while changes.next().await?.is_some_and(|seen| seen <= self.known.revision) {}
            Ok(())
        };

        let Some(v2) = &self.v2 else { return in_v3.await };
        tokio::select! {
            result = in_v3 => result,
            () = v2.wait_for_change() => Ok(()),
        }
    }

    async fn read(&mut self) -> Result<(Listing, String), Error> {
        loop {
            tokio::time::sleep_until(self.read_at).await;
            let began = Instant::now();
            // Without a timeout, the client also reports a cluster that is unreachable at startup.
            let client =
                self.client.with_time_limit(self.changes.as_ref().map(|_| RESPONSE_TIMEOUT));
            let listing =
                Listing::read_permitted(&client, self.v2.as_mut(), &self.layout, &self.service)
                    .await;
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

/// Lists removals first, so that applying the changes in order gives the right set of addresses.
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
    fn a_port_change_replaces_an_instance_and_a_weight_change_updates_it() {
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
