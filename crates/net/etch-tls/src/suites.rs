//! TLS versions and cipher suites, with the names used in etcd's flags.

use rustls::{CipherSuite, SupportedCipherSuite, SupportedProtocolVersion, version};

use crate::error::TlsError;

/// A TLS version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// `TLS1.2`.
    Tls12,
    /// `TLS1.3`.
    Tls13,
}

impl Version {
    /// Parses the name of a version.
    ///
    /// # Errors
    /// [`TlsError::UnknownVersion`].
    pub fn parse(name: &str) -> Result<Self, TlsError> {
        match name {
            "TLS1.2" => Ok(Self::Tls12),
            "TLS1.3" => Ok(Self::Tls13),
            _ => Err(TlsError::UnknownVersion(name.to_owned())),
        }
    }

    /// Returns the name of the version, as used in etcd's flags.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Tls12 => "TLS1.2",
            Self::Tls13 => "TLS1.3",
        }
    }

    pub(crate) fn between(min: Self, max: Self) -> Vec<&'static SupportedProtocolVersion> {
        let all = [(Self::Tls13, &version::TLS13), (Self::Tls12, &version::TLS12)];
        let wanted = all.into_iter().filter(|(version, _)| (min..=max).contains(version));
        wanted.map(|(_, version)| version).collect()
    }
}

/// The supported suites of TLS 1.2, with Go's names. Those of TLS 1.3 are always enabled.
const OFFERED: [(&str, CipherSuite); 8] = [
    (
        "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    (
        "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
        CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256),
    ("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", CipherSuite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384),
    (
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
    (
        "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
        CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ),
];

/// Other names that Go knows: old suites, which are not supported, and those of TLS 1.3, which
/// cannot be chosen.
const KNOWN: [&str; 18] = [
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
];

/// Checks the names of cipher suites.
///
/// # Errors
/// [`TlsError::UnknownSuite`] for the first name that Go does not know either;
/// [`TlsError::NoSuite`] if no supported suite of TLS 1.2 is left.
pub fn check(names: &[String]) -> Result<(), TlsError> {
    let is_offered = |name: &String| OFFERED.iter().any(|(known, _)| known == name);
    let is_known = |name: &String| is_offered(name) || KNOWN.contains(&name.as_str());
    if let Some(name) = names.iter().find(|name| !is_known(name)) {
        return Err(TlsError::UnknownSuite(name.clone()));
    }
    if !names.is_empty() && !names.iter().any(is_offered) {
        let supported: Vec<&str> = OFFERED.iter().map(|(name, _)| *name).collect();
        return Err(TlsError::NoSuite(names.join(","), supported.join(",")));
    }
    Ok(())
}

/// Keeps only the given suites of TLS 1.2, or all if none is given.
pub(crate) fn choose(suites: &mut Vec<SupportedCipherSuite>, names: &[String]) {
    let is_named = |suite: CipherSuite| {
        OFFERED.iter().any(|(name, known)| *known == suite && names.iter().any(|n| n == name))
    };
    suites.retain(|suite| names.is_empty() || suite.tls13().is_some() || is_named(suite.suite()));
}
