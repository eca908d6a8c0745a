//! Reads keys from v2, from v3, or from both.

mod reading;
mod v2;
mod v3;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::ops::Bound::{Included, Unbounded};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cli::TlsFlags;
use etch_client::{Cause, Client, Config};
use parking_lot::Mutex;

use crate::log::Log;
use crate::span::Subtree;
pub(crate) use reading::Reading;
pub(crate) use v2::V2;
pub(crate) use v3::{V3, is_denial};

/// Maximum size of the keys and values of one template.
const READ_MAX_BYTES: usize = 256 << 20;
/// After a read fails to reach any member, other reads fail fast for this long.
const OUTAGE_MEMORY: Duration = Duration::from_millis(400);
/// How long to wait before retrying v3 if the endpoints do not serve it.
const CLOSED_MEMORY: Duration = Duration::from_secs(60);

/// Each watch reports an outage. Reports that are closer together than this are logged as one.
const SAME_OUTAGE: Duration = Duration::from_secs(5);

/// Maximum number of spans in a [`Seen`]. Further ones are not remembered.
const SEEN_MAX: usize = 20_000;

const TLS_FLAGS: TlsFlags =
    TlsFlags { ca: "-client-ca-keys", cert: "-client-cert", key: "-client-key" };

/// The API that has the keys. Services are read from v3 in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backend {
    /// The one that [`discovery::Verdict`] chooses.
    Either,
    V2,
    V3,
}

impl Backend {
    pub(crate) fn parse(name: &str) -> Result<Self, String> {
        let known = [Self::Either, Self::V2, Self::V3].into_iter().find(|it| it.name() == name);
        known.ok_or_else(|| format!("Invalid backend {name:?}: use etcd, etcdv2 or etcdv3"))
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Either => "etcd",
            Self::V2 => "etcdv2",
            Self::V3 => "etcdv3",
        }
    }
}

/// What one template needs of the store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Needs {
    pub(crate) keys: BTreeSet<Subtree>,
    /// The services in layouts that only v3 has.
    pub(crate) v3_services: BTreeSet<Subtree>,
    /// The services in registrator's layout, which may be in either store.
    pub(crate) merged_services: BTreeSet<Subtree>,
    /// Whether a missing key is an error when only v2 is in use, as in confd.
    pub(crate) are_keys_required: bool,
}

impl Needs {
    pub(crate) fn all(&self) -> impl Iterator<Item = &Subtree> {
        self.keys.iter().chain(&self.v3_services).chain(&self.merged_services)
    }

    /// The spans to read from v2.
    pub(crate) fn in_v2(&self, backend: Backend) -> BTreeSet<Subtree> {
        if backend == Backend::V3 {
            return BTreeSet::new();
        }
        let spans = self.keys.iter().chain(&self.merged_services);
        spans.filter(|span| span.fits_v2()).cloned().collect()
    }

    /// The spans to read from v3, besides [`Self::v3_services`].
    pub(crate) fn merged_with_v3(&self, backend: Backend) -> BTreeSet<Subtree> {
        match backend {
            Backend::V2 => self.merged_services.clone(),
            Backend::Either | Backend::V3 => &self.keys | &self.merged_services,
        }
    }
}

/// What makes a key expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Expiry {
    /// The v3 lease with this ID.
    Lease(i64),
    /// The v2 TTL that was set at this index.
    Ttl(u64),
}

impl Expiry {
    /// Converts the `lease` field of a v3 key, which is 0 without a lease.
    pub(crate) fn of_lease(id: i64) -> Option<Self> {
        (id != 0).then_some(Self::Lease(id))
    }
}

/// Keys and values.
#[derive(Clone, Default)]
pub(crate) struct Found {
    pub(crate) values: BTreeMap<Bytes, Bytes>,
    /// The keys that expire. If both stores have a key, its lease counts.
    pub(crate) expiries: BTreeMap<Bytes, Expiry>,
    /// The revision at which v3 was read, or 0 if it was not.
    pub(crate) revision: i64,
    /// The sum of the hashes of all keys, so that their order does not matter.
    digest: u64,
}

impl Found {
    /// Differs between two reads if one of the keys was written in between.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// The keys of one span.
    pub(crate) fn inside<'a>(
        &'a self,
        span: &'a Subtree,
    ) -> impl Iterator<Item = (&'a Bytes, &'a Bytes)> {
        let start = span.key.as_bytes();
        let from = self.values.range::<[u8], _>((Included(start), Unbounded));
        from.take_while(move |(key, _)| key.starts_with(start)).filter(|(key, _)| span.has(key))
    }

    /// Adds a key that the store no longer has.
    pub(crate) fn restore(&mut self, key: &Bytes, value: &Bytes) {
        self.add_to_digest((key, value));
        self.values.insert(key.clone(), value.clone());
    }

    /// Adds a key, unless it is there already. Returns its part of the digest.
    fn add(&mut self, key: Bytes, value: Bytes, version: u64, expiry: Option<Expiry>) -> u64 {
        let hash = self.add_to_digest((&key, &value, version));
        self.expiries.extend(expiry.map(|expiry| (key.clone(), expiry)));
        self.values.entry(key).or_insert(value);
        hash
    }

    fn add_to_digest(&mut self, item: impl Hash) -> u64 {
        let mut hasher = DefaultHasher::new();
        item.hash(&mut hasher);
        self.digest = self.digest.wrapping_add(hasher.finish());
        hasher.finish()
    }
}

/// Counts the bytes that the concurrent requests of one reading have received.
#[derive(Clone, Default)]
struct Budget(Arc<AtomicUsize>);

impl Budget {
    fn spend(&self, bytes: usize) -> Result<(), ReadError> {
        if self.0.fetch_add(bytes, Relaxed) + bytes > READ_MAX_BYTES {
            return Err(ReadError::TooLarge);
        }
        Ok(())
    }
}

/// The spans for which a store has returned keys since the start.
#[derive(Default)]
pub(crate) struct Seen(Mutex<BTreeSet<Subtree>>);

impl Seen {
    fn insert(&self, span: &Subtree) {
        let mut spans = self.0.lock();
        if spans.len() < SEEN_MAX && !spans.contains(span) {
            spans.insert(span.clone());
        }
    }

    fn contains(&self, span: &Subtree) -> bool {
        self.0.lock().contains(span)
    }

    pub(crate) fn has_any_inside(&self, outer: &Subtree) -> bool {
        self.0.lock().iter().any(|span| outer.has(span.key.as_bytes()))
    }
}

/// Why a read has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadError {
    /// No member responds, which affects all templates.
    Outage(String),
    Refused(String),
    /// The cluster no longer has the revision at which the reading began.
    Compacted,
    /// The keys exceed [`READ_MAX_BYTES`].
    TooLarge,
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Outage(message) | Self::Refused(message) => f.write_str(message),
            Self::Compacted => f.write_str(
                "Cannot finish the render, because each revision is compacted before all keys are \
                 read; keep more history when compacting",
            ),
            Self::TooLarge => {
                write!(f, "the keys exceed {} MiB; select fewer keys", READ_MAX_BYTES >> 20)
            }
        }
    }
}

/// The cluster.
pub(crate) struct Store {
    pub(crate) backend: Backend,
    pub(crate) v2: V2,
    pub(crate) v3: V3,
    outage: Mutex<Option<(Instant, ReadError)>>,
    unread_v3_warning: Once,
    log: Log,
}

impl Store {
    pub(crate) fn new(
        config: Config,
        password: Option<etch_client::PasswordSource>,
        backend: Backend,
        limit: Option<Duration>,
        log: &Log,
    ) -> Result<Self, String> {
        let v3 = Client::new(config.clone()).map_err(|error| error.to_string())?;
        let v3 = v3.with_password_source(password.clone());
        let v3 = v3.with_time_limit(limit).with_response_limit(READ_MAX_BYTES);
        let (watch_log, endpoints, logged_at) =
            (log.clone(), config.endpoints.join(", "), Mutex::new(None::<Instant>));
        let v3 = v3.with_outage_report(move |error| {
            let last = logged_at.lock().replace(Instant::now());
            if last.is_none_or(|last| last.elapsed() > SAME_OUTAGE) {
                let cause = error.root_cause();
                watch_log.warning(format_args!("Watches are waiting for {endpoints}: {cause}"));
            }
        });
        let v2 = V2::new(&v3, config, password, limit).map_err(|error| error.to_string())?;
        Ok(Self {
            backend,
            v2,
            v3: V3::new(v3),
            outage: Mutex::default(),
            unread_v3_warning: Once::new(),
            log: log.clone(),
        })
    }

    /// Stops failing reads fast, because a watch has just received a response.
    pub(crate) fn end_outage(&self) {
        *self.outage.lock() = None;
    }

    fn recent_outage(&self) -> Option<ReadError> {
        let (at, outage) = self.outage.lock().clone()?;
        (at.elapsed() < OUTAGE_MEMORY).then_some(outage)
    }

    fn note_outage(&self, outage: &ReadError) {
        *self.outage.lock() = Some((Instant::now(), outage.clone()));
    }

    fn report_unread_v3(&self, cause: &str) {
        self.unread_v3_warning.call_once(|| {
            self.log.warning(format_args!("Cannot read v3, so only v2 keys are used: {cause}"));
        });
    }
}

fn outage(endpoints: &str, cause: &Cause) -> ReadError {
    let remedy = cli::connection_hint(cause.fault, TLS_FLAGS)
        .map(|it| format!("; {it}"))
        .unwrap_or_default();
    ReadError::Outage(format!(
        "No response from {endpoints}, so files are unchanged: {cause}{remedy}"
    ))
}
