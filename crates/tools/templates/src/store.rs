//! Reads keys from v2, from v3, or from the one that has them.

mod v2;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cli::TlsFlags;
use client::v3::etcdserverpb::RangeRequest;
use client::v3::{Client, Config, Error};

use crate::log::Log;
use crate::span::{Span, outermost};
pub(crate) use v2::V2;

/// Number of keys in one answer of v3.
const PAGE_KEYS: i64 = 2_000;
/// Greatest size of the keys and values of one template.
const READ_MAX_BYTES: usize = 256 << 20;
/// After a read has found no member, others fail at once for this long, instead of each waiting
/// for its time limit.
const OUTAGE_MEMORY: Duration = Duration::from_millis(400);

/// Each watch reports an outage. Reports that are closer together than this are logged as one.
const SAME_OUTAGE: Duration = Duration::from_secs(5);

const TLS_FLAGS: TlsFlags =
    TlsFlags { ca: "-client-ca-keys", cert: "-client-cert", key: "-client-key" };

/// The API that has the keys. Services are always in v3.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backend {
    /// v2 for each key that exists there, else v3.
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
    pub(crate) keys: BTreeSet<Span>,
    pub(crate) services: BTreeSet<Span>,
    /// Whether an absent key is an error for those who use v2 alone, as with confd.
    pub(crate) are_keys_required: bool,
}

/// Keys and values.
#[derive(Default)]
pub(crate) struct Found {
    pub(crate) values: BTreeMap<Bytes, Bytes>,
    hasher: DefaultHasher,
    bytes: usize,
}

impl Found {
    /// Differs between two reads if one of the keys was written in between.
    pub(crate) fn digest(&self) -> u64 {
        self.hasher.finish()
    }

    fn add(&mut self, key: Bytes, value: Bytes, version: u64) -> Result<(), Failure> {
        (&key, &value, version).hash(&mut self.hasher);
        self.bytes += key.len() + value.len();
        if self.bytes > READ_MAX_BYTES {
            let text = format!("the keys have more than {} MiB; name fewer", READ_MAX_BYTES >> 20);
            return Err(Failure::Refused(text));
        }
        self.values.insert(key, value);
        Ok(())
    }
}

/// Why a read has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// No member answers, so the same holds for all templates.
    Outage(String),
    Refused(String),
}

/// The cluster.
pub(crate) struct Store {
    pub(crate) backend: Backend,
    pub(crate) v2: V2,
    pub(crate) v3: Client,
    outage: Mutex<Option<(Instant, Failure)>>,
}

impl Store {
    pub(crate) fn new(
        config: Config,
        backend: Backend,
        limit: Option<Duration>,
        log: &Log,
    ) -> Result<Self, String> {
        let v3 = Client::new(config.clone()).map_err(|error| error.to_string())?;
        let v3 = v3.with_time_limit(limit).with_response_limit(READ_MAX_BYTES);
        let (log, endpoints, logged_at) =
            (log.clone(), config.endpoints.join(", "), Mutex::new(None::<Instant>));
        let v3 = v3.with_outage_report(move |error| {
            let last =
                logged_at.lock().unwrap_or_else(PoisonError::into_inner).replace(Instant::now());
            if last.is_none_or(|last| last.elapsed() > SAME_OUTAGE) {
                let cause = error.connection_failure().unwrap_or_else(|| error.to_string());
                log.warning(format_args!("Watches are waiting for {endpoints}: {cause}"));
            }
        });
        let v2 = V2::new(&v3, config, limit).map_err(|error| error.to_string())?;
        Ok(Self { backend, v2, v3, outage: Mutex::default() })
    }

    /// Reads all keys of v3 at one revision, and all of v2 at one index.
    pub(crate) async fn read(&self, needs: &Needs) -> Result<Found, Failure> {
        let outage = || self.outage.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, failure)) = outage().as_ref().filter(|it| it.0.elapsed() < OUTAGE_MEMORY) {
            return Err(failure.clone());
        }
        let found = self.read_both(needs).await;
        if let Err(failure @ Failure::Outage(_)) = &found {
            *outage() = Some((Instant::now(), failure.clone()));
        }
        found
    }

    /// Lets the next read ask the cluster, which has just answered a watch.
    pub(crate) fn end_outage(&self) {
        *self.outage.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    async fn read_both(&self, needs: &Needs) -> Result<Found, Failure> {
        let (mut found, mut absent) = (Found::default(), BTreeMap::new());
        let mut for_v3 = outermost(&needs.keys);
        if self.backend != Backend::V3 {
            let spans: Vec<Span> = for_v3.iter().filter(|span| span.fits_v2()).cloned().collect();
            if let Some(missing) = self.v2.read(&spans, self.backend, &mut found).await? {
                for_v3.retain(|span| !span.fits_v2() || missing.contains_key(span));
                absent = missing;
            }
        }
        if self.backend == Backend::V2 {
            for_v3.clear();
        }
        for_v3.extend(needs.services.iter().cloned());
        let mut revision = 0;
        let mut denied = BTreeMap::new();
        for span in outermost(&for_v3) {
            match self.read_v3(&span, &mut revision, &mut found).await {
                Err(Failure::Refused(error)) if is_denial(&error) => {
                    denied.insert(span, error);
                }
                read => read?,
            }
        }
        // `-template` asks for a key with and without its first slash. To be allowed one is enough.
        for (span, error) in &denied {
            let other = span.other_spelling();
            if !needs.keys.contains(&other) || denied.keys().any(|it| it.has(other.key.as_bytes()))
            {
                return Err(Failure::Refused(error.clone()));
            }
        }
        // Where nobody has ever written to v3, confd's rule for v2 holds.
        if let Some(error) =
            absent.into_values().flatten().next().filter(|_| needs.are_keys_required)
            && (self.backend == Backend::V2 || (revision == 1 && self.v2.has_keys().await?))
        {
            return Err(Failure::Refused(error));
        }
        Ok(found)
    }

    /// Reads at `revision`; if that is 0, at the present one, which it then becomes.
    async fn read_v3(
        &self,
        span: &Span,
        revision: &mut i64,
        found: &mut Found,
    ) -> Result<(), Failure> {
        let request = |(key, end): (String, String)| RangeRequest {
            key: key.into(),
            range_end: end.into(),
            limit: PAGE_KEYS,
            ..RangeRequest::default()
        };
        let (mut next, mut below) =
            (request(span.range()), span.is_tree.then(|| span.range_below()));
        loop {
            let page = self.v3.range(RangeRequest { revision: *revision, ..next.clone() }).await;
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
            if *revision == 0 {
                *revision = page.header.map_or(0, |header| header.revision);
            }
            let last = page.kvs.last().filter(|_| page.more).map(|pair| pair.key.clone());
            for pair in page.kvs.into_iter().filter(|pair| span.has(&pair.key)) {
                found.add(pair.key, pair.value, pair.mod_revision.unsigned_abs())?;
            }
            let Some(last) = last else { return Ok(()) };
            next.key = [&last[..], b"\0"].concat().into();
        }
    }

    fn failure(&self, span: &Span, error: &Error) -> Failure {
        // The member and the client both have the time limit, and the text is the same for both.
        if error.is_passing() || error.to_string() == "context deadline exceeded" {
            let cause = error.connection_failure().unwrap_or_else(|| error.to_string());
            return outage(&self.v3.endpoints().join(", "), &cause);
        }
        Failure::Refused(format!("Cannot read {:?}: {error}", span.key))
    }
}

/// Whether v3 has refused a request with this text because the user may not read the keys.
pub(crate) fn is_denial(text: &str) -> bool {
    text.contains("etcdserver: permission denied")
}

fn outage(endpoints: &str, cause: &str) -> Failure {
    let cure =
        cli::connection_hint(cause, TLS_FLAGS).map(|it| format!("; {it}")).unwrap_or_default();
    Failure::Outage(format!("No answer from {endpoints}, so files stay as they are: {cause}{cure}"))
}
