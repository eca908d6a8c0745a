//! Startup errors.

use std::io;

/// The reason why a proxy cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A flag has a wrong value, or contradicts another.
    #[error("{0}")]
    Setting(String),
    /// The proxy cannot listen on this address.
    #[error("listen tcp {0}")]
    Listen(String, #[source] io::Error),
    /// Threads or signal handlers cannot be set up.
    #[error("prepare the process")]
    Process(#[source] io::Error),
    /// The TLS settings cannot be used.
    #[error(transparent)]
    Tls(#[from] tls::TlsError),
    /// The domain has no SRV records.
    #[error(transparent)]
    Discovery(#[from] etch_client::SrvError),
    /// The endpoints, or the certificates for them, cannot be used.
    #[error(transparent)]
    Client(#[from] etch_client::Error),
}
