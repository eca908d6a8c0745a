//! Reads keys from v2, from v3, or from both.

mod v2;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cli::TlsFlags;
use etch_client::etcdserverpb::RangeRequest;
use etch_client::{Client, Config, Error};
use parking_lot::Mutex;

use crate::log::Log;
use crate::span::{Subtree, outermost};
pub(crate) use v2::V2;

/// Number of keys in one v3 response.
const PAGE_KEYS: i64 = 2_000;
/// Maximum size of the keys and values of one template.
const READ_MAX_BYTES: usize = 256 << 20;
/// After a read fails to reach any member, other reads fail fast for this long.
const OUTAGE_MEMORY: Duration = Duration::from_millis(400);
/// How long to wait before retrying an API that the endpoints do not serve.
const CLOSED_MEMORY: Duration = Duration::from_secs(60);

/// Each watch reports an outage. Reports that are closer together than this are logged as one.
const SAME_OUTAGE: Duration = Duration::from_secs(5);

/// Maximum number of paths that are reported for being in both stores.
const OVERLAPS_MAX: usize = 16;

const TLS_FLAGS: TlsFlags =
    TlsFlags { ca: "-client-ca-keys", cert: "-client-cert", key: "-client-key" };

/// The API that has the keys. Services are always in v3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backend {
    /// Both APIs. If a key exists in both, the v2 value wins.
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
    pub(crate) services: BTreeSet<Subtree>,
    /// Whether a missing key is an error when only v2 is in use, as in confd.
    pub(crate) are_keys_required: bool,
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
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) values: BTreeMap<Bytes, Bytes>,
    /// The keys that expire. If both stores have a key, its lease counts.
    pub(crate) expiries: BTreeMap<Bytes, Expiry>,
    /// The revision at which v3 was read, or 0 if it was not.
    pub(crate) revision: i64,
    /// Number of v3 keys that could be stale copies of v2 keys. Keys with a lease do not count:
    /// registrars write them to both stores on purpose. Nor do etch's own.
    lasting_v3_keys: usize,
    hasher: DefaultHasher,
    bytes: usize,
}

impl Found {
    /// Differs between two reads if one of the keys was written in between.
    pub(crate) fn digest(&self) -> u64 {
        self.hasher.finish()
    }

    /// Adds a key that the store no longer has.
    pub(crate) fn restore(&mut self, key: &Bytes, value: &Bytes) {
        (key, value).hash(&mut self.hasher);
        self.values.insert(key.clone(), value.clone());
    }

    fn add(
        &mut self,
        key: Bytes,
        value: Bytes,
        version: u64,
        expiry: Option<Expiry>,
    ) -> Result<(), ReadError> {
        (&key, &value, version).hash(&mut self.hasher);
        self.bytes += key.len() + value.len();
        if self.bytes > READ_MAX_BYTES {
            let text = format!("the keys exceed {} MiB; select fewer keys", READ_MAX_BYTES >> 20);
            return Err(ReadError::Refused(text));
        }
        self.expiries.extend(expiry.map(|expiry| (key.clone(), expiry)));
        self.values.entry(key).or_insert(value);
        Ok(())
    }
}

/// Why a read has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadError {
    /// No member responds, which affects all templates.
    Outage(String),
    Refused(String),
}

/// The cluster.
pub(crate) struct Store {
    pub(crate) backend: Backend,
    pub(crate) v2: V2,
    pub(crate) v3: Client,
    outage: Mutex<Option<(Instant, ReadError)>>,
    /// Whether v3 has ever returned a key. Once it has, a failed v3 read is an error.
    is_v3_used: AtomicBool,
    v3_closed_at: Mutex<Option<Instant>>,
    /// The paths that have been reported for being in both stores.
    overlaps: Mutex<BTreeSet<String>>,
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
                let cause = error.connection_failure().unwrap_or_else(|| error.to_string());
                watch_log.warning(format_args!("Watches are waiting for {endpoints}: {cause}"));
            }
        });
        let v2 = V2::new(&v3, config, password, limit).map_err(|error| error.to_string())?;
        Ok(Self {
            backend,
            v2,
            v3,
            outage: Mutex::default(),
            is_v3_used: false.into(),
            v3_closed_at: Mutex::default(),
            overlaps: Mutex::default(),
            log: log.clone(),
        })
    }

    /// Reads all keys of v3 at one revision, and all of v2 at one index.
    pub(crate) async fn read(&self, needs: &Needs) -> Result<Found, ReadError> {
        let outage = || self.outage.lock();
        if let Some((_, failure)) = outage().as_ref().filter(|it| it.0.elapsed() < OUTAGE_MEMORY) {
            return Err(failure.clone());
        }
        let found = self.read_both(needs).await;
        if let Err(failure @ ReadError::Outage(_)) = &found {
            *outage() = Some((Instant::now(), failure.clone()));
        }
        found
    }

    /// Stops failing reads fast, because a watch has just received a response.
    pub(crate) fn end_outage(&self) {
        *self.outage.lock() = None;
    }

    async fn read_both(&self, needs: &Needs) -> Result<Found, ReadError> {
        let (mut found, mut absent) = (Found::default(), BTreeMap::new());
        let mut for_v3 = outermost(&needs.keys);
        let mut in_v2 = BTreeSet::new();
        if self.backend != Backend::V3 {
            let spans: Vec<Subtree> =
                for_v3.iter().filter(|span| span.fits_v2()).cloned().collect();
            if let Some(missing) = self.v2.read(&spans, self.backend, &mut found).await? {
                (in_v2, for_v3) = for_v3
                    .into_iter()
                    .partition(|span| span.fits_v2() && !missing.contains_key(span));
                absent = missing;
            }
        }
        if self.backend == Backend::V2 {
            for_v3.clear();
            in_v2.clear();
        }
        for_v3.extend(needs.services.iter().cloned());
        let mut denied = BTreeMap::new();
        for span in outermost(&for_v3) {
            match self.read_v3(&span, &mut found).await {
                Err(ReadError::Refused(error)) if is_denial(&error) => {
                    denied.insert(span, error);
                }
                read => read?,
            }
        }
        for span in &in_v2 {
            let before = found.lasting_v3_keys;
            self.read_v3_if_served(span, &mut found).await?;
            if found.lasting_v3_keys > before {
                self.report_overlap(span);
            }
        }
        // `-template` asks for a key with and without its leading slash. Permission for either is
        // enough.
        for (span, error) in &denied {
            let other = span.other_spelling();
            if !needs.keys.contains(&other) || denied.keys().any(|it| it.has(other.key.as_bytes()))
            {
                return Err(ReadError::Refused(error.clone()));
            }
        }
        // If v3 has never been written to, confd's rule for v2 applies.
        if let Some(error) =
            absent.into_values().flatten().next().filter(|_| needs.are_keys_required)
            && (self.backend == Backend::V2 || (found.revision == 1 && self.v2.has_keys().await?))
        {
            return Err(ReadError::Refused(error));
        }
        Ok(found)
    }

    fn report_overlap(&self, span: &Subtree) {
        let path = if span.key.is_empty() { "/" } else { &span.key };
        let mut reported = self.overlaps.lock();
        if reported.len() < OVERLAPS_MAX && reported.insert(path.to_owned()) {
            self.log.warning(format_args!(
                "{path:?} exists in both v2 and v3, so a key deleted in one is still rendered if the \
                 other has a copy; use -backend etcdv2 or -backend etcdv3, or delete the unused copy"
            ));
        }
    }

    /// Reads a span that v2 has too. A user of v2 may have no access to v3, as behind a v2 proxy.
    async fn read_v3_if_served(&self, span: &Subtree, found: &mut Found) -> Result<(), ReadError> {
        let closed_at = || self.v3_closed_at.lock();
        let may_close = !self.is_v3_used.load(Relaxed) && found.revision == 0;
        if may_close && closed_at().is_some_and(|at| at.elapsed() < CLOSED_MEMORY) {
            return Ok(());
        }
        match self.read_v3(span, found).await {
            Err(ReadError::Refused(error)) if is_denial(&error) => Ok(()),
            // If v2 still responds and v3 then fails again, v3 is not served, which is not an
            // outage.
            Err(_)
                if may_close
                    && found.revision == 0
                    && self.v2.present_index(span).await.is_ok() =>
            {
                if self.read_v3(span, found).await.is_err()
                    && closed_at().replace(Instant::now()).is_none()
                {
                    self.log.warning("Cannot read v3, so only v2 keys are used; -backend etcdv2 skips the attempt");
                }
                Ok(())
            }
            read => read,
        }
    }

    /// Reads at `found.revision`. If that is 0, reads at the current revision and stores it there.
    async fn read_v3(&self, span: &Subtree, found: &mut Found) -> Result<(), ReadError> {
        let request = |(key, end): (String, String)| RangeRequest {
            key: key.into(),
            range_end: end.into(),
            limit: PAGE_KEYS,
            ..RangeRequest::default()
        };
        let (mut next, mut below) =
            (request(span.range()), span.is_tree.then(|| span.range_below()));
        loop {
            let page =
                self.v3.range(RangeRequest { revision: found.revision, ..next.clone() }).await;
            let page = match (page, below.take()) {
                (Ok(page), _) => page,
                (Err(error), Some(below)) if is_denial(&error.to_string()) => {
                    next = request(below);
                    continue;
                }
                (Err(error), _) if error.is_too_large() && next.limit > 1 => {
                    next.limit /= 2;
                    continue;
                }
                (Err(error), _) => return Err(self.failure(span, &error)),
            };
            if found.revision == 0 {
                found.revision = page.header.map_or(0, |header| header.revision);
            }
            let last = page.kvs.last().filter(|_| page.more).map(|pair| pair.key.clone());
            for pair in page.kvs.into_iter().filter(|pair| span.has(&pair.key)) {
                let expiry = Expiry::of_lease(pair.lease);
                self.is_v3_used.store(true, Relaxed);
                found.lasting_v3_keys +=
                    usize::from(expiry.is_none() && !pair.key.starts_with(b"/etch/"));
                found.add(pair.key, pair.value, pair.mod_revision.unsigned_abs(), expiry)?;
            }
            let Some(last) = last else { return Ok(()) };
            next.key = [&last[..], b"\0"].concat().into();
        }
    }

    fn failure(&self, span: &Subtree, error: &Error) -> ReadError {
        // The timeout can fire in the member or in the client; both get the same message.
        if error.is_passing() || error.to_string() == "context deadline exceeded" {
            let cause = error.connection_failure().unwrap_or_else(|| error.to_string());
            return outage(&self.v3.endpoints().join(", "), &cause);
        }
        ReadError::Refused(format!("Cannot read {:?}: {error}", span.key))
    }
}

/// Whether v3 has refused a request with this text because the user may not read the keys.
pub(crate) fn is_denial(text: &str) -> bool {
    text.contains("etcdserver: permission denied")
}

fn outage(endpoints: &str, cause: &str) -> ReadError {
    let remedy =
        cli::connection_hint(cause, TLS_FLAGS).map(|it| format!("; {it}")).unwrap_or_default();
    ReadError::Outage(format!(
        "No response from {endpoints}, so files are unchanged: {cause}{remedy}"
    ))
}
