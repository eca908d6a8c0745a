//! Reads PEM files.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::error::TlsError;

/// Reads a whole file.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, TlsError> {
    std::fs::read(path).map_err(|error| TlsError::open(path, error))
}

/// Returns all well-formed certificates of a file.
pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let bytes = read(path)?;
    Ok(CertificateDer::pem_slice_iter(&bytes).filter_map(Result::ok).collect())
}

/// Returns when the first of the certificates in a regular file expires.
pub(crate) fn end(path: &Path) -> Option<SystemTime> {
    let end = |der: &CertificateDer<'_>| {
        Some(X509Certificate::from_der(der).ok()?.1.validity().not_after.to_datetime().into())
    };
    path.is_file().then(|| certificates(path).ok()?.iter().filter_map(end).min())?
}

/// Refuses a half-written file, whose first blocks would pass for the whole.
pub(crate) fn check_complete(path: &Path) -> Result<(), TlsError> {
    let text = String::from_utf8_lossy(&read(path)?).into_owned();
    if text.matches("-----BEGIN").count() > text.matches("-----END").count() {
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
    let chain = certificates(cert)?;
    let Some(first) = chain.first() else { return Err(TlsError::NoCertificate) };
    let key = PrivateKeyDer::from_pem_slice(&read(key)?).map_err(|_| TlsError::NoKey)?;
    let key = provider.key_provider.load_private_key(key).map_err(|_| TlsError::BadKey)?;
    // `CertifiedKey::keys_match` does not support certificates of version 1.
    let (_, parsed) =
        X509Certificate::from_der(first).map_err(|_| TlsError::BadCertificate(cert.to_owned()))?;
    if key.public_key().is_some_and(|public| public.as_ref() != parsed.public_key().raw) {
        return Err(TlsError::Mismatch);
    }
    Ok(CertifiedKey::new(chain, key))
}

/// Returns the cryptography library used by all settings of this crate.
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}
