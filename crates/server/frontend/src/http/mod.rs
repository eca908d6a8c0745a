//! The small HTTP endpoints `/version`, `/health`, `/livez`, `/readyz`, `/metrics` and
//! `/debug/vars`, and the 404 page.
//!
//! Owns:       the routes outside `/v2` and gRPC; Go's rules for paths and forms; replies that
//!             several endpoints share.
//! Uses:       `runtime::Handle` through `member::Member`; `prometheus`.
//! Never:      reads request bodies; has state other than counters.
//! Invariants: every reply has the CORS headers; a reply to HEAD never has a body.
//! Source:     Go's etcd; etcd 3.4's v2 API.

mod access;
mod health;
mod metrics;
mod vars;

pub(crate) mod form;
pub(crate) mod media_type;
pub(crate) mod member;
pub(crate) mod path;
pub(crate) mod targets;

use std::sync::Arc;

use ::http::request::Parts;
use ::http::{Method, Response, StatusCode, Version, header};
use bytes::Bytes;
use httpserver::reply::{self, Reply};
use membership::ClusterVersion;
use runtime::Handle;

use crate::console::ConsoleOptions;
use crate::grpc::CallStats;
use crate::v2http::Auth;

use self::member::Member;

pub use self::access::Access;
pub(crate) use self::access::{has_credentials, is_proxied};
pub use self::metrics::{Families, Metrics};

/// The configuration and the shared state of the HTTP endpoints.
#[derive(Clone)]
pub struct HttpContext {
    /// `--auth-open-service-names`.
    pub are_service_names_open: bool,
    /// Whether `/v2` is served.
    pub v2_enabled: bool,
    /// Whether v2 requests need v3's role `root` or a v2 user while v3 auth is on.
    pub v2_needs_v3_root: bool,
    /// Whether `/v3` is served, `--enable-grpc-gateway`.
    pub gateway_enabled: bool,
    /// The settings of the console, if it is served.
    pub console: Option<ConsoleOptions>,
    /// The version that `/version` reports, `major.minor.patch`.
    pub server_version: String,
    /// Counters shared by all requests.
    pub metrics: Arc<Metrics>,
    /// The hosts and origins that requests may name.
    pub access: Access,
    /// Whether clients authenticate with the name in their certificate, `--client-cert-auth`. If
    /// the server has only a CA file, it verifies certificates but ignores their names.
    pub client_cert_auth: bool,
    /// Whether that also applies under `/v3`, `--gateway-cert-auth`.
    pub gateway_cert_auth: bool,
    /// Caches and limits for checking the passwords of v2 clients.
    pub v2_auth: Arc<Auth>,
    /// Counters of the gRPC services on the same port.
    pub call_stats: Option<Arc<CallStats>>,
}

impl HttpContext {
    /// Creates a context with zeroed counters and the version of this member.
    #[must_use]
    pub fn new(handle: &Handle, v2_enabled: bool) -> Self {
        let options = handle.options();
        let version = options.client_version.unwrap_or(&options.server_version);
        Self::with_version(version.to_owned(), v2_enabled)
    }

    pub(crate) fn with_version(server_version: String, v2_enabled: bool) -> Self {
        Self {
            v2_enabled,
            v2_needs_v3_root: v2_enabled,
            gateway_enabled: true,
            console: Some(ConsoleOptions::default()),
            server_version,
            metrics: Arc::new(Metrics::new()),
            are_service_names_open: false,
            access: Access::default(),
            client_cert_auth: false,
            gateway_cert_auth: false,
            v2_auth: Arc::default(),
            call_stats: None,
        }
    }
}

/// Handles a request for one of the small endpoints. Any other path is not found.
pub async fn respond(handle: &Handle, context: &HttpContext, parts: Parts) -> Response<Bytes> {
    let reply = match preflight(&parts) {
        Preflight::Done(reply) => return reply,
        Preflight::Route(path) if path == "/metrics" => metrics(handle, context).await,
        Preflight::Route(path) if path == "/debug/vars" => {
            vars::respond(handle, &parts.method).await
        }
        Preflight::Route(path) => route(handle, context, &parts, &path).await,
    };
    reply::finish(&parts.method, reply)
}

/// Returns the error that Go's HTTP server sends before any handler runs, or `None` if the request
/// is acceptable. The connection closes after this error.
pub(crate) fn refusal(parts: &Parts) -> Option<Reply> {
    if parts.version == Version::HTTP_11 && !parts.headers.contains_key(header::HOST) {
        return Some(reply::missing_host());
    }
    if let Some(expect) = parts.headers.get(header::EXPECT)
        && !expect.as_bytes().eq_ignore_ascii_case(b"100-continue")
    {
        return Some(reply::closing(reply::empty(StatusCode::EXPECTATION_FAILED)));
    }
    None
}

/// The result of the checks that run before a request is routed.
pub(crate) enum Preflight {
    /// The request must be routed by this decoded, clean path.
    Route(String),
    /// The request already has this reply.
    Done(Reply),
}

/// Handles the requests that Go's server and etcd's outer handler handle before routing: OPTIONS,
/// malformed paths and paths that must be cleaned.
pub(crate) fn preflight(parts: &Parts) -> Preflight {
    // `OPTIONS *` asks about the whole server. Go's HTTP server handles it before etcd's handlers
    // see it, so the reply has no CORS headers.
    if parts.method == Method::OPTIONS && parts.uri.path() == "*" {
        return Preflight::Done(reply::empty(StatusCode::OK));
    }
    let Some(path) = path::decode(parts.uri.path()) else {
        return Preflight::Done(reply::bad_request());
    };

    // A browser's CORS preflight needs only the headers, whatever its path.
    if parts.method == Method::OPTIONS {
        return Preflight::Done(reply::finish(&parts.method, reply::empty(StatusCode::OK)));
    }

    if path::clean(&path) == path {
        return Preflight::Route(path);
    }

    // Go's `ServeMux` redirects a path with empty, `.` or `..` elements to its clean form.
    let location = path::location(parts.uri.path(), parts.uri.query());
    let moved = reply::moved(&parts.method, &location);
    Preflight::Done(reply::finish(&parts.method, moved))
}

async fn route(member: &impl Member, context: &HttpContext, parts: &Parts, path: &str) -> Reply {
    let is_get = parts.method == Method::GET;
    match Endpoint::of(path) {
        None => reply::not_found(),
        Some(_) if !is_get => reply::method_not_allowed(Some("GET")),
        Some(Endpoint::Version) => version(member, context),
        Some(Endpoint::Health) => health::health(member, &context.metrics, parts).await,
        Some(Endpoint::Probe(probe)) => probe.respond(member, &context.metrics, parts).await,
    }
}

/// The endpoint that a path names. `/metrics` and `/debug/vars` are missing here, because they need
/// more of a member than [`Member`] offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Endpoint {
    Version,
    Health,
    Probe(health::Probe),
}

impl Endpoint {
    fn of(path: &str) -> Option<Self> {
        match path {
            "/version" => Some(Self::Version),
            "/health" => Some(Self::Health),
            _ => health::Probe::of(path).map(Self::Probe),
        }
    }
}

fn version(member: &impl Member, context: &HttpContext) -> Reply {
    let cluster = member.cluster_version();
    let server = membership::announced_version(&context.server_version, cluster);

    // etcd reports a storage version since 3.6.
    let has_storage = ClusterVersion::parse(&context.server_version) >= Some(ClusterVersion::V3_6);
    let storage = has_storage.then(|| ClusterVersion::storage(cluster).to_string());

    let cluster = cluster.map(|version| version.to_string());
    reply::json(StatusCode::OK, runtime::version_json(&server, cluster, storage))
}

async fn metrics(handle: &Handle, context: &HttpContext) -> Reply {
    let scrape = context.metrics.begin_scrape();

    // The process data and the services are read on another thread: a thread that serves clients
    // must never access files, not even in `/proc`.
    let member = handle.clone();
    let read = move || (platform::usage(), api::instance_counts(&member).ok());
    let (process, services) = tokio::task::spawn_blocking(read).await.unwrap_or_default();
    let readings = metrics::Readings::collect(
        handle,
        &handle.client_version(),
        process,
        services,
        context.are_service_names_open,
    )
    .await;

    let text = context.metrics.text(&readings, handle.stats(), context.call_stats.as_deref());
    let reply = match text {
        Ok(text) => reply::with_type(StatusCode::OK, metrics::CONTENT_TYPE, text),
        Err(error) => {
            tracing::warn!(%error, "metrics could not be encoded");
            reply::error(StatusCode::INTERNAL_SERVER_ERROR, "metrics could not be encoded")
        }
    };

    scrape.done(reply.status().as_u16());
    reply
}

#[cfg(test)]
pub(crate) mod tests;
