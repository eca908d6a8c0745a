//! The certificates that a member reports to its clients and peers, but does not read itself.

use serde::{Deserialize, Serialize};

/// The certificates that a member reports.
#[derive(Clone, Debug, Default)]
pub struct Certificates {
    /// Those that the member has loaded.
    pub own: Vec<Certificate>,
    /// Those of connected clients that are due for renewal.
    pub of_clients: Vec<Certificate>,
}

/// A connected client's certificate, or the one in a member's file that expires first.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Certificate {
    /// `client`, `peer`, `client CA` or `peer CA`. Empty for a connected client.
    pub purpose: String,
    /// The common name, or the name of the file if there is none.
    pub name: String,
    /// When it expires, in milliseconds since 1970.
    pub ends_unix_ms: i64,
}

/// Returns the certificates that are in use now, without blocking.
pub(crate) type Lister = Box<dyn Fn() -> Certificates + Send + Sync>;
