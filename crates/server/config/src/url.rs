//! URLs as accepted by etcd's flags: only scheme, host and port, or a socket path.
//!
//! Owns:       parsing, formatting and sorting of these URLs.
//! Never:      resolves names; normalizes URLs, because their exact text is part of the hash for
//!             member IDs.
//! Source:     messages of Go's net/url seen on 3.5.1.

use std::fmt;
use std::net::IpAddr;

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
    socket_path: String,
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
    /// The URL has other parts, which etcd accepts but never uses.
    #[error("URL must not contain user info, a query or a fragment: {0}")]
    Extra(String),
    /// A unix URL has no socket path.
    #[error("URL must name a socket path: {0}")]
    Socket(String),
    /// The list of URLs is empty.
    #[error("no valid URLs given")]
    Empty,
}

/// Longest accepted URL in bytes. Host names have at most 253, socket paths at most 107 bytes.
/// Longer texts are refused with the error for a path.
const URL_SIZE_MAX_BYTES: usize = 1024;

impl EndpointUrl {
    /// Parses one URL; surrounding white space is ignored.
    ///
    /// # Errors
    /// [`UrlError`] with etcd's message.
    pub fn parse(input: &str) -> Result<Self, UrlError> {
        let input = input.trim();
        let syntax =
            |reason: &str| UrlError::Syntax { input: input.to_owned(), reason: reason.to_owned() };
        if input.bytes().any(|byte| byte < 0x20 || byte == 0x7f) {
            return Err(syntax("net/url: invalid control character in URL"));
        }
        let (scheme, rest) = split_scheme(input).map_err(syntax)?;
        let scheme = match scheme.to_ascii_lowercase().as_str() {
            "http" => Scheme::Http,
            "https" => Scheme::Https,
            "unix" => Scheme::Unix,
            "unixs" => Scheme::Unixs,
            _ => return Err(UrlError::Scheme(input.to_owned())),
        };
        if input.len() > URL_SIZE_MAX_BYTES {
            return Err(UrlError::Path(input.to_owned()));
        }
        if scheme.is_unix() {
            return Self::parse_socket(input, scheme, rest);
        }
        let Some(rest) = rest.strip_prefix("//") else {
            return Err(UrlError::HostPort(input.to_owned()));
        };
        let authority = &rest[..rest.find(['/', '?', '#']).unwrap_or(rest.len())];
        if authority.contains('@') {
            return Err(UrlError::Extra(input.to_owned()));
        }
        let (host, port) = split_host_port(authority).map_err(|reason| match reason {
            AuthorityError::NoPort => UrlError::HostPort(input.to_owned()),
            AuthorityError::Other(reason) => syntax(&reason),
        })?;
        match rest.as_bytes().get(authority.len()) {
            None => {}
            Some(b'/') => return Err(UrlError::Path(input.to_owned())),
            Some(_) => return Err(UrlError::Extra(input.to_owned())),
        }
        Ok(Self {
            text: format!("{}://{authority}", scheme.as_str()),
            scheme,
            host: gonet::host_of_url(host),
            port,
            socket_path: String::new(),
        })
    }

    /// Parses the path of a socket. As in etcd, it consists of host and path: `unix://a.sock` is
    /// relative, `unix:///run/a.sock` and `unix:/run/a.sock` are absolute.
    fn parse_socket(input: &str, scheme: Scheme, rest: &str) -> Result<Self, UrlError> {
        let path = rest.strip_prefix("//").unwrap_or(rest);
        let is_opaque = !rest.starts_with('/');
        if path.is_empty() || is_opaque {
            return Err(UrlError::Socket(input.to_owned()));
        }
        if path.contains(['?', '#', '@']) {
            return Err(UrlError::Extra(input.to_owned()));
        }
        Ok(Self {
            text: format!("{}:{rest}", scheme.as_str()),
            scheme,
            host: String::new(),
            port: 0,
            socket_path: path.to_owned(),
        })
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
        if let Some((start, _)) = self.text.rsplit_once(':').filter(|_| self.has_port_zero()) {
            self.text = format!("{start}:{port}");
            self.port = port;
        }
    }

    /// Builds the URL of a TCP address without TLS.
    #[must_use]
    pub fn http(address: IpAddr, port: u16) -> Self {
        let host = address.to_string();
        let bracketed = if address.is_ipv6() { format!("[{host}]") } else { host.clone() };
        Self {
            text: format!("http://{bracketed}:{port}"),
            scheme: Scheme::Http,
            host,
            port,
            socket_path: String::new(),
        }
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
        &self.socket_path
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
        if self.scheme.is_unix() {
            return &self.socket_path;
        }
        self.text.split_once("://").map_or("", |(_, authority)| authority)
    }
}

impl fmt::Display for EndpointUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Joins URLs with commas.
#[must_use]
pub fn join(urls: &[EndpointUrl]) -> String {
    texts(urls).join(",")
}

/// Returns the URLs as strings.
#[must_use]
pub fn texts(urls: &[EndpointUrl]) -> Vec<String> {
    urls.iter().map(|url| url.as_str().to_owned()).collect()
}

/// Splits off the scheme of a URL like Go's parser. The returned scheme is empty when the URL has
/// none.
fn split_scheme(input: &str) -> Result<(&str, &str), &'static str> {
    for (at, character) in input.char_indices() {
        match character {
            'a'..='z' | 'A'..='Z' => {}
            '0'..='9' | '+' | '-' | '.' if at > 0 => {}
            ':' if at == 0 => return Err("missing protocol scheme"),
            ':' => return Ok((&input[..at], &input[at + 1..])),
            _ => break,
        }
    }
    let first_segment = input.split('/').next().unwrap_or("");
    if first_segment.contains(':') {
        return Err("first path segment in URL cannot contain colon");
    }
    Ok(("", input))
}

enum AuthorityError {
    NoPort,
    Other(String),
}

/// Splits `host:port` or `[v6]:port`. The host and the digits of the port may be empty.
fn split_host_port(authority: &str) -> Result<(&str, u16), AuthorityError> {
    let other = |reason: &str| AuthorityError::Other(reason.to_owned());
    if let Some(bad) = authority
        .chars()
        .find(|c| matches!(c, ' ' | '"' | '<' | '>' | '\\' | '^' | '`' | '{' | '|' | '}'))
    {
        return Err(AuthorityError::Other(format!(
            "invalid character {:?} in host name",
            bad.to_string()
        )));
    }
    let (host, after) = if let Some(inner) = authority.strip_prefix('[') {
        inner.split_once(']').ok_or_else(|| other("missing ']' in host"))?
    } else {
        let at = authority.rfind(':').unwrap_or(authority.len());
        authority.split_at(at)
    };
    let Some(digits) = after.strip_prefix(':') else {
        return if after.is_empty() {
            Err(AuthorityError::NoPort)
        } else {
            Err(AuthorityError::Other(format!("invalid port {after:?} after host")))
        };
    };
    if !authority.starts_with('[') && host.contains(':') {
        return Err(AuthorityError::NoPort);
    }
    if host.contains(['[', ']']) || (host.contains('%') && !authority.starts_with('[')) {
        return Err(other("invalid character in host name"));
    }
    let is_numeric = digits.bytes().all(|byte| byte.is_ascii_digit());
    let port = if digits.is_empty() { Some(0) } else { digits.parse().ok() };
    match port {
        Some(port) if is_numeric => Ok((host, port)),
        _ => Err(AuthorityError::Other(format!("invalid port {after:?} after host"))),
    }
}

/// Returns the setting without the password, if it is a URL with one, so that it can be logged.
#[must_use]
pub fn without_password(text: &str) -> String {
    let split = text.split_once("://").and_then(|(before, rest)| {
        let (authority, behind) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (user, host) = authority.rsplit_once('@')?;
        Some(format!("{before}://{}:xxxxx@{host}{behind}", user.split_once(':')?.0))
    });
    split.unwrap_or_else(|| text.to_owned())
}

#[cfg(test)]
mod tests;
