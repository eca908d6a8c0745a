//! Notices renewed certificates and keys even while nobody connects, and warns before they expire.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime};

use config::{Config, Security, SelfSigned};
use frontend::http::Families;
use parking_lot::{Mutex, MutexGuard};
use tls::{Acceptor, Alpn, ServerSettings, TlsError, Watched};
use tokio::sync::watch;

use crate::error::StartError;

/// How often the files are checked for changes.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often the expiry of certificates is checked while no file changes.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);
const DAY_SECONDS: f64 = 86_400.0;
/// A warning is logged daily, starting this many days before a certificate expires.
const WARN_DAYS: f64 = 30.0;

/// The files of all TLS settings, token keys and the join secret. One thread checks them all: a check
/// blocks, and a task would wake several threads each time.
static FILES: LazyLock<Files> = LazyLock::new(|| {
    if let Err(error) = std::thread::Builder::new().name("tls-files".into()).spawn(watch_files) {
        tracing::error!(%error, "failed to start the thread that watches for renewed certificates");
    }
    Files { stamps: Mutex::default(), changed: watch::Sender::new(()) }
});

struct Files {
    /// `None` until the thread has looked at a file.
    stamps: Mutex<BTreeMap<PathBuf, Option<Stamp>>>,
    changed: watch::Sender<()>,
}

/// The metadata that differs after a file is changed or replaced; all zeros if the file is missing.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    length: u64,
    changed_seconds: i64,
    changed_nanoseconds: i64,
}

impl Files {
    fn stamps(&self) -> MutexGuard<'_, BTreeMap<PathBuf, Option<Stamp>>> {
        self.stamps.lock()
    }
}

/// Reads the certificates, keys and credentials that the settings name, and writes nothing.
///
/// # Errors
/// Why a start would refuse them.
pub fn check_files(config: &Config) -> Result<(), StartError> {
    let Security { clients, peers, to_peers, self_signed, .. } = &config.security;

    // Self-signed certificates are skipped, because only a start creates them.
    for settings in clients.iter().chain(peers) {
        let is_self_signed =
            self_signed.iter().any(|made| settings.cert.starts_with(&made.directory));
        if !is_self_signed {
            tls::server(settings)?;
        }
    }
    if !to_peers.skip_verify {
        tls::client(to_peers, Alpn::Http1)?;
    }

    crate::secrets::Secrets::read(config)?;
    if let Some(archive) = &config.archive {
        // This reads the AWS settings, and sends no request.
        stores::open(&archive.location, Duration::ZERO).map_err(StartError::Archive)?;
    }
    crate::api_options::token_keys(&config.tokens).map(drop)
}

/// Creates the self-signed certificates.
pub(crate) fn prepare(security: &Security) -> Result<(), TlsError> {
    for SelfSigned { directory, hosts, years } in &security.self_signed {
        tls::self_signed(directory, hosts, *years)?;
    }
    Ok(())
}

/// Warns of certificates that expire soon, for as long as the runtime runs.
async fn watch_expiry(mut changed: watch::Receiver<()>) {
    let mut warned = BTreeMap::new();
    loop {
        drop(tokio::time::timeout(EXPIRY_INTERVAL, changed.changed()).await);
        // Give changed files time to be reloaded.
        tokio::time::sleep(INTERVAL).await;

        // Warn once for each number of days that a file has left.
        for (file, days) in days_left().filter(|(_, days)| *days <= WARN_DAYS) {
            let days_left = days.floor();
            let last_warned = warned.insert(file.clone(), days_left);
            if last_warned != Some(days_left) {
                tracing::warn!(
                    file,
                    %days_left,
                    "a certificate expires soon or has expired; replace the file"
                );
            }
        }
    }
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
    tls::certificate_expiries().into_iter().map(|(path, end)| {
        let seconds = match end.at.duration_since(SystemTime::now()) {
            Ok(left) => left.as_secs_f64(),
            Err(past) => -past.duration().as_secs_f64(),
        };
        (path.display().to_string(), seconds / DAY_SECONDS)
    })
}

/// Reads the files of a listener, now and whenever they change.
pub(crate) fn acceptor(settings: &ServerSettings) -> Result<Acceptor, TlsError> {
    let acceptor = tls::server(settings)?;
    let watched = acceptor.clone();
    let ServerSettings { cert, key, trusted_ca, revoked, .. } = settings;
    on_change([cert, key].into_iter().chain(trusted_ca).chain(revoked), move || {
        let watched = watched.clone();
        async move { watched.refresh().await }
    });
    Ok(acceptor)
}

/// Calls `renew` with each new value of `watched`, whose files are `paths`.
pub(crate) fn follow<'a, T: Send + Sync + 'static>(
    paths: impl Iterator<Item = &'a PathBuf>,
    watched: Watched<T>,
    renew: impl Fn(Arc<T>) + Send + Sync + 'static,
) {
    let refresh = Arc::new(move || {
        let has_changed = watched.refresh();
        if has_changed {
            renew(watched.value());
        }
    });
    on_change(paths, move || {
        let refresh = Arc::clone(&refresh);
        tokio::task::spawn_blocking(move || refresh())
    });
}

/// Calls `refresh` within [`INTERVAL`] of each change of the files, and occasionally without one.
pub(crate) fn on_change<'a, F: Future + Send>(
    paths: impl Iterator<Item = &'a PathBuf>,
    mut refresh: impl FnMut() -> F + Send + 'static,
) {
    let mut changed = FILES.changed.subscribe();
    let mut stamps = FILES.stamps();

    // The first call also starts the task that warns of expiring certificates.
    if stamps.is_empty() {
        tokio::spawn(watch_expiry(changed.clone()));
    }

    // The files start without a stamp, so the first check reports them as changed. Otherwise a
    // change made after the caller read the files could be missed.
    stamps.extend(paths.map(|path| (path.clone(), None)));
    tokio::spawn(async move {
        while changed.changed().await.is_ok() {
            refresh().await;
        }
    });
}

/// Checks all files at each interval, and notifies all subscribers if any file has changed.
fn watch_files() {
    loop {
        std::thread::sleep(INTERVAL);

        let mut has_changed = false;
        for (path, known) in &mut *FILES.stamps() {
            let current = Some(stamp(path));
            has_changed |= *known != current;
            *known = current;
        }
        if has_changed {
            FILES.changed.send_replace(());
        }
    }
}

fn stamp(path: &Path) -> Stamp {
    let Ok(metadata) = std::fs::metadata(path) else { return Stamp::default() };
    Stamp {
        inode: metadata.ino(),
        length: metadata.len(),
        changed_seconds: metadata.ctime(),
        changed_nanoseconds: metadata.ctime_nsec(),
    }
}
