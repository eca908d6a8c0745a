//! The trusted CA certificates.
//!
//! Owns:       the CA certificates of a file or of the system, and the search for a chain from a
//!             certificate to one of them.
//! Invariants: each certificate of a chain is signed by the next one, and the last one is trusted.
//! Source:     Go `crypto/x509` (Certificate.Verify). Unlike `webpki`, it also trusts a certificate
//!             that is itself in the CA file, and certificates of version 1.

use std::path::Path;
use std::sync::Arc;

use rustls::RootCertStore;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_parser::prelude::{FromDer, X509Certificate, X509Version};

use crate::error::TlsError;
use crate::files;

/// Trusted certificates.
#[derive(Debug)]
pub(crate) struct Authorities {
    trusted: Vec<Authority>,
    store: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
struct Authority {
    certificate: CertificateDer<'static>,
    /// The encoded subject of the certificate, to find the certificate without parsing all others.
    subject: Vec<u8>,
}

impl Authority {
    /// Returns whether the certificate may sign others. A certificate that may not is still trusted
    /// itself.
    fn may_sign(&self) -> bool {
        parse(&self.certificate).is_some_and(|parsed| parsed.is_ca() || is_version_1(&parsed))
    }

    /// Returns whether the certificate may sign certificates for all names. If it may sign only for
    /// some names, `webpki` has to check them.
    fn signs_anything(&self) -> bool {
        let parsed = parse(&self.certificate);
        parsed.is_some_and(|parsed| matches!(parsed.name_constraints(), Ok(None)))
    }
}

/// The side that presents the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Server,
    Client,
}

impl Authorities {
    /// Reads the trusted certificates from a file.
    pub(crate) fn from_file(
        path: &Path,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<Self, TlsError> {
        let authorities = Self::new(files::certificates(path)?, algorithms);
        if authorities.trusted.is_empty() {
            return Err(TlsError::NoAuthority(path.to_owned()));
        }
        Ok(authorities)
    }

    /// Returns the certificates trusted by the system; possibly none.
    pub(crate) fn of_system(algorithms: WebPkiSupportedAlgorithms) -> Self {
        let found = rustls_native_certs::load_native_certs();
        for error in &found.errors {
            tracing::debug!(%error, "failed to read certificates of the system");
        }
        Self::new(found.certs, algorithms)
    }

    fn new(
        certificates: Vec<CertificateDer<'static>>,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Self {
        let trusted = certificates.into_iter().filter_map(|certificate| {
            let subject = parse(&certificate)?.subject().as_raw().to_vec();
            Some(Authority { certificate, subject })
        });
        let trusted: Vec<Authority> = trusted.collect();
        // `webpki` would treat every certificate in this store as a CA, so the store contains only
        // those that may sign others.
        let signers = trusted.iter().filter(|one| one.may_sign());
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(signers.map(|one| one.certificate.clone()));
        Self { trusted, store: Arc::new(store), algorithms }
    }

    /// Returns the certificates that may sign others, for `rustls`; possibly none.
    pub(crate) fn store(&self) -> &Arc<RootCertStore> {
        &self.store
    }

    /// Returns whether Go would accept a certificate that `webpki` refuses: one that is itself
    /// trusted; one that could also sign others; or one of version 1, which `openssl x509 -req`
    /// creates by default and which has no extensions.
    pub(crate) fn accepts_like_go(
        &self,
        certificate: &CertificateDer<'_>,
        purpose: Purpose,
        now: UnixTime,
    ) -> bool {
        let Some(parsed) = parse(certificate) else { return false };
        let seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        let (from, until) = (parsed.validity().not_before, parsed.validity().not_after);
        if seconds < from.timestamp() || seconds > until.timestamp() || !may_serve(&parsed, purpose)
        {
            return false;
        }
        let is_odd = is_version_1(&parsed) || parsed.is_ca();
        self.trusted.iter().any(|one| one.certificate == *certificate)
            || (is_odd && self.signer_of(&parsed).is_some_and(Authority::signs_anything))
    }

    /// Returns the common names in the chain from the presented certificate to the trusted one,
    /// starting with the name in the presented certificate.
    pub(crate) fn names(&self, presented: &[CertificateDer<'_>]) -> Vec<String> {
        let parsed: Vec<X509Certificate<'_>> = presented.iter().filter_map(parse).collect();
        let mut seen = vec![false; parsed.len()];
        let path = if parsed.is_empty() { None } else { self.path(&parsed, 0, &mut seen) };
        path.unwrap_or_default()
    }

    /// Finds the chain from a certificate to a trusted one. Each certificate is tried only once: if
    /// it does not lead to a trusted one at first, it never does.
    fn path(
        &self,
        presented: &[X509Certificate<'_>],
        at: usize,
        seen: &mut [bool],
    ) -> Option<Vec<String>> {
        seen[at] = true;
        let here = &presented[at];
        // A missing name stays in the list as an empty one. Otherwise the name of a CA would come
        // first, and count as that of the client.
        let own = std::iter::once(common_name(here).unwrap_or_default());
        if self.trusted.iter().any(|one| *one.certificate == *here.as_raw()) {
            return Some(own.collect());
        }
        if let Some(signer) = self.signer_of(here) {
            return Some(own.chain(common_name(&parse(&signer.certificate)?)).collect());
        }
        for next in 0..presented.len() {
            if seen[next] || !self.is_signed_by(here, &presented[next]) {
                continue;
            }
            if let Some(rest) = self.path(presented, next, seen) {
                return Some(own.chain(rest).collect());
            }
        }
        None
    }

    fn signer_of(&self, certificate: &X509Certificate<'_>) -> Option<&Authority> {
        let issuer = certificate.issuer().as_raw();
        self.trusted.iter().filter(|one| one.subject == issuer && one.may_sign()).find(|one| {
            parse(&one.certificate).is_some_and(|signer| self.is_signed_by(certificate, &signer))
        })
    }

    fn is_signed_by(&self, certificate: &X509Certificate<'_>, by: &X509Certificate<'_>) -> bool {
        let kind = certificate.signature_algorithm.algorithm.as_bytes();
        let key = &by.public_key().subject_public_key.data;
        let signature = &certificate.signature_value.data;
        // The ID of an algorithm consists of tag, length, object identifier and parameters.
        let is_kind = |id: &[u8]| id.get(2..).is_some_and(|id| id.starts_with(kind));
        certificate.issuer().as_raw() == by.subject().as_raw()
            && self.algorithms.all.iter().any(|algorithm| {
                is_kind(algorithm.signature_alg_id().as_ref())
                    && algorithm
                        .verify_signature(key, certificate.tbs_certificate.as_ref(), signature)
                        .is_ok()
            })
    }
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}

fn is_version_1(certificate: &X509Certificate<'_>) -> bool {
    certificate.version() == X509Version::V1
}

/// Returns whether a certificate may be used for a purpose. A certificate that lists no purposes
/// may be used for all.
fn may_serve(certificate: &X509Certificate<'_>, purpose: Purpose) -> bool {
    let Ok(usage) = certificate.extended_key_usage() else { return false };
    usage.is_none_or(|usage| {
        let usage = usage.value;
        usage.any || if purpose == Purpose::Client { usage.client_auth } else { usage.server_auth }
    })
}

/// Returns the last common name in a certificate, like Go.
pub(crate) fn common_name(certificate: &X509Certificate<'_>) -> Option<String> {
    let names = certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok());
    names.last().map(str::to_owned)
}
