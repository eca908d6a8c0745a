//! Refuses TLS endpoints in a build without the feature `tls`.

use super::{Dialer, Io, Stream};
use crate::{Endpoint, Failure, Fault};

const NO_TLS: &str = "TLS endpoints need the feature `tls` of etch-client";

/// There are no TLS settings in this build.
#[derive(Clone)]
pub(crate) struct Tls;

impl Tls {
    pub(crate) fn is_configured(&self) -> bool {
        false
    }

    #[cfg(feature = "v2")]
    pub(crate) fn for_waiting_member(&self) -> Self {
        Self
    }
}

impl Dialer {
    /// Fails if an endpoint needs TLS.
    pub(crate) fn check(&self, endpoints: &[Endpoint]) -> Result<(), String> {
        if endpoints.iter().any(Endpoint::is_tls) { Err(NO_TLS.to_owned()) } else { Ok(()) }
    }

    pub(super) async fn handshake(&self, _: Box<dyn Io>, _: &str) -> Result<Stream, Failure> {
        Err(Failure::Tls(Fault::Tls.saying(NO_TLS)))
    }
}
