//! Errors in the TLS settings, with Go's messages.

use std::io;
use std::path::{Path, PathBuf};

/// Why TLS cannot be configured.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("open {}: {}", path.display(), system_error_text(error))]
    Open {
        /// The file that cannot be read.
        path: PathBuf,
        /// The system's error. Its text is already part of this error's text, so it is not returned
        /// as the source as well.
        error: io::Error,
    },
    /// A certificate file contains no certificate.
    #[error("tls: failed to find any PEM data in certificate input")]
    NoCertificate,
    /// A key file contains no private key.
    #[error("tls: failed to find any PEM data in key input")]
    NoKey,
    /// A certificate is malformed.
    #[error("x509: malformed certificate in {}", .0.display())]
    BadCertificate(PathBuf),
    /// A key is malformed, or of a type that cannot sign.
    #[error("tls: failed to parse private key")]
    BadKey,
    /// The certificate does not belong to the key.
    #[error("tls: private key does not match public key")]
    Mismatch,
    /// Only one of certificate file and key file was given.
    #[error("KeyFile and CertFile must both be present[key: {}, cert: {}]", key.display(), cert.display())]
    OnlyOne {
        /// Path of the key file; empty if it was not given.
        key: PathBuf,
        /// Path of the certificate file; empty if it was not given.
        cert: PathBuf,
    },
    /// A CA file has no usable certificate, so no certificate could ever be accepted.
    #[error("tls: no certificate in CA file {}", .0.display())]
    NoAuthority(PathBuf),
    /// A file ends in the middle of a PEM block.
    #[error("{} is incomplete", .0.display())]
    Incomplete(PathBuf),
    /// Both allowed common names and allowed host names were given.
    #[error("AllowedCNs and AllowedHostnames are mutually exclusive")]
    NamesAndHosts,
    /// A self-signed certificate cannot be made.
    #[error("generate a self-signed certificate")]
    Generate(#[from] rcgen::Error),
    /// A revocation list is malformed.
    #[error("x509: malformed CRL in {}", .0.display())]
    BadRevocations(PathBuf),
    /// A file has a malformed revocation list beside intact ones.
    #[error("a part of the CRL file {} is malformed, and revokes nothing; replace the file", .0.display())]
    PartialRevocations(PathBuf),
    /// The name of a cipher suite is unknown.
    #[error("unexpected TLS cipher suite {0:?}")]
    UnknownSuite(String),
    /// None of the cipher suites is supported.
    #[error("none of the TLS cipher suites {0} is supported; use one of {1}")]
    NoSuite(String, String),
    /// The TLS version is unknown or not supported.
    #[error("unexpected TLS version {0:?} (must be one of: TLS1.2, TLS1.3)")]
    UnknownVersion(String),
    /// The minimum version is higher than the maximum.
    #[error("min version ({min}) is greater than max version ({max})")]
    Versions {
        /// Lowest version.
        min: &'static str,
        /// Highest version.
        max: &'static str,
    },
    /// Cipher suites were given, but they can be chosen only for TLS 1.2.
    #[error("cipher suites cannot be configured when only TLS1.3 is enabled")]
    SuitesWithoutUse,
    /// `rustls` refuses the combination of settings.
    #[error("set up tls")]
    Setup(#[from] rustls::Error),
}

impl TlsError {
    pub(crate) fn open(path: &Path, error: io::Error) -> Self {
        Self::Open { path: path.to_owned(), error }
    }
}

/// Returns the system's error message as Go writes it: without the number that Rust adds, and in
/// lower case.
fn system_error_text(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or_default();
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_lowercase().chain(letters).collect())
}
