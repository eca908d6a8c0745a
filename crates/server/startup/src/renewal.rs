//! Notices renewed certificates and keys also while nobody connects, and warns before they expire.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use config::{Config, Security, SelfSigned};
use frontend::http::Families;
use tls::{Acceptor, Alpn, ServerSettings, TlsError};

use crate::error::StartError;

/// How often the files are checked for changes.
const INTERVAL: Duration = Duration::from_secs(1);
const DAY_SECONDS: f64 = 86_400.0;
/// From so many days before a certificate expires, there is a warning every day.
const WARN_DAYS: f64 = 30.0;

/// Reads the certificates and keys that the settings name, and writes nothing.
///
/// # Errors
/// Why a start would refuse them.
pub fn check_files(config: &Config) -> Result<(), StartError> {
    let Security { clients, peers, to_peers, self_signed, .. } = &config.security;
    let is_given =
        |it: &&ServerSettings| !self_signed.iter().any(|made| it.cert.starts_with(&made.directory));
    clients.iter().chain(peers).filter(is_given).try_for_each(|it| tls::server(it).map(drop))?;
    if !to_peers.skip_verify {
        tls::client(to_peers, Alpn::Http1)?;
    }
    crate::api_options::token_keys(&config.auth.tokens).map(drop)
}

/// Makes the self-signed certificates, and starts to watch the expiry of all.
pub(crate) fn prepare(security: &Security) -> Result<(), TlsError> {
    for SelfSigned { directory, hosts, years } in &security.self_signed {
        tls::self_signed(directory, hosts, *years)?;
    }
    let mut warned = BTreeMap::new();
    regularly(move || {
        for (file, days) in days_left().filter(|(_, days)| *days <= WARN_DAYS) {
            if warned.insert(file.clone(), days.floor()) != Some(days.floor()) {
                tracing::warn!(file, days_left = %days.floor(), "a certificate expires soon or has expired; replace the file");
            }
        }
        async {}
    });
    Ok(())
}

pub(crate) fn add_metrics(families: &mut Families) {
    let failures = f64::from(u32::try_from(tls::reload_failures()).unwrap_or(u32::MAX));
    families.counter(
        "etcd_tls_reload_failures_total",
        "Changed files that were unusable.",
        &[],
        failures,
    );
    for (file, days) in days_left() {
        let help = "Days until the first certificate of a file expires.";
        families.labelled_gauge("etcd_tls_certificate_days_left", help, &[("file", &file)], days);
    }
}

/// Returns the days until each certificate file in use expires; negative if it has.
fn days_left() -> impl Iterator<Item = (String, f64)> {
    tls::certificate_ends().into_iter().map(|(path, end)| {
        let left = end.duration_since(SystemTime::now());
        let seconds =
            left.map_or_else(|past| -past.duration().as_secs_f64(), |it| it.as_secs_f64());
        (path.display().to_string(), seconds / DAY_SECONDS)
    })
}

/// Reads the files of a listener, now and whenever they change.
pub(crate) fn acceptor(settings: &ServerSettings) -> Result<Acceptor, TlsError> {
    let acceptor = tls::server(settings)?;
    let watched = acceptor.clone();
    regularly(move || {
        let watched = watched.clone();
        async move { watched.refresh().await }
    });
    Ok(acceptor)
}

/// Repeats a check of files until the runtime ends.
pub(crate) fn regularly<F: Future + Send>(mut check: impl FnMut() -> F + Send + 'static) {
    tokio::spawn(async move {
        loop {
            tokio::time::sleep(INTERVAL).await;
            check().await;
        }
    });
}
