//! Reads PEM files.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::SystemTime;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;

use crate::error::TlsError;
use crate::key_blocks::{CERTIFICATE, Part, certificates_in, parts, pem_blocks};
use crate::x509::{Authorities, Certificate, Outline};

/// Reads a whole file. The content of a pipe is remembered, because it can be read only once.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    static PIPES: Mutex<BTreeMap<PathBuf, (u64, Vec<u8>)>> = Mutex::new(BTreeMap::new());
    let read = || std::fs::read(path).map_err(|error| TlsError::open(path, error));
    let Some(pipe) = path.metadata().ok().filter(|it| !it.is_file()) else { return read() };
    let mut pipes = PIPES.lock().unwrap_or_else(PoisonError::into_inner);
    if pipes.get(path).is_none_or(|(inode, _)| *inode != pipe.ino()) {
        pipes.insert(path.to_owned(), (pipe.ino(), read()?));
    }
    Ok(pipes[path].1.clone())
}

/// Returns all well-formed certificates of a file.
pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    Ok(certificates_in(&read(path)?))
}

fn parse(all: &[CertificateDer<'_>]) -> Vec<Certificate> {
    all.iter().filter_map(|der| Certificate::parse(der)).collect()
}

/// Returns the trusted certificates: those of a file, or else those of the system, possibly none.
pub(crate) fn authorities(path: Option<&Path>) -> Result<Authorities, TlsError> {
    let Some(path) = path else {
        let found = rustls_native_certs::load_native_certs();
        for error in &found.errors {
            tracing::debug!(%error, "failed to read system CA certificates");
        }
        return Ok(Authorities::new(parse(&found.certs)));
    };
    authorities_in(&read(path)?, path)
}

/// Returns the trusted certificates in `pem`, which errors call `path`.
pub(crate) fn authorities_in(pem: &[u8], path: &Path) -> Result<Authorities, TlsError> {
    // etcd trusts a certificate under any label, such as `X509 CERTIFICATE`.
    let blocks = pem_blocks(pem).into_iter();
    let found =
        blocks.filter(|(label, der)| label == CERTIFICATE || Certificate::parse(der).is_some());
    let found: Vec<_> = found.map(|(_, der)| der.into()).collect();
    let trusted = parse(&found);
    match (trusted.len(), found.len() - trusted.len()) {
        (0, 0) => return Err(TlsError::NoAuthority(path.to_owned())),
        (0, _) => return Err(TlsError::BadCertificate(path.to_owned())),
        (_, 0) => {}
        (_, count) => tracing::warn!(
            path = %path.display(),
            count,
            "CA certificates are malformed or have unsupported keys, and are not trusted; \
             replace them"
        ),
    }
    Ok(Authorities::new(trusted))
}

/// When a certificate expires. Values are ordered by expiry time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CertificateEnd {
    /// The last moment at which it is valid.
    pub at: SystemTime,
    /// Its common name; empty if it has none.
    pub name: String,
}

impl CertificateEnd {
    /// Returns the earliest expiry among these certificates.
    #[must_use]
    pub fn first_of(certificates: &[CertificateDer<'_>]) -> Option<Self> {
        let end = |der: &CertificateDer<'_>| {
            let outline = Outline::parse(der)?;
            let at = chrono::DateTime::from_timestamp(outline.not_after()?, 0)?.into();
            Some(Self { at, name: outline.common_name().unwrap_or_default() })
        };
        certificates.iter().filter_map(end).min()
    }
}

/// Returns the earliest expiry among the certificates in a regular file.
pub(crate) fn end(path: &Path) -> Option<CertificateEnd> {
    path.is_file().then(|| CertificateEnd::first_of(&certificates(path).ok()?))?
}

/// Returns the common name of the first certificate in a PEM file, or `None` if it has none or
/// cannot be read.
#[must_use]
pub fn common_name(path: &Path) -> Option<String> {
    Outline::parse(certificates(path).ok()?.first()?)?.common_name()
}

/// Refuses a half-written file, whose first blocks could be mistaken for the whole file.
pub(crate) fn check_complete(path: &Path) -> Result<(), TlsError> {
    if parts(&read(path)?).iter().any(|part| matches!(part, Part::Malformed { has_end: false })) {
        return Err(TlsError::Incomplete(path.to_owned()));
    }
    Ok(())
}

/// Reads a certificate with its chain and its key, and checks that they belong together.
pub(crate) fn identity(
    cert: &Path,
    key: &Path,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, TlsError> {
    // If one file has both, a second read could find the key of a renewed certificate.
    let chain = read(cert)?;
    let key = if key == cert { chain.clone() } else { read(key)? };
    identity_in(&chain, &key, cert, provider)
}

/// Like [`identity`], for PEM data. Errors call the chain `path`.
pub(crate) fn identity_in(
    chain: &[u8],
    key: &[u8],
    path: &Path,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, TlsError> {
    let chain = certificates_in(chain);
    let Some(first) = chain.first() else { return Err(TlsError::NoCertificate) };
    let key = crate::key_blocks::private_key(key)?;
    let key = provider.key_provider.load_private_key(key).map_err(|_| TlsError::BadKey)?;
    // `CertifiedKey::keys_match` does not support certificates of version 1.
    let own = Outline::parse(first).ok_or_else(|| TlsError::BadCertificate(path.to_owned()))?;
    if key.public_key().is_some_and(|public| *public != *own.public_key) {
        return Err(TlsError::Mismatch);
    }
    Ok(CertifiedKey::new(chain, key))
}

/// Returns the cryptography library used by all settings of this crate.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}
