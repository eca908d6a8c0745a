//! The address of a member or proxy: a scheme, a host and port or a unix socket, and optionally a path that comes
//! before the path of the API.
//!
//! Never:      resolves host names.
//! Invariants: every parsed endpoint can be converted to a URI.
//! Source:     etcdctl 3.4, except that the scheme is optional here.

use std::fmt;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use data_encoding::HEXLOWER;
use gourl::{Scheme, Url};
use http::Uri;
use http::uri::Authority;

/// Why a string is not a valid endpoint.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    /// The scheme is not supported.
    #[error("unsupported protocol scheme {0:?}")]
    Scheme(String),
    /// The host is missing or invalid.
    #[error("parse {0:?}: invalid host")]
    Host(String),
}

/// The address of a member or proxy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    scheme: Scheme,
    /// `host:port`. For a unix socket, its path in hexadecimal digits, because these are allowed in the host of a URI.
    authority: String,
    path: String,
    text: String,
}

impl Endpoint {
    /// Parses a URL, or `host:port`, which means http. User info, a query and a fragment are
    /// ignored, as by Go's v3 client, because members may advertise them.
    ///
    /// # Errors
    /// Fails if the string is not a valid address.
    pub fn parse(text: &str) -> Result<Self, EndpointError> {
        let text = text.trim();
        let url = Url::split(text);
        let scheme = match url.scheme() {
            None => Scheme::Http,
            Some(name) => Scheme::of(&url).ok_or_else(|| EndpointError::Scheme(name.to_owned()))?,
        };

        let Url { rest, host, path, .. } = url;
        if scheme.is_unix() {
            return Self::socket(scheme, text, rest);
        }

        let text_without_extras = format!("{}://{host}{path}", scheme.as_str());

        // As in Go, a port alone means this machine.
        let is_port = host.strip_prefix(':').is_some_and(|port| port.parse::<u16>().is_ok());
        let authority = if is_port { format!("localhost{host}") } else { host.to_owned() };
        if authority.starts_with(':') || Authority::from_str(&authority).is_err() {
            return Err(EndpointError::Host(text.to_owned()));
        }

        // The paths of the API, which are appended to this path, begin with a slash.
        let path = crate::escape::path(path.trim_end_matches('/').as_bytes());
        Ok(Self { scheme, authority, path, text: text_without_extras })
    }

    fn socket(scheme: Scheme, text: &str, path: &str) -> Result<Self, EndpointError> {
        if path.is_empty() {
            return Err(EndpointError::Host(text.to_owned()));
        }
        let authority = HEXLOWER.encode(path.as_bytes());
        Ok(Self { scheme, authority, path: String::new(), text: text.to_owned() })
    }

    /// Converts the host of a URI from [`Endpoint::uri`] back to the path of the unix socket.
    pub(crate) fn socket_of(host: &str) -> Option<PathBuf> {
        let bytes = HEXLOWER.decode(host.as_bytes()).ok()?;
        Some(Path::new(std::ffi::OsStr::from_bytes(&bytes)).to_owned())
    }

    /// The value of the `Host` header.
    pub(crate) fn host_header(&self) -> &str {
        match self.scheme {
            Scheme::Http | Scheme::Https => &self.authority,
            Scheme::Unix | Scheme::Unixs => "localhost",
        }
    }

    /// Whether connections to this endpoint use TLS.
    #[must_use]
    pub fn is_tls(&self) -> bool {
        self.scheme.is_tls()
    }

    /// Returns the URI of a path and query at this endpoint. The path must be escaped.
    pub(crate) fn uri(&self, path_and_query: &str) -> Result<Uri, http::Error> {
        Uri::builder()
            .scheme(self.scheme.as_str())
            .authority(self.authority.as_str())
            .path_and_query(format!("{}{path_and_query}", self.path))
            .build()
    }

    /// Returns the URL of a path and query at this endpoint for display, with the plain path of a
    /// unix socket.
    #[cfg(feature = "v2")]
    pub(crate) fn url(&self, path_and_query: &str) -> String {
        format!("{}{path_and_query}", self.text.trim_end_matches('/'))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl FromStr for Endpoint {
    type Err = EndpointError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_parse_with_or_without_a_scheme() {
        for (text, uri) in [
            ("http://127.0.0.1:2379", "http://127.0.0.1:2379/v2/x"),
            ("127.0.0.1:2379", "http://127.0.0.1:2379/v2/x"),
            ("localhost:2379", "http://localhost:2379/v2/x"),
            ("HTTPS://[::1]:2379/", "https://[::1]:2379/v2/x"),
            ("http://a/below/it/", "http://a/below/it/v2/x"),
        ] {
            let endpoint = Endpoint::parse(text).unwrap();
            assert_eq!(endpoint.uri("/v2/x").unwrap().to_string(), uri, "{text}");
            assert_eq!(endpoint.url("/v2/x"), uri, "{text}");
        }
    }

    #[test]
    fn a_unix_socket_path_round_trips_through_the_uri_host() {
        let endpoint = Endpoint::parse("unix:///run/etcd:0").unwrap();
        let uri = endpoint.uri("/v2/x").unwrap();
        let path = Endpoint::socket_of(uri.host().unwrap()).unwrap();
        assert_eq!(path, Path::new("/run/etcd:0"));
        assert_eq!(endpoint.to_string(), "unix:///run/etcd:0");
    }

    #[test]
    fn an_endpoint_with_only_a_port_means_localhost() {
        assert_eq!(Endpoint::parse(":2379").unwrap().uri("/").unwrap(), "http://localhost:2379/");
    }

    #[test]
    fn invalid_endpoints_are_refused() {
        for text in ["", "http://", "http://:x", "http://a b", "ftp://a:1", "unix://"] {
            assert!(Endpoint::parse(text).is_err(), "{text:?}");
        }
    }

    #[test]
    #[cfg(feature = "v2")]
    fn user_info_a_query_and_a_fragment_are_ignored() {
        for text in ["http://u:p@a:1", "http://a:1?x", "http://a:1/#x"] {
            assert_eq!(Endpoint::parse(text).unwrap().url("/v2"), "http://a:1/v2", "{text:?}");
        }
    }
}
