//! Code shared by the v2 and v3 tasks: they track the wanted entries, and report progress and
//! errors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

use super::Timing;
use super::plan::Plan;
use super::wanted::Wanted;
use crate::Symptom;
use crate::entry::Store;

/// How long requests have to fail before that is reported. An election is over sooner.
const UNREPORTED: Duration = Duration::from_secs(2);
/// Backoff after the first failed request. It doubles with each failure.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Initial request timeout. It is short, for a quick failover from a hung member, and grows with
/// each failure to allow for a slow cluster.
const RESPONSE_TIMEOUT_MIN: Duration = Duration::from_secs(2);
const RESPONSE_TIMEOUT_MAX: Duration = Duration::from_secs(16);

pub(super) type Report = Arc<dyn Fn(&str, Option<Symptom>) + Send + Sync>;

/// A store's progress in applying the caller's changes.
#[derive(Clone, Default)]
pub(super) struct Progress {
    /// The version of [`Wanted`] that has been carried out or refused.
    pub(super) version: u64,
    pub(super) refusal: Option<String>,
}

/// Why a request failed, with a message for the user.
pub(super) enum Failure {
    /// The request timed out or no member responded; it may have been applied.
    Outage(Trouble),
    /// The cluster would refuse this request for any key.
    Refused(Trouble),
    /// The cluster refuses this request, but may accept one for other keys.
    KeyRefused(Trouble),
}

/// A message for the user, and what it is about.
pub(super) struct Trouble {
    pub(super) text: String,
    pub(super) symptom: Option<Symptom>,
}

pub(super) struct Keeper {
    pub(super) plan: Plan,
    pub(super) timing: Timing,
    store: Store,
    wanted: watch::Receiver<Wanted>,
    /// The version of `wanted` that the plan has.
    version: u64,
    /// When the next abandoned entry expires.
    next_end: Option<Instant>,
    progress: watch::Sender<Progress>,
    report: Report,
    /// The number of requests that have failed in a row.
    failures: u32,
    responded_at: Instant,
    is_trouble_reported: bool,
    refused: BTreeMap<String, String>,
    yielded: BTreeSet<String>,
}

impl Keeper {
    pub(super) fn new(
        store: Store,
        timing: Timing,
        wanted: &watch::Sender<Wanted>,
        report: &Report,
    ) -> (Self, watch::Receiver<Progress>) {
        let (progress, receiver) = watch::channel(Progress::default());
        let keeper = Self {
            plan: Plan::default(),
            timing,
            store,
            wanted: wanted.subscribe(),
            version: 0,
            next_end: None,
            progress,
            report: Arc::clone(report),
            failures: 0,
            responded_at: Instant::now(),
            is_trouble_reported: false,
            refused: BTreeMap::new(),
            yielded: BTreeSet::new(),
        };
        (keeper, receiver)
    }

    /// Brings the plan up to date with the caller and the clock.
    pub(super) fn follow(&mut self) {
        let (wanted, now) = (self.wanted.borrow_and_update(), Instant::now());
        if wanted.version() == self.version && self.next_end.is_none_or(|end| now < end) {
            return;
        }
        self.plan.update(wanted.keys(self.store, now));
        if wanted.resync_version() > self.version {
            self.plan.doubt_all();
        }
        self.version = wanted.version();
        let keys = self.plan.wanted();
        self.next_end = keys.values().filter_map(|want| want.ends_at).min();
        self.refused.retain(|key, _| keys.contains_key(key));
        self.yielded.retain(|key| keys.contains_key(key));
    }

    /// Reports the plan as complete, then waits for more work or for `deadline`.
    pub(super) async fn rest(&mut self, deadline: Instant) {
        let refusal = self.refused.values().next().cloned();
        if refusal.is_none() && std::mem::take(&mut self.is_trouble_reported) {
            self.say("the entries are up to date again", None);
        }
        self.progress.send_replace(Progress { version: self.version, refusal });
        let deadline = self.next_end.map_or(deadline, |end| end.min(deadline));
        if let Ok(Err(_)) = tokio::time::timeout_at(deadline, self.wanted.changed()).await {
            // The registrar is gone, and aborts this task.
            std::future::pending::<()>().await;
        }
        self.responded_at = Instant::now();
    }

    pub(super) fn response_timeout(&self) -> Duration {
        RESPONSE_TIMEOUT_MAX.min(RESPONSE_TIMEOUT_MIN.saturating_mul(1 + self.failures / 2))
    }

    pub(super) fn responded(&mut self) {
        (self.failures, self.responded_at) = (0, Instant::now());
    }

    /// Records a failure that affects all keys, and backs off before the next attempt.
    pub(super) async fn failed(&mut self, failure: Failure) {
        match failure {
            Failure::Outage(Trouble { text, symptom })
                if self.responded_at.elapsed() >= UNREPORTED =>
            {
                self.trouble(&text, symptom);
            }
            Failure::Outage(_) => {}
            Failure::Refused(Trouble { text, symptom })
            | Failure::KeyRefused(Trouble { text, symptom }) => {
                let text = format!("cannot register: {text}");
                self.trouble(&text, symptom);
                self.progress.send_replace(Progress { version: self.version, refusal: Some(text) });
            }
        }
        tokio::time::sleep(PAUSE_MAX.min(PAUSE_MIN * 2u32.pow(self.failures.min(8)))).await;
        self.failures = self.failures.saturating_add(1);
    }

    /// Records that the key is up to date in the store.
    pub(super) fn done(&mut self, key: &str) {
        self.plan.done(key);
        self.refused.remove(key);
        self.yielded.remove(key);
    }

    /// Records that the key is left to another holder.
    pub(super) fn yielded(&mut self, key: &str) {
        self.plan.done(key);
        self.refused.remove(key);
        if self.yielded.is_empty() {
            self.say(&format!(
                "another process has registered {key:?}; not replacing it while that process runs"
            ), None);
        }
        self.yielded.insert(key.to_owned());
    }

    /// Records that the cluster refuses the key. It is tried again with the next renewal.
    pub(super) fn refused(&mut self, key: &str, Trouble { text, symptom }: &Trouble) {
        self.plan.done(key);
        if self.plan.wanted().get(key).is_some_and(|want| !want.is_optional) {
            let text = format!("cannot register {key:?}: {text}");
            self.trouble(&text, *symptom);
            self.refused.insert(key.to_owned(), text);
        }
    }

    /// Reports an error, unless one was already reported since the store was last up to date.
    pub(super) fn trouble(&mut self, text: &str, symptom: Option<Symptom>) {
        if !std::mem::replace(&mut self.is_trouble_reported, true) {
            self.say(&format!("{text}; trying again"), symptom);
        }
    }

    fn say(&self, text: &str, symptom: Option<Symptom>) {
        let store = if self.store == Store::V2 { "v2: " } else { "" };
        (self.report)(
            &format!("{store}{}", text.trim_end().replace(char::is_control, " ")),
            symptom,
        );
    }
}
