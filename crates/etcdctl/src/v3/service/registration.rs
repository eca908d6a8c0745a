//! Keeps one instance registered while it is healthy.

use std::cell::Cell;
use std::time::Duration;

use cli::{TlsFlags, connection_hint};
use client::v3::Client;
use discovery::{Check, Health, Instance, OwnAddress, Registrar, own_address};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::settings::Settings;
use crate::v3::advice;
use crate::v3::session::Session;

/// Time limit of an attempt to find the address, and the pause before the next.
const ADDRESS_TIME: Duration = Duration::from_secs(3);
const ADDRESS_PAUSE: Duration = Duration::from_millis(500);
/// Pause after the first check. It doubles up to the interval until a check has passed, so that an
/// instance which starts quickly is found quickly.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
/// For how many intervals an instance may start before the user is told why it is not registered.
const UNREPORTED_INTERVALS: u32 = 5;
/// The registrar has a single owner.
const OWNER: &str = "";

pub(super) struct Registration<'a> {
    settings: &'a Settings,
    client: Client,
    registrar: Registrar,
    /// Longest time for taking the entries out: `--command-timeout`.
    close_time: Duration,
    /// Whether clients may have learnt of the instance.
    was_healthy: Cell<bool>,
}

impl<'a> Registration<'a> {
    pub(super) fn new(session: &Session, settings: &'a Settings) -> Self {
        let client = session.client.clone();
        let close_time = session.call.globals.time("command-timeout").unwrap_or_default();
        let service = settings.service.clone();
        let registrar = Registrar::start(&client, settings.timing, move |it| trouble(&service, it));
        Self { settings, client, registrar, close_time, was_healthy: Cell::new(false) }
    }

    /// Checks and registers the instance until the future is dropped. Trouble with the cluster is
    /// reported and waited out.
    pub(super) async fn keep(&self) -> std::convert::Infallible {
        let instance = self.settings.instance(&self.address().await);
        let (is_healthy, verdicts) = watch::channel(false);
        let judge = async {
            match &self.settings.check {
                Some(check) => self.follow_checks(check, &instance, &is_healthy).await,
                None => self.register(&instance, &is_healthy),
            }
        };
        tokio::join!(judge, self.announce(&instance, verdicts));
        std::future::pending().await
    }

    /// Takes the entries out, and returns how long clients still need to move away.
    pub(super) async fn close(self) -> Duration {
        let Self { settings, registrar, close_time, was_healthy, .. } = self;
        let is_closed = registrar.close(close_time).await;
        if !was_healthy.get() {
            return Duration::ZERO;
        }
        let ttl = settings.timing.ttl_seconds;
        let failure = format!("could not deregister; the entry ends with its TTL of {ttl}s");
        say(&settings.service, if is_closed { "deregistered" } else { &failure });
        // The request may have been carried out without an answer.
        settings.drain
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
                        &format!("using the address {ip}: {why} (--address names another)"),
                    );
                    return ip.to_string();
                }
                Err(why) if !std::mem::replace(&mut is_reported, true) => {
                    trouble(service, &format!("cannot choose an address yet: {why}; trying again"));
                }
                Err(_) => {}
            }
            sleep(ADDRESS_PAUSE).await;
        }
    }

    async fn follow_checks(
        &self,
        check: &Check,
        instance: &Instance,
        is_healthy: &watch::Sender<bool>,
    ) {
        let Settings { service, port, interval, thresholds, .. } = self.settings;
        let (mut health, mut pause) = (Health::new(*thresholds), FIRST_PAUSE.min(*interval));
        let mut report_at = Some(Instant::now() + *interval * UNREPORTED_INTERVALS);
        loop {
            let began = Instant::now();
            let outcome = check.run(&instance.record.host, *port).await;
            match (health.record(outcome.is_ok()), &outcome) {
                (true, Ok(())) => {
                    report_at = None;
                    self.register(instance, is_healthy);
                }
                (true, Err(why)) => {
                    self.registrar.remove(OWNER);
                    is_healthy.send_replace(false);
                    say(service, &format!("deregistering, because the check fails: {why}"));
                }
                (false, Err(why)) if report_at.take_if(|at| *at <= began).is_some() => {
                    say(service, &format!("not registered yet, because the check fails: {why}"));
                }
                (false, _) => {}
            }
            pause = if outcome.is_ok() { *interval } else { pause };
            sleep_until(began + pause).await;
            pause = (pause * 2).min(*interval);
        }
    }

    fn register(&self, instance: &Instance, is_healthy: &watch::Sender<bool>) {
        match self.registrar.set(OWNER, self.settings.entries(instance)) {
            Ok(()) => {
                self.was_healthy.set(true);
                is_healthy.send_replace(true);
            }
            Err(error) => say(&self.settings.service, &format!("cannot register: {error}")),
        }
    }

    /// Says when the store has the entries. The registrar itself reports a refusal.
    async fn announce(&self, instance: &Instance, mut verdicts: watch::Receiver<bool>) {
        while verdicts.changed().await.is_ok() {
            let is_stored = self.registrar.settled().await.is_ok();
            if is_stored && *verdicts.borrow() && matches!(verdicts.has_changed(), Ok(false)) {
                let text = format!("registered {} as {}", instance.endpoint(), instance.id);
                say(&instance.service, &text);
            }
        }
    }
}

/// Prints a line on standard error, which the process of the instance uses too.
pub(super) fn say(service: &str, text: &str) {
    cli::note(&format!("etcdctl: service {service}: {text}"));
}

fn trouble(service: &str, text: &str) {
    say(service, text);
    if let Some(hint) = advice::of_refusal(text).or_else(|| connection_hint(text, TlsFlags::V3)) {
        cli::hint(&hint);
    }
}
