//! A client's certificates in memory.

use std::fmt;

/// PEM data that takes the place of files in [`crate::ClientSettings`]. It is never reloaded.
#[derive(Clone, Default)]
pub struct Pem {
    pub(crate) ca: Option<Vec<u8>>,
    /// The certificate chain and its private key.
    pub(crate) identity: Option<(Vec<u8>, Vec<u8>)>,
}

impl Pem {
    /// Trusts only these CA certificates.
    #[must_use]
    pub fn ca(self, certificates: impl Into<Vec<u8>>) -> Self {
        Self { ca: Some(certificates.into()), ..self }
    }

    /// Presents this certificate chain, leaf first, to servers.
    #[must_use]
    pub fn identity(self, chain: impl Into<Vec<u8>>, key: impl Into<Vec<u8>>) -> Self {
        Self { identity: Some((chain.into(), key.into())), ..self }
    }

    /// Whether neither CAs nor an identity are set.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ca.is_none() && self.identity.is_none()
    }
}

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pem")
            .field("has_ca", &self.ca.is_some())
            .field("has_identity", &self.identity.is_some())
            .finish()
    }
}
