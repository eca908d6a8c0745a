//! The URLs of members, in flags and in requests: a scheme with host and port, or a socket path.
//!
//! Source:     etcd's `types.NewURLs`; messages of Go's net/url seen on 3.5.1.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use crate::Url;

/// Scheme of an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scheme {
    /// TCP without TLS.
    Http,
    /// TLS over TCP.
    Https,
    /// Unix socket without TLS.
    Unix,
    /// TLS over a unix socket.
    Unixs,
}

impl Scheme {
    /// Returns the scheme of a URL, if it is one of these.
    #[must_use]
    pub fn of(url: &Url<'_>) -> Option<Self> {
        let all = [Self::Http, Self::Https, Self::Unix, Self::Unixs];
        all.into_iter().find(|scheme| url.scheme() == Some(scheme.as_str()))
    }

    /// Returns the scheme as written in a URL.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
            Self::Unix => "unix",
            Self::Unixs => "unixs",
        }
    }

    /// Returns whether the scheme uses TLS.
    #[must_use]
    pub fn is_tls(self) -> bool {
        matches!(self, Self::Https | Self::Unixs)
    }

    /// Returns whether the scheme uses a unix socket.
    #[must_use]
    pub fn is_unix(self) -> bool {
        matches!(self, Self::Unix | Self::Unixs)
    }
}

/// The URL of a listener or server. Sorted as text, as in etcd.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EndpointUrl {
    // This must be the first field, so that the derived `Ord` sorts URLs by their text.
    text: String,
    scheme: Scheme,
    host: String,
    port: u16,
    /// `host:port` as written, or the path of a socket.
    address: String,
}

/// Why a string is not a valid URL; the error messages are etcd's and Go's.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The text cannot be parsed as a URL.
    #[error("parse {input:?}: {reason}")]
    Syntax {
        /// The invalid text, without surrounding white space.
        input: String,
        /// Go's description of the error.
        reason: String,
    },
    /// The scheme is unknown or missing.
    #[error("URL scheme must be http, https, unix, or unixs: {0}")]
    Scheme(String),
    /// The port is missing.
    #[error("URL address does not have the form \"host:port\": {0}")]
    HostPort(String),
    /// There is a path, even if it is only a slash.
    #[error("URL must not contain a path: {0}")]
    Path(String),
    /// A unix URL has no socket path.
    #[error("URL must name a socket path: {0}")]
    Socket(String),
    /// The list of URLs is empty.
    #[error("no valid URLs given")]
    Empty,
}

/// Longest accepted URL in bytes. Host names have at most 253, socket paths at most 107 bytes.
/// A longer URL is refused with [`UrlError::Path`].
const URL_SIZE_MAX_BYTES: usize = 1024;

impl EndpointUrl {
    /// Parses one URL; surrounding white space is ignored.
    ///
    /// # Errors
    /// [`UrlError`] with etcd's message.
    pub fn parse(input: &str) -> Result<Self, UrlError> {
        let input = input.trim();
        let syntax = |reason| UrlError::Syntax { input: input.to_owned(), reason };
        let url = Url::parse(input).map_err(syntax)?;
        let scheme = Scheme::of(&url).ok_or_else(|| UrlError::Scheme(input.to_owned()))?;
        if input.len() > URL_SIZE_MAX_BYTES {
            return Err(UrlError::Path(input.to_owned()));
        }

        // As in etcd, user info, a query and a fragment are kept, and have no effect.
        let rest = &input[scheme.as_str().len()..];
        let text = format!("{}{}", scheme.as_str(), rest.strip_suffix('#').unwrap_or(rest));
        let address = format!("{}{}", url.host, url.path);

        // `unix://a.sock` is relative; `unix:///run/a.sock` and `unix:/run/a.sock` are absolute.
        if scheme.is_unix() {
            if address.is_empty() || !rest.starts_with(":/") {
                return Err(UrlError::Socket(input.to_owned()));
            }
            return Ok(Self { text, scheme, host: String::new(), port: 0, address });
        }

        // Only an address in brackets may contain a colon.
        let host = url.hostname();
        let is_one_host =
            !host.contains(['[', ']']) && (url.host.starts_with('[') || !host.contains(':'));
        let port = match url.port().filter(|_| is_one_host) {
            None => return Err(UrlError::HostPort(input.to_owned())),
            Some("") => Ok(0),
            Some(port) => port.parse().map_err(|_| format!("invalid port \":{port}\" after host")),
        };
        let port = port.map_err(syntax)?;
        if !url.path.is_empty() {
            return Err(UrlError::Path(input.to_owned()));
        }
        Ok(Self { text, scheme, host, port, address })
    }

    /// Checks the peer URLs in a request that adds or updates a member, and returns them as they
    /// are stored. Members before etcd 3.6 may be unable to apply a socket that is not named
    /// `host:port`, so such a URL needs `takes_paths`.
    ///
    /// # Errors
    /// The list is empty, or the first [`UrlError`] in it.
    pub fn check_peer_urls(texts: &[String], takes_paths: bool) -> Result<Vec<String>, UrlError> {
        let check = |text: &String| {
            let url = Self::parse(text)?;
            let is_path = url.address.contains('/') || !url.address.contains(':');
            if url.scheme.is_unix() && is_path && !takes_paths {
                return Err(UrlError::HostPort(text.trim().to_owned()));
            }
            Ok(url.text)
        };
        if texts.is_empty() { Err(UrlError::Empty) } else { texts.iter().map(check).collect() }
    }

    /// Parses a comma-separated list, sorts it as text and removes duplicates.
    ///
    /// # Errors
    /// The first [`UrlError`] of the list.
    pub fn parse_list(list: &str) -> Result<Vec<Self>, UrlError> {
        let mut urls = list.split(',').map(Self::parse).collect::<Result<Vec<_>, _>>()?;
        urls.sort();
        urls.dedup();
        Ok(urls)
    }

    /// Whether this is a TCP URL with port 0, for which the system chooses a free port.
    #[must_use]
    pub fn has_port_zero(&self) -> bool {
        self.port == 0 && !self.scheme.is_unix()
    }

    /// Replaces port 0 with `port`. Other URLs stay as they are.
    pub fn assign_port(&mut self, port: u16) {
        if self.has_port_zero() {
            let host = self.address.trim_end_matches(|it: char| it.is_ascii_digit());
            let address = format!("{host}{port}");
            self.text = format!("{}://{address}", self.scheme.as_str());
            (self.address, self.port) = (address, port);
        }
    }

    /// Builds the URL of a TCP address without TLS.
    #[must_use]
    pub fn http(address: IpAddr, port: u16) -> Self {
        let host = address.to_string();
        let address = SocketAddr::new(address, port).to_string();
        Self { text: format!("http://{address}"), scheme: Scheme::Http, host, port, address }
    }

    /// Returns the scheme.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// Returns the host without brackets; empty for unix sockets.
    #[must_use]
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns the port; 0 for unix sockets, and for a URL that ends with a colon.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the socket's path; empty for TCP.
    #[must_use]
    pub fn socket_path(&self) -> &str {
        if self.scheme.is_unix() { &self.address } else { "" }
    }

    /// Returns the whole URL, as used in member IDs and member lists.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns `host:port` as written, with brackets around IPv6 addresses; the socket path for
    /// unix sockets.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }
}

impl fmt::Display for EndpointUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
