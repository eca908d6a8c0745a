//! Forwards one request to a member.
//!
//! Owns:       the order of the attempts.
//! Uses:       `endpoints`, `upstream`, `bodies`.
//! Invariants: each endpoint is tried at most once; the first response, with any status, is sent to
//!             the client.
//! Source:     etcd 3.4's v2 API (forwarding).

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, StatusCode, Uri, header};
use http_body_util::{Either, Full};
use httpserver::{DrainedBody, RequestBody};
use rand::Rng as _;
use tokio::sync::Semaphore;

use crate::bodies::{Bodies, BodyError};
use crate::endpoints::Endpoints;
use crate::metrics::{Dropped, Metrics};
use crate::reply::{self, Reply};
use crate::upstream::{Outgoing, SendError, Upstream};

/// Headers that apply only to a single connection.
const HOP_BY_HOP: [HeaderName; 9] = [
    header::CONNECTION,
    HeaderName::from_static("keep-alive"),
    header::PROXY_AUTHENTICATE,
    header::PROXY_AUTHORIZATION,
    header::TE,
    header::TRAILER,
    HeaderName::from_static("trailers"),
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
/// Header with the IDs of all proxies that have forwarded a request.
const PROXY_IDS: HeaderName = HeaderName::from_static("x-etcd-proxy");

/// Forwards requests to the members.
pub(crate) struct Forwarder {
    pub(crate) endpoints: Arc<Endpoints>,
    pub(crate) upstream: Upstream,
    pub(crate) bodies: Bodies,
    pub(crate) metrics: Metrics,
    /// Limits the number of concurrent requests to members.
    pub(crate) requests: Arc<Semaphore>,
    /// ID of this proxy in the `PROXY_IDS` header.
    pub(crate) proxy_id: HeaderValue,
}

/// Returns a random ID for this proxy.
pub(crate) fn new_proxy_id() -> HeaderValue {
    let digits = format!("{:016x}", rand::rng().next_u64());
    HeaderValue::try_from(digits).expect("hex digits are valid in a header")
}

impl Forwarder {
    /// Sends a request to the members until one responds, or returns an error.
    pub(crate) async fn forward(
        &self,
        parts: Parts,
        body: DrainedBody<RequestBody>,
        client: Option<IpAddr>,
    ) -> Reply {
        let started = Instant::now();
        self.metrics.came(&parts.method);
        // If a member advertises a localhost URL, the request may come back to this proxy. Its own
        // ID in the header shows that.
        if parts.headers.get_all(PROXY_IDS).iter().any(|passed| *passed == self.proxy_id) {
            tracing::warn!("client URLs of the members lead back to this proxy");
            let message = "the request has already passed through this proxy";
            return reply::message(StatusCode::LOOP_DETECTED, message);
        }
        let body = match self.bodies.read(body).await {
            Ok(body) => body,
            Err(error) => return refuse_body(&error),
        };
        let mut request = outgoing(parts, body.bytes.clone(), client);
        request.headers_mut().append(PROXY_IDS, self.proxy_id.clone());
        let method = request.method().clone();
        match self.send(&request).await {
            Ok(response) => {
                self.metrics.responded(&method, response.status(), started.elapsed());
                response
            }
            Err((why, message)) => {
                self.metrics.dropped(&method, why);
                tracing::warn!(%method, path = request.uri().path(), "{message}");
                let status = match why {
                    Dropped::NoEndpoints => StatusCode::SERVICE_UNAVAILABLE,
                    Dropped::NotSent | Dropped::NoResponse => StatusCode::BAD_GATEWAY,
                };
                reply::message(status, &message)
            }
        }
    }

    async fn send(&self, request: &Outgoing) -> Result<Reply, (Dropped, String)> {
        let endpoints = self.endpoints.available();
        if endpoints.is_empty() {
            let message = "zero endpoints currently available".to_owned();
            return Err((Dropped::NoEndpoints, message));
        }
        let permit = Arc::clone(&self.requests).acquire_owned().await.ok();
        let mut tried = 0;
        for endpoint in &endpoints {
            tried += 1;
            let failure = match self.upstream.send(endpoint, request).await {
                Ok(response) if response.status() == StatusCode::LOOP_DETECTED => {
                    SendError::Unsent(
                        "the URL leads to a proxy, which has returned the request to \
                        this one"
                            .to_owned(),
                    )
                }
                Ok(mut response) => {
                    drop_hop_by_hop(response.headers_mut());
                    response.body_mut().permit = permit;
                    return Ok(response.map(Either::Right));
                }
                Err(failure) => failure,
            };
            self.metrics.dropped(request.method(), Dropped::NotSent);
            tracing::warn!(endpoint = %endpoint.url(), error = %failure, "failed to direct request");
            self.endpoints.failed(endpoint);
            // etcd's proxy repeats writes that may already have been executed. Then a second POST
            // would create a second key, and a second compare-and-swap would fail. The client must
            // be told instead (docs/internals/differences.md).
            if matches!(failure, SendError::NoResponse(_)) && !request.method().is_safe() {
                break;
            }
        }
        Err((Dropped::NoResponse, format!("unable to get response from {tried} endpoint(s)")))
    }
}

fn refuse_body(error: &BodyError) -> Reply {
    let status = match error {
        BodyError::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        BodyError::Unreadable(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    tracing::warn!(%error, "request refused");
    reply::message(status, &error.to_string())
}

/// Builds the request for the members.
fn outgoing(parts: Parts, body: Bytes, client: Option<IpAddr>) -> Outgoing {
    let mut headers = parts.headers;
    drop_hop_by_hop(&mut headers);
    // The proxy has already received the whole body, so it need not ask the member first whether it
    // accepts the body.
    headers.remove(header::EXPECT);
    let has_length = !body.is_empty() || !matches!(parts.method, Method::GET | Method::HEAD);
    headers.remove(header::CONTENT_LENGTH);
    if has_length {
        headers.insert(header::CONTENT_LENGTH, HeaderValue::from(body.len()));
    }
    if let Some(client) = client {
        add_client(&mut headers, client);
    }
    // An HTTP/2 request has the host only in its URI, not in a `Host` header.
    let host = parts.uri.authority().and_then(|host| HeaderValue::from_str(host.as_str()).ok());
    if let Some(host) = host {
        headers.entry(header::HOST).or_insert(host);
    }
    let mut request = Request::new(Full::new(body));
    *request.method_mut() = parts.method;
    // A client that uses this server as a forward proxy sends a URI with a host. Only the path and
    // the query are forwarded.
    let target = parts.uri.path_and_query().cloned();
    *request.uri_mut() = Uri::from(target.unwrap_or(PathAndQuery::from_static("/")));
    *request.headers_mut() = headers;
    request
}

fn drop_hop_by_hop(headers: &mut HeaderMap) {
    HOP_BY_HOP.iter().for_each(|name| drop(headers.remove(name)));
}

/// Appends the client's address to those added by earlier proxies.
fn add_client(headers: &mut HeaderMap, client: IpAddr) {
    let mut chain = Vec::new();
    for earlier in headers.get_all(FORWARDED_FOR) {
        chain.extend_from_slice(earlier.as_bytes());
        chain.extend_from_slice(b", ");
    }
    chain.extend_from_slice(client.to_string().as_bytes());
    // The value consists of valid header text and an address, so this cannot fail.
    if let Ok(chain) = HeaderValue::from_bytes(&chain) {
        headers.insert(FORWARDED_FOR, chain);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwarding_strips_hop_by_hop_headers_and_extends_x_forwarded_for() {
        let request = Request::builder()
            .method(Method::PUT)
            .uri("http://proxy:2379/v2/keys/a%2Fb?x=%20")
            .header("host", "proxy:2379")
            .header("connection", "keep-alive")
            .header("te", "trailers")
            .header("transfer-encoding", "chunked")
            .header("expect", "100-continue")
            .header("x-forwarded-for", "10.0.0.1")
            .header("x-forwarded-for", "10.0.0.2")
            .header("authorization", "Basic eA==")
            .body(())
            .unwrap();
        let client = "10.0.0.3".parse().unwrap();
        let sent = outgoing(request.into_parts().0, Bytes::from_static(b"value=1"), Some(client));
        assert_eq!(sent.uri(), "/v2/keys/a%2Fb?x=%20");
        let mut headers: Vec<String> = sent
            .headers()
            .iter()
            .map(|(name, value)| format!("{name}: {}", value.to_str().unwrap()))
            .collect();
        headers.sort();
        let expected = [
            "authorization: Basic eA==",
            "content-length: 7",
            "host: proxy:2379",
            "x-forwarded-for: 10.0.0.1, 10.0.0.2, 10.0.0.3",
        ];
        assert_eq!(headers, expected);
    }
}
