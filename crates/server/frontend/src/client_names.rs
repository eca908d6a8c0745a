//! The names in a client's certificate.

use std::sync::Arc;

/// Common names in a client's verified certificate chain, starting with the client's own
/// certificate. With `--client-cert-auth`, each HTTP request on the client's connection carries
/// these names in its extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientNames(pub Arc<[String]>);
