//! Decides what is registered for each instance: its entries while it is healthy and enabled, and
//! its status while it fails.

mod maintenance;

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use etch_client::Client;
use parking_lot::{Mutex, MutexGuard};
use registry::{Instance, STATUS_PREFIX, Status, Zone};
use tokio::task::JoinSet;

use crate::check::one_line;
use crate::entry::{Entry, Store};
use crate::health::{Checks, unix_ms};
use crate::registrar::Registrar;

/// An instance that wants to be registered.
#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    /// Its name and address.
    pub instance: Instance,
    /// What is written while it is in service.
    pub entries: Vec<Entry>,
    /// `None` if it has no checks.
    pub checks: Option<Checks>,
    /// The output of an external check, while it is failing.
    pub failure: Option<String>,
}

/// What the user should be told.
#[derive(Clone, Copy, Debug)]
pub enum Notice<'a> {
    /// The entries of the instance are being written.
    InService(&'a Instance),
    /// Like `InService`, for a new instance without checks.
    Added,
    /// The instance fails a check, with this output.
    Failing(&'a Instance, &'a str),
    /// The instance is disabled, for this reason.
    Disabled(&'a Instance, &'a str),
    /// Something else is wrong.
    Trouble(&'a str, Option<crate::Symptom>),
}

/// The instances of one process. Dropping it stops their checks, and leaves their entries as they are.
pub struct Roster {
    shared: Arc<Shared>,
    _maintenance: JoinSet<()>,
}

struct Shared {
    registrar: Arc<Registrar>,
    /// `None` for a layout without status keys.
    zone: Option<Zone>,
    notify: Box<dyn Fn(Notice<'_>) + Send + Sync>,
    state: Mutex<State>,
}

struct State {
    owners: BTreeMap<String, Vec<Tracked>>,
    /// Why each disabled instance is disabled, by key. Nothing is registered until this is known.
    disabled: Option<BTreeMap<String, String>>,
}

struct Tracked {
    candidate: Candidate,
    /// `None` while the instance starts.
    verdict: Option<Result<(), Status>>,
    /// What the user was told last.
    notified: Option<registry::State>,
    _checks: JoinSet<()>,
}

impl Roster {
    /// Creates an empty roster. `scope` is the zone and the service name (empty for any service).
    /// Without a scope, no status is written and instances cannot be disabled.
    #[must_use]
    pub fn start(
        client: &Client,
        registrar: &Arc<Registrar>,
        scope: Option<(Zone, &str)>,
        notify: impl Fn(Notice<'_>) + Send + Sync + 'static,
    ) -> Self {
        let key = scope.as_ref().map(|(zone, service)| zone.key_of(service));
        let shared = Arc::new(Shared {
            registrar: Arc::clone(registrar),
            state: Mutex::new(State {
                owners: BTreeMap::new(),
                disabled: key.is_none().then(BTreeMap::new),
            }),
            zone: scope.map(|(zone, _)| zone),
            notify: Box::new(notify),
        });
        let follow =
            key.map(|key| maintenance::follow(Arc::downgrade(&shared), client.clone(), key));
        Self { shared, _maintenance: follow.into_iter().collect() }
    }

    /// Replaces an owner's instances. Unchanged instances keep their health state.
    pub fn set(&self, owner: &str, candidates: Vec<Candidate>) {
        let state = &mut *self.shared.state();
        let mut old = state.owners.remove(owner).unwrap_or_default();
        let track = |candidate: Candidate| {
            let position = old.iter().position(|it| it.candidate.instance == candidate.instance);
            match position.map(|position| old.swap_remove(position)) {
                Some(same) if same.candidate == candidate => same,
                former => Tracked::new(candidate, former, Arc::downgrade(&self.shared), owner),
            }
        };
        let mut all: Vec<Tracked> = candidates.into_iter().map(track).collect();
        self.shared.register(owner, &mut all, state.disabled.as_ref());
        if !all.is_empty() {
            state.owners.insert(owner.to_owned(), all);
        }
    }

    /// Stops checking the instances of an owner, and lets their entries expire.
    pub fn abandon(&self, owner: &str) {
        self.shared.state().owners.remove(owner);
        self.shared.registrar.abandon(owner);
    }
}

impl Tracked {
    fn new(candidate: Candidate, former: Option<Self>, shared: Weak<Shared>, owner: &str) -> Self {
        let (former_verdict, notified) =
            former.map_or((None, None), |it| (it.verdict, it.notified));
        let mut task = JoinSet::new();
        let verdict = match (&candidate.failure, candidate.checks.clone()) {
            (Some(output), _) => {
                let since_ms =
                    former_verdict.and_then(Result::err).map_or_else(unix_ms, |it| it.since_ms);
                Some(Err(Status { since_ms, reason: one_line(output) }))
            }
            (None, None) => Some(Ok(())),
            (None, Some(checks)) => {
                let (instance, owner) = (candidate.instance.clone(), owner.to_owned());
                task.spawn(async move {
                    let port = u16::try_from(instance.record.port).unwrap_or(0);
                    let report = |verdict| {
                        if let Some(shared) = shared.upgrade() {
                            shared.checked(&owner, &instance, verdict);
                        }
                    };
                    checks.follow(&instance.record.host, port, report).await;
                });
                None
            }
        };
        Self { candidate, verdict, notified, _checks: task }
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn checked(&self, owner: &str, instance: &Instance, verdict: Result<(), Status>) {
        let State { owners, disabled } = &mut *self.state();
        let Some(all) = owners.get_mut(owner) else { return };
        if let Some(tracked) = all.iter_mut().find(|it| it.candidate.instance == *instance) {
            tracked.verdict = Some(verdict);
        }
        self.register(owner, all, disabled.as_ref());
    }

    /// Records the disabled instances, or `None` if they cannot be read.
    fn set_disabled(&self, found: Option<BTreeMap<String, String>>) {
        let State { owners, disabled } = &mut *self.state();
        *disabled = Some(found.or(disabled.take()).unwrap_or_default());
        for (owner, all) in owners {
            self.register(owner, all, disabled.as_ref());
        }
    }

    fn register(
        &self,
        owner: &str,
        all: &mut [Tracked],
        disabled: Option<&BTreeMap<String, String>>,
    ) {
        let Some(disabled) = disabled else { return };
        let entries = all.iter_mut().flat_map(|tracked| self.entries(tracked, disabled)).collect();
        if let Err(error) = self.registrar.set(owner, entries) {
            self.registrar.remove(owner);
            let service = all.first().map_or("", |it| &it.candidate.instance.service);
            (self.notify)(Notice::Trouble(&format!("{service} is not registered: {error}"), None));
        }
    }

    /// Returns what the store should have for an instance, and reports a change of its state.
    fn entries(&self, tracked: &mut Tracked, disabled: &BTreeMap<String, String>) -> Vec<Entry> {
        let Candidate { instance, entries, checks, .. } = &tracked.candidate;
        let key = self.zone.as_ref().map(|zone| zone.instance_key(instance));
        let known = self.zone.as_ref().map(|zone| Entry::of_service(zone, &instance.service));
        let (state, notice, mut entries) =
            match (key.as_ref().and_then(|key| disabled.get(key)), &tracked.verdict) {
                (Some(reason), _) => {
                    (registry::State::Disabled, Notice::Disabled(instance, reason), Vec::new())
                }
                // A service that crashes before its first verdict must show as down.
                (None, None) => return Vec::from_iter(known),
                (None, Some(Ok(()))) => {
                    let is_new = tracked.notified.is_none() && checks.is_none();
                    let notice = if is_new { Notice::Added } else { Notice::InService(instance) };
                    (registry::State::Passing, notice, entries.clone())
                }
                (None, Some(Err(status))) => {
                    let value = status.to_json(&instance.record);
                    let entry = key.map(|key| Entry {
                        key: format!("{STATUS_PREFIX}{key}"),
                        value,
                        store: Store::Optional,
                    });
                    (
                        registry::State::Failing,
                        Notice::Failing(instance, &status.reason),
                        Vec::from_iter(entry),
                    )
                }
            };
        if tracked.notified.replace(state) != Some(state) {
            (self.notify)(notice);
        }
        entries.extend(known);
        entries
    }
}
