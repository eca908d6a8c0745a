//! Reports what a member uses each of its certificate files for.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use config::Security;
use runtime::{Certificate, Certificates};

use crate::client_certificates;

/// Returns a function that lists the certificates of these settings as they are loaded at the time,
/// and those of connected clients.
pub(crate) fn lister(security: &Security) -> impl Fn() -> Certificates + use<> {
    let clients = security.clients.as_ref();
    let peers = security.peers.as_ref();
    let files = [
        ("client", clients.map(|settings| settings.cert.clone())),
        ("client CA", clients.and_then(|settings| settings.trusted_ca.clone())),
        ("peer", peers.map(|settings| settings.cert.clone())),
        ("peer", security.to_peers.cert.clone()),
        ("peer CA", security.to_peers.ca.clone()),
    ];
    let mut files: Vec<(&str, PathBuf)> =
        files.into_iter().filter_map(|(purpose, path)| Some((purpose, path?))).collect();

    // Incoming and outgoing peer connections usually use the same certificate.
    files.dedup();

    move || {
        let ends = tls::certificate_expiries();
        let loaded =
            |(purpose, path): &(&str, PathBuf)| Some(describe(purpose, path, ends.get(path)?));
        let own = files.iter().filter_map(loaded).collect();
        Certificates { own, of_clients: client_certificates::due() }
    }
}

fn describe(purpose: &str, path: &Path, end: &tls::CertificateEnd) -> Certificate {
    let file_name = || path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let since_1970 = end.at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Certificate {
        purpose: purpose.to_owned(),
        name: if end.name.is_empty() { file_name() } else { end.name.clone() },
        ends_unix_ms: i64::try_from(since_1970.as_millis()).unwrap_or(i64::MAX),
    }
}
