//! Sends one request to one endpoint, follows redirects, and reads the whole response.
//!
//! Owns:       the connection pool of hyper.
//! Never:      sends a request to another endpoint, unless the first one redirects it.
//! Invariants: credentials for an https endpoint are never sent without TLS, even after a redirect.
//! Source:     the observed behaviour of Go's client.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper_util::client::legacy;
use hyper_util::rt::TokioExecutor;

use super::curl;
use crate::Failure;
use crate::connect::Connector;
use crate::credentials::basic_auth;
use crate::endpoint::Endpoint;
use crate::network_text;
use crate::{Credentials, PasswordSource};

/// Maximum number of redirects for one request, as in Go's client.
const REDIRECTS_MAX: usize = 10;
/// Maximum response size, which bounds the client's memory use. It fits a few million keys.
const REPLY_MAX_BYTES: usize = 1 << 30;

/// A request, independent of the endpoint.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: Method,
    /// The escaped path of the request.
    pub(crate) path: String,
    /// The query of the request, without the question mark.
    pub(crate) query: String,
    pub(crate) body: Option<Body>,
    /// Whether the request is exempt from the header timeout.
    pub(crate) is_wait: bool,
}

impl Request {
    /// Creates a request without query and body.
    pub(crate) fn new(method: Method, path: impl AsRef<[u8]>) -> Self {
        let path = crate::escape::path(path.as_ref());
        Self { method, path, query: String::new(), body: None, is_wait: false }
    }

    fn path_and_query(&self) -> String {
        if self.query.is_empty() {
            return self.path.clone();
        }
        format!("{}?{}", self.path, self.query)
    }
}

/// The body of a request, and its content type.
#[derive(Clone, Debug)]
pub(crate) enum Body {
    Form(String),
    Json(String),
}

impl Body {
    fn text(&self) -> &str {
        match self {
            Self::Form(text) | Self::Json(text) => text,
        }
    }

    fn content_type(&self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Form(_) => "application/x-www-form-urlencoded",
            Self::Json(_) => "application/json",
        })
    }
}

/// Builds the request for each attempt, so that a retry can differ from the original.
pub(crate) trait Ask: Sync {
    /// Returns the request to send now.
    fn request(&self) -> Request;
    /// Called with the headers of a response, before its body is read.
    fn on_head(&self, _: &HeaderMap) {}
}

impl Ask for Request {
    fn request(&self) -> Request {
        self.clone()
    }
}

/// A response with its whole body.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    #[cfg(feature = "tls")]
    pub(crate) certificate: Option<tls::CertificateEnd>,
}

/// Sends requests over a pool of connections.
#[derive(Clone)]
pub(crate) struct Exchange {
    connector: Connector,
    http: legacy::Client<Connector, Full<Bytes>>,
    header_timeout: Option<Duration>,
    credentials: Option<Credentials>,
    password_source: Option<PasswordSource>,
    trace: Option<fn(&str)>,
}

impl Exchange {
    pub(crate) fn new(
        connector: Connector,
        header_timeout: Option<Duration>,
        credentials: Option<Credentials>,
        trace: Option<fn(&str)>,
    ) -> Self {
        let http = legacy::Client::builder(TokioExecutor::new()).build(connector.clone());
        Self { connector, http, header_timeout, credentials, password_source: None, trace }
    }

    /// Returns a copy of this exchange that sends no credentials and does not call `trace`.
    pub(crate) fn anonymous(&self) -> Self {
        Self { credentials: None, ..self.untraced() }
    }

    pub(crate) fn untraced(&self) -> Self {
        Self { trace: None, ..self.clone() }
    }

    pub(crate) fn with_password_source(&self, password_source: Option<PasswordSource>) -> Self {
        Self { password_source, ..self.clone() }
    }

    /// Sends a request to `endpoint`, and follows redirects. The future is boxed, or else each crate
    /// that uses the client would compile an HTTP client of its own.
    pub(crate) fn ask<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        ask: &'a dyn Ask,
    ) -> BoxFuture<'a, Result<Reply, Failure>> {
        Box::pin(self.follow_redirects(endpoint, ask))
    }

    async fn follow_redirects(&self, endpoint: &Endpoint, ask: &dyn Ask) -> Result<Reply, Failure> {
        let request = ask.request();
        let path = request.path_and_query();

        // For a unix socket, `uri` has the path in hexadecimal digits. So the trace's `url` and the
        // `Host` header come from the endpoint instead.
        let mut url = endpoint.url(&path);
        let bad_url = |_| Failure::BadLocation(endpoint.url(&path));
        let mut uri = endpoint.uri(&path).map_err(bad_url)?;
        let mut host = endpoint.host_header().to_owned();

        for _ in 0..=REDIRECTS_MAX {
            if let Some(trace) = self.trace {
                let body = request.body.as_ref().map(Body::text);
                trace(&curl::line(request.method.as_str(), &url, body));
            }

            // A redirect from https to http must not expose the password.
            let may_send_credentials = !endpoint.is_tls() || is_tls(&uri);
            let message = self.message(&request, &uri, &host, may_send_credentials);
            let reply = self.exchange(message, endpoint, &request, ask).await?;
            if !reply.status.is_redirection() {
                return Ok(reply);
            }

            uri = location(&uri, &reply.headers)?;
            host = uri.authority().map(ToString::to_string).unwrap_or_default();
            url = uri.to_string();
        }
        Err(Failure::TooManyRedirects)
    }

    fn message(
        &self,
        request: &Request,
        uri: &Uri,
        host: &str,
        may_send_credentials: bool,
    ) -> http::Request<Full<Bytes>> {
        let text = request.body.as_ref().map_or("", Body::text);
        let mut message = http::Request::new(Full::from(text.to_owned()));
        *message.method_mut() = request.method.clone();
        *message.uri_mut() = uri.clone();

        let headers = message.headers_mut();
        if let Ok(host) = HeaderValue::from_str(host) {
            headers.insert(header::HOST, host);
        }
        if let Some(body) = &request.body {
            headers.insert(header::CONTENT_TYPE, body.content_type());
        }

        if may_send_credentials && let Some(Credentials { user, password }) = &self.credentials {
            let current = self.password_source.as_ref().map(|source| source());
            let value = basic_auth(user, current.as_ref().unwrap_or(password));
            headers.insert(header::AUTHORIZATION, value);
        }

        // With TLS, the proxy gets its credentials when the tunnel is opened. In the request, they
        // would reach the member instead.
        let Connector(dialer) = &self.connector;
        if !is_tls(uri)
            && let Some(Ok(hop)) = dialer.http_proxy.hop(uri)
            && let Some(value) = &hop.authorization
        {
            headers.insert(header::PROXY_AUTHORIZATION, value.clone());
        }
        message
    }

    async fn exchange(
        &self,
        message: http::Request<Full<Bytes>>,
        endpoint: &Endpoint,
        request: &Request,
        ask: &dyn Ask,
    ) -> Result<Reply, Failure> {
        let sent = self.http.request(message);
        let timeout = if request.is_wait { None } else { self.header_timeout };
        let head = match timeout {
            None => sent.await,
            Some(timeout) => tokio::time::timeout(timeout, sent)
                .await
                .map_err(|_| Failure::HeaderTimeout(endpoint.to_string()))?,
        };
        let head =
            head.map_err(|error| network_text::exchange(endpoint.host_header(), "EOF", &error))?;

        // A watch needs the index in the headers even if reading the body fails.
        ask.on_head(head.headers());

        let (parts, body) = head.into_parts();
        let body = read(body, endpoint).await?;
        Ok(Reply {
            status: parts.status,
            headers: parts.headers,
            body,
            #[cfg(feature = "tls")]
            certificate: parts.extensions.get().cloned().flatten(),
        })
    }
}

async fn read(body: Incoming, endpoint: &Endpoint) -> Result<Bytes, Failure> {
    let collected = Limited::new(body, REPLY_MAX_BYTES).collect().await;
    let collected = collected.map_err(|error| {
        if error.is::<LengthLimitError>() {
            let text = format!("response is larger than {REPLY_MAX_BYTES} bytes");
            return Failure::Broken(crate::Fault::Other.saying(text));
        }
        network_text::exchange(endpoint.host_header(), "unexpected EOF", error.as_ref())
    })?;
    Ok(collected.to_bytes())
}

/// Returns the URL to which a response redirects the request for `from`.
fn location(from: &Uri, headers: &HeaderMap) -> Result<Uri, Failure> {
    let location = headers.get(header::LOCATION).ok_or(Failure::NoLocation)?;
    let text = String::from_utf8_lossy(location.as_bytes()).into_owned();
    let bad = || Failure::BadLocation(text.clone());
    let uri: Uri = text.parse().map_err(|_| bad())?;

    // A relative location refers to the same server.
    let mut parts = uri.into_parts();
    if parts.authority.is_none() {
        parts.scheme = from.scheme().cloned();
        parts.authority = from.authority().cloned();
    }
    parts.path_and_query.get_or_insert_with(|| http::uri::PathAndQuery::from_static("/"));
    Uri::from_parts(parts).map_err(|_| bad())
}

fn is_tls(uri: &Uri) -> bool {
    matches!(uri.scheme_str(), Some("https" | "unixs"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_and_absolute_redirect_locations_are_resolved() {
        let from = Uri::from_static("http://a:1/v2/keys/x");
        for (text, expected) in [
            ("http://b:2/v2/keys/x?a=b", Some("http://b:2/v2/keys/x?a=b")),
            ("/y", Some("http://a:1/y")),
            ("http://b:2", Some("http://b:2/")),
            ("http://b c", None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(header::LOCATION, HeaderValue::from_str(text).unwrap());
            let found = location(&from, &headers).ok().map(|uri| uri.to_string());
            assert_eq!(found.as_deref(), expected, "{text}");
        }
        assert_eq!(location(&from, &HeaderMap::new()), Err(Failure::NoLocation));
    }
}
