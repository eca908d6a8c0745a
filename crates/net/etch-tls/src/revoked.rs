//! Reads a file of certificate revocation lists, and looks up certificates in it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::error::TlsError;
use crate::files;
use crate::key_blocks::pem_blocks;
use crate::x509::{Certificate, revoked_serials};

/// Identifies a certificate. Serial numbers are unique only among those of one issuer.
pub(crate) struct Serial {
    issuer: Vec<u8>,
    number: Vec<u8>,
}

impl Serial {
    pub(crate) fn of(certificate: &Certificate) -> Self {
        Self { issuer: certificate.issuer.clone(), number: certificate.serial.clone() }
    }
}

/// The serial numbers in all lists of a file, by the name of their issuer.
#[derive(Default)]
pub(crate) struct Revoked(BTreeMap<Vec<u8>, BTreeSet<Vec<u8>>>);

impl Revoked {
    /// Reads any number of lists in PEM or DER format.
    pub(crate) fn read(path: &Path) -> Result<Self, TlsError> {
        let bytes = files::read(path)?;
        let mut revoked = Self::default();

        // Files that were joined with `cat` may have byte order marks, and lack line breaks.
        let text = String::from_utf8_lossy(&bytes).replace("-----BEGIN ", "\n-----BEGIN ");
        let labelled = text.matches("BEGIN X509 CRL").count() + text.matches("BEGIN CRL").count();
        let is_complete = if labelled == 0 {
            revoked.add(&bytes)
        } else {
            let blocks = pem_blocks(text.as_bytes());
            let lists = blocks.iter().filter(|(label, _)| label.ends_with("CRL"));
            let added: usize = lists.map(|(_, der)| usize::from(revoked.add(der))).sum();
            added >= labelled
        };

        if revoked.0.is_empty() {
            return Err(TlsError::BadRevocations(path.to_owned()));
        }
        // Go's etcd reads only the first list, so it runs with such a file. Refusing the file would
        // also keep the intact lists from taking effect.
        if !is_complete {
            tracing::error!(
                path = %path.display(),
                "a part of this CRL file is malformed, and revokes nothing; replace the file"
            );
        }
        Ok(revoked)
    }

    /// Adds consecutive DER lists. Returns false if one is malformed.
    fn add(&mut self, mut der: &[u8]) -> bool {
        while !der.trim_ascii().is_empty() {
            let Some(list) = revoked_serials(der) else { return false };
            self.0.entry(list.issuer.to_vec()).or_default().extend(list.serials);
            der = list.rest;
        }
        true
    }

    pub(crate) fn contains(&self, Serial { issuer, number }: &Serial) -> bool {
        match self.0.get(issuer) {
            // Another CA may have revoked its own certificate with the same number.
            Some(own) => own.contains(number),
            // etcd ignores the issuer, and some tools encode its name differently in a list.
            None => self.0.values().any(|other| other.contains(number)),
        }
    }
}
