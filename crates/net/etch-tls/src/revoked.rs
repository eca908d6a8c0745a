//! Reads a file of certificate revocation lists, and looks up certificates in it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::error::TlsError;
use crate::files;
use crate::key_blocks::{END, Part, parts};
use crate::x509::{Certificate, revoked_serials};

/// The length of a full line in a PEM block.
const PEM_LINE: usize = 64;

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
        let (revoked, is_complete) = Self::read_intact(path)?;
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

    /// Returns the intact lists of a file, and whether nothing else in it may be a list.
    fn read_intact(path: &Path) -> Result<(Self, bool), TlsError> {
        let mut revoked = Self::default();
        let rest = revoked.add_der(&files::read(path)?);

        let mut is_complete = true;
        for part in parts(&rest) {
            is_complete &= revoked.add_pem(&part);
        }

        if revoked.0.is_empty() {
            return Err(TlsError::BadRevocations(path.to_owned()));
        }
        Ok((revoked, is_complete))
    }

    /// Adds the DER lists at any position. Returns the bytes around them.
    fn add_der(&mut self, mut bytes: &[u8]) -> Vec<u8> {
        let mut others = Vec::new();
        while let Some((first, rest)) = bytes.split_first() {
            if let Some(list) = revoked_serials(bytes) {
                self.0.entry(list.issuer.to_vec()).or_default().extend(list.serials);
                bytes = list.rest;
            } else {
                others.push(*first);
                bytes = rest;
            }
        }
        others
    }

    /// Adds a part of PEM data. Returns false if a list may be lost.
    fn add_pem(&mut self, part: &Part) -> bool {
        match part {
            // Files that were joined with `cat` may lack line breaks, so a list counts anywhere.
            Part::Block { label, der, .. } => {
                label.ends_with("CERTIFICATE")
                    || label.ends_with("KEY")
                    || (!der.is_empty() && self.add_der(der).trim_ascii().is_empty())
            }
            Part::Malformed { .. } => false,
            Part::Text(text) => is_comment(text),
        }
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

/// Whether text outside the blocks is harmless, like that of `openssl crl -text`. The remains of a
/// list have control characters, a marker, or a line of Base64.
fn is_comment(text: &str) -> bool {
    let mut words = text.split(|it: char| !it.is_ascii_alphanumeric() && !"+/".contains(it));
    let is_digest = |word: &str| word.chars().all(|it| it.is_ascii_hexdigit());
    !text.contains(|it: char| it.is_ascii_control() && !it.is_whitespace())
        && !text.contains(END)
        && words.all(|word| word.len() < PEM_LINE || is_digest(word))
}

/// Checks that all of a CRL file can be read.
///
/// # Errors
/// The file is missing, or a part of it is malformed.
pub fn check_revocations(path: &Path) -> Result<(), TlsError> {
    let (_, is_complete) = Revoked::read_intact(path)?;
    if is_complete { Ok(()) } else { Err(TlsError::PartialRevocations(path.to_owned())) }
}
