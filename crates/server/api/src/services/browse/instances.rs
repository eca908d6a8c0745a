//! The instances of services, for Prometheus: as targets, and counted for metrics.

use std::collections::BTreeMap;
use std::sync::Arc;

use browse::{Entry, PageSize, Span, View};
use registry::{Instance, Layout, STATUS_PREFIX, State, Zone};
use runtime::Handle;
use types::EtcdError;
use types::error::GrpcCode;

use super::keys::Locked;
use super::rights::Rights;
use super::v2_names;
use crate::audit::Audited;
use crate::call::{Call, Caller, V2Access};
use crate::dispatch::Api;
use crate::error::{Error, Result};
use crate::subjects::Subjects;

/// Maximum size of the keys and values that one request reads: about 150,000 usual instances.
const READ_MAX_BYTES: usize = 16 << 20;
const PAGE: PageSize = PageSize { entries: 1000, with_values: true };
const V2_REFUSED: &str = "etch: v3 has no such instances, and v2 keys were not looked at, because \
    v2 refuses this user; use root, or a user whom both APIs admit";

/// Maps a service's DNS name to its instance counts, in the order of [`State::ALL`].
pub type InstanceCounts = BTreeMap<String, [usize; State::ALL.len()]>;

impl Api {
    /// Passes the healthy instances of a service (empty for all) that the client may read to
    /// `format`, on a worker thread. The client may send a password, a token or a certificate.
    /// `method` names the request in the audit log.
    ///
    /// # Errors
    /// Those of a login and of a linearizable read; the client may read none of the keys; they have
    /// more than 16 MiB; or v3 has no instances, and v2 may have some but refuses the client.
    pub async fn with_instances(
        self: &Arc<Self>,
        method: &str,
        caller: Caller,
        layout: Layout,
        service: String,
        format: impl FnOnce(Vec<Instance>) -> String + Send + 'static,
    ) -> Result<String> {
        let (from, until) = layout.range(&service);
        let span = Span { from: from.clone().into(), until: Some(until.clone().into()) };

        // This request does not pass through `Api::begin`, so it writes its own audit record.
        let mut call = Call::new(Arc::clone(self), caller);
        let readable = readable(&mut call, &span).await;
        if let Some(audit) = self.audit() {
            let subjects =
                &Subjects { keys: vec![(from.into(), until.into())], ..Subjects::default() };
            let error = readable.as_ref().err().map(|error| &*error.message);
            audit.record(&Audited {
                author: call.author(),
                method,
                subjects,
                error,
                is_read: true,
            });
        }
        let mut readers = vec![Reader::of_v3(&self.handle, readable?)];

        // If v2 refuses the client, an empty result could be wrong. So an empty result becomes an
        // error, unless v2 is known to have no keys in `span`.
        let mut v2_refusal = None;
        if layout.is_also_in_v2() && call.caller.v2 != V2Access::Off {
            match Rights::of(&mut call, true).await {
                Ok(rights) if rights.may_read_part_of(&span) => {
                    readers.push(Reader::of_v2(&self.handle, rights));
                }
                _ => {
                    let is_used = v2_names::is_used(&mut call, &span.from).await;
                    if is_used != Ok(false) {
                        v2_refusal = Some(Error::new(GrpcCode::PermissionDenied, V2_REFUSED));
                    }
                }
            }
        }

        let read = move || {
            // The readers come in this order so that v2 wins for a key that both stores have.
            let mut found = BTreeMap::new();
            for mut reader in readers {
                reader.each(span.clone(), |key, value| {
                    found.insert(key.to_vec(), layout.read(&service, key, value));
                })?;
            }

            let instances: Vec<Instance> = found.into_values().flatten().collect();
            match v2_refusal {
                Some(refusal) if instances.is_empty() => Err(refusal),
                _ => Ok(format(instances)),
            }
        };
        self.browsing.scans.run(read).await?
    }
}

/// Returns the v3 keys that the client may read, and fails if they include nothing of `wanted`.
async fn readable(call: &mut Call, wanted: &Span) -> Result<Vec<Span>> {
    call.handle().linearize().await?;
    call.accept_password().await?;

    let rights = Rights::of(call, false).await?;
    if rights.may_read_part_of(wanted) {
        Ok(rights.readable)
    } else {
        Err(EtcdError::PermissionDenied.into())
    }
}

/// Counts the instances of the services that `etcdctl service` has registered, in this member's
/// state. It may read from the disk.
///
/// # Errors
/// The keys have more than 16 MiB.
pub fn instance_counts(handle: &Handle) -> Result<InstanceCounts> {
    let mut reader = Reader::of_v3(handle, vec![Span::below(b"")]);

    // Each service has one key that ends with a slash. Its value is the service's name.
    let mut services = Vec::new();
    reader.each(Span::below(STATUS_PREFIX.as_bytes()), |key, name| {
        if let Some(key) = key[STATUS_PREFIX.len()..].strip_suffix(b"/") {
            services.push([key, name].map(|bytes| String::from_utf8_lossy(bytes).into_owned()));
        }
    })?;

    let mut counts = InstanceCounts::new();
    for [service_key, name] in services {
        // An instance that is found under several states counts once, for the first of them.
        let mut states = BTreeMap::new();
        let service = Zone::new(&service_key, "");
        for state in State::ALL {
            let prefix = format!("{}{service_key}/", state.prefix());
            reader.each(Span::below(prefix.as_bytes()), |key, value| {
                let key = &key[state.prefix().len()..];
                if service.instance(key, value).is_some() {
                    states.entry(key.to_vec()).or_insert(state);
                }
            })?;
        }

        // A DNS name has at most 253 characters.
        let count = counts.entry(format!("{name:.253}")).or_default();
        for state in states.into_values() {
            count[state as usize] += 1;
        }
    }
    Ok(counts)
}

/// Reads the keys of one store in chunks, letting writes run in between.
struct Reader {
    source: Locked,
    readable: Vec<Span>,
    /// The size of all keys and values that were read so far.
    bytes: usize,
}

impl Reader {
    fn of_v3(handle: &Handle, readable: Vec<Span>) -> Self {
        let source = Locked { handle: handle.clone(), is_v2: false, shows_hidden: false };
        Self { source, readable, bytes: 0 }
    }

    fn of_v2(handle: &Handle, rights: Rights) -> Self {
        let source = Locked { handle: handle.clone(), is_v2: true, shows_hidden: false };
        Self { source, readable: rights.readable, bytes: 0 }
    }

    /// Passes each readable key of `span` to `visit`, with its value.
    fn each(&mut self, mut span: Span, mut visit: impl FnMut(&[u8], &[u8])) -> Result<()> {
        let view = View { source: &self.source, readable: &self.readable };
        loop {
            let page = view.find(&span, None, PAGE, &|| true);
            for entry in &page.entries {
                let Entry::Row { row, .. } = entry else { continue };
                let row = row.fields();
                self.bytes += row.key.len() + row.value.size();
                visit(row.key, row.value.in_memory().unwrap_or_default());
            }

            if self.bytes > READ_MAX_BYTES {
                let message = "etch: the instances exceed 16 MiB; name a single service";
                return Err(Error::new(GrpcCode::InvalidArgument, message));
            }

            let Some(next) = page.next else { return Ok(()) };
            span.from = next;
        }
    }
}
