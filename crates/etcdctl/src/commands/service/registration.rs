//! Keeps one instance registered while it is healthy.

use std::cell::Cell;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use cli::{TlsFlags, connection_hint};
use discovery::{Entry, Notice, Overview, OwnAddress, Registrar, Roster, Symptom, own_address};
use etch_client::{Client, Error, Reason, Txn, compare, op};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::settings::Settings;
use crate::shared::advice;
use crate::shared::session::Session;

/// Timeout for an attempt to find the address, and the backoff before the next.
const ADDRESS_TIME: Duration = Duration::from_secs(3);
const ADDRESS_BACKOFF: Duration = Duration::from_millis(500);
/// The registrar has a single owner.
const OWNER: &str = "";

/// Who keeps using the instance's address and port after this process exits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Successor {
    None,
    /// Another copy of the instance, whose entry this process may have taken over.
    OtherCopy,
}

pub(super) struct Registration<'a> {
    settings: &'a Settings,
    client: Client,
    registrar: Arc<Registrar>,
    /// Timeout for removing the entries: `--command-timeout`.
    close_time: Duration,
    /// Whether clients may have learnt of the instance.
    was_healthy: Cell<bool>,
    is_withdrawn: Cell<bool>,
}

impl<'a> Registration<'a> {
    pub(super) fn new(session: &Session, settings: &'a Settings) -> Self {
        let client = session.client.clone();
        let close_time = session.call.globals.time("command-timeout").unwrap_or_default();
        let service = settings.service.clone();
        let registrar = Registrar::start(&client, settings.timing, move |text, symptom| {
            trouble(&service, text, symptom)
        });
        Self {
            settings,
            client,
            registrar: Arc::new(registrar),
            close_time,
            was_healthy: Cell::new(false),
            is_withdrawn: Cell::new(false),
        }
    }

    /// Checks and registers the instance until the future is dropped. Cluster errors are reported
    /// and retried.
    pub(super) async fn keep(&self) -> std::convert::Infallible {
        let Settings { service, zone, .. } = self.settings;
        let candidate = self.settings.candidate(&self.address().await);
        let registered =
            format!("registered {} as {}", candidate.instance.endpoint(), candidate.instance.id);
        let (sender, mut is_in_service) = watch::channel(false);
        let name = service.clone();
        let notify = move |notice: Notice<'_>| report(&name, notice, &sender);
        let roster =
            Roster::start(&self.client, &self.registrar, Some((zone.clone(), service)), notify);
        roster.set(OWNER, vec![candidate]);
        while is_in_service.changed().await.is_ok() {
            if !self.was_healthy.replace(true) {
                // A job may have forgotten the service while this instance had no key yet.
                self.registrar.resync();
            }
            // The registrar itself reports a rejection.
            let is_stored = self.registrar.settled().await.is_ok();
            if is_stored
                && *is_in_service.borrow()
                && matches!(is_in_service.has_changed(), Ok(false))
            {
                say(service, &registered);
            }
        }
        std::future::pending().await
    }

    /// Removes the entries, and returns how long to wait for clients to drain.
    pub(super) async fn withdraw(&self, successor: Successor) -> Duration {
        let Self { settings, registrar, close_time, was_healthy, .. } = self;
        if successor == Successor::OtherCopy && registrar.hand_back(*close_time).await {
            say(&settings.service, "returned the entry to the other process that uses this port");
            return Duration::ZERO;
        }
        self.is_withdrawn.set(registrar.withdraw(*close_time).await);
        if !was_healthy.get() {
            return Duration::ZERO;
        }
        let ttl = settings.timing.ttl_seconds;
        let failure = format!("could not deregister; the entry expires after its TTL of {ttl}s");
        say(&settings.service, if self.is_withdrawn.get() { "deregistered" } else { &failure });
        // Drain even after a failure: the removal may have succeeded without a response.
        settings.drain
    }

    /// Whether the instance was in service, and [`Self::withdraw`] has not removed it.
    pub(super) fn may_be_listed(&self) -> bool {
        self.was_healthy.get() && !self.is_withdrawn.get()
    }

    /// Records that the command has exited without being told to. A finished job must not be
    /// reported as down, but a crashed one must. Call it after [`Self::withdraw`].
    pub(super) async fn record_exit(&self, status: ExitStatus) {
        let has_lease = self.registrar.has_lease();
        if !self.is_withdrawn.get() {
            return;
        }
        let service = &self.settings.service;
        // Without a lease, the cluster may never have responded.
        let time =
            if has_lease { self.close_time } else { self.close_time.min(Duration::from_secs(1)) };
        let result = timeout(time, self.update_service(status)).await;
        if has_lease && status.success() && !matches!(result, Ok(Ok(()))) {
            say(
                service,
                &crate::shared::isolated::direct(&format!(
                    "finished; if it is reported as down, run `etcdctl service forget {service}`"
                )),
            );
        }
    }

    /// Registrars only create the service's key; each later version of it records a failure.
    async fn update_service(&self, status: ExitStatus) -> Result<(), Error> {
        let Settings { service, zone, .. } = self.settings;
        let Entry { key, value, .. } = Entry::of_service(zone, service);
        let known = match self.client.get(&key).await {
            // The key is optional for a user whose role does not cover it.
            Err(error) if error.is(Reason::PermissionDenied) => return Ok(()),
            found => found?,
        };
        if !status.success() {
            if known.is_none() {
                self.client.put_value(&key, &value).await?;
            }
            return self.client.put_value(&key, value).await.map(drop);
        }
        let first_revision = self.registrar.first_revision().unwrap_or(i64::MAX);
        if let Some(known) = known.filter(|it| it.version == 1 || it.mod_revision <= first_revision)
        {
            let others = Overview::read(&self.client, zone, service).await?.instances;
            if !others.values().any(|it| it.0.service.eq_ignore_ascii_case(service)) {
                let is_unchanged = compare::modified_at(&key, known.mod_revision);
                Txn::new().when(is_unchanged).then(op::delete(&key)).commit(&self.client).await?;
            }
        }
        Ok(())
    }

    /// Revokes the lease, unless [`Self::withdraw`] failed. That avoids a second wait for an
    /// unreachable cluster.
    pub(super) async fn close(self) {
        if self.is_withdrawn.get() {
            self.registrar.close(self.close_time).await;
        }
    }

    async fn address(&self) -> String {
        let Settings { service, address, .. } = self.settings;
        if let Some(address) = address {
            return address.clone();
        }
        let (client, mut is_reported) = (self.client.with_time_limit(Some(ADDRESS_TIME)), false);
        loop {
            match own_address(&client).await {
                Ok(OwnAddress { ip, towards }) => {
                    let why = towards.map_or_else(
                        || "the whole cluster is on loopback".to_owned(),
                        |url| format!("the route to {url} begins there"),
                    );
                    say(
                        service,
                        &format!("using the address {ip}: {why} (override with --address)"),
                    );
                    return ip.to_string();
                }
                Err(why) if !std::mem::replace(&mut is_reported, true) => {
                    trouble(
                        service,
                        &format!("cannot choose an address yet: {why}; trying again"),
                        Some(Symptom::Connection(why.fault)),
                    );
                }
                Err(_) => {}
            }
            sleep(ADDRESS_BACKOFF).await;
        }
    }
}

fn report(service: &str, notice: Notice<'_>, is_in_service: &watch::Sender<bool>) {
    let set = |new| is_in_service.send_if_modified(|old| std::mem::replace(old, new) != new);
    let leave = |why: String| {
        let action = if set(false) { "deregistering" } else { "not registered yet" };
        say(service, &format!("{action}, because {why}"));
    };
    match notice {
        Notice::Added | Notice::InService(_) => drop(set(true)),
        Notice::Failing(_, output) => leave(format!("the check fails: {output}")),
        Notice::Disabled(instance, reason) => {
            leave(format!("it is disabled: {reason}"));
            cli::hint(&crate::shared::isolated::direct(&format!(
                "`etcdctl service enable {service} {}` brings it back",
                instance.id
            )));
        }
        Notice::Trouble(message, symptom) => trouble(service, message, symptom),
    }
}

/// Prints a line on standard error, which is shared with the child process.
pub(super) fn say(service: &str, text: &str) {
    cli::note(&format!("etcdctl: service {service}: {text}"));
}

fn trouble(service: &str, text: &str, symptom: Option<Symptom>) {
    say(service, text);
    let hint = symptom.and_then(|symptom| match symptom {
        Symptom::Refusal(reason) => advice::of_reason(reason),
        Symptom::Connection(fault) => connection_hint(fault, TlsFlags::V3),
    });
    if let Some(hint) = hint {
        cli::hint(&hint);
    }
}
