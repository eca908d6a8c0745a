//! The settings of a v3 client.

use std::fmt;
use std::time::Duration;

#[cfg(feature = "tls")]
use tls::ClientSettings;

use crate::http_proxy::HttpProxy;

/// Default for the maximum size of a request, as in etcd's client: 2 MiB.
const REQUEST_MAX_BYTES: usize = 2 << 20;

/// The user who sends the requests.
#[derive(Clone, PartialEq, Eq)]
pub enum User {
    /// A name and password, which the client exchanges for an auth token.
    Password {
        /// Name of the user.
        name: String,
        /// Password.
        password: String,
    },
    /// An auth token from another source. It is never renewed.
    Token(String),
}

impl fmt::Debug for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Password { name, .. } => {
                f.debug_struct("Password").field("name", name).finish_non_exhaustive()
            }
            Self::Token(_) => f.debug_tuple("Token").finish_non_exhaustive(),
        }
    }
}

/// Settings of a [`super::Client`]. Start with [`Config::new`].
#[derive(Clone, Debug)]
pub struct Config {
    /// The members, as `HOST:PORT` or URLs.
    pub endpoints: Vec<String>,
    /// Whether to use TLS for an endpoint without a scheme, even if `tls` has no settings.
    pub is_tls_default: bool,
    /// The user; `None` for requests without a user.
    pub user: Option<User>,
    /// Connection timeout.
    pub dial_timeout: Duration,
    /// Keepalive time: how long a connection may receive nothing before the client pings the server. Minimum 10
    /// seconds.
    pub keep_alive_time: Duration,
    /// How long a connection may be silent after a ping before it is closed.
    pub keep_alive_timeout: Duration,
    /// Whether a connection without calls is pinged, too.
    pub pings_while_idle: bool,
    /// The flow-control window that all calls to one member share. Each watch, snapshot and search
    /// has its own window of this size, but at most 1 MiB.
    pub unread_max_bytes: u32,
    /// Maximum size of a request, in bytes.
    pub request_max_bytes: usize,
    /// Maximum size of a response, in bytes.
    pub response_max_bytes: usize,
    /// The trusted CAs, and the client's own certificate.
    #[cfg(feature = "tls")]
    pub tls: ClientSettings,
    /// The HTTP proxy, and the connections for which it is used.
    pub http_proxy: HttpProxy,
}

impl Config {
    /// Returns the default settings of etcd's client, without a user.
    #[must_use]
    pub fn new(endpoints: Vec<String>) -> Self {
        Self {
            endpoints,
            is_tls_default: false,
            user: None,
            dial_timeout: Duration::from_secs(2),
            keep_alive_time: Duration::from_secs(2),
            keep_alive_timeout: Duration::from_secs(6),
            pings_while_idle: false,
            unread_max_bytes: 8 << 20,
            request_max_bytes: REQUEST_MAX_BYTES,
            response_max_bytes: usize::MAX,
            #[cfg(feature = "tls")]
            tls: ClientSettings::default(),
            http_proxy: HttpProxy::default(),
        }
    }
}
