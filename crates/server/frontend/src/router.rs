//! Passes each request to its handler: gRPC is recognised by content type, everything else by path.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::task::{Context, Poll};

use ::http::request::Parts;
use ::http::{HeaderMap, Method, Request, Response, StatusCode, Version, header};
use api::audit::Audited;
use api::{Caller, Subjects, V2Access};
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::stream::{BoxStream, StreamExt as _};
use http_body::{Body, Frame};
use http_body_util::Full;
use httpserver::reply::{self, Reply};
use httpserver::{
    Call, DrainedBody, Handler, PendingRequest, RequestBody, ResponseBody, ResponseFuture,
};
use httpserver::{ConnectionSlot, Limits};
use methods::{ROUTES, TARGETS_PATH};
use runtime::Handle;
use shares::Resource;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;

use crate::client_names::ClientNames;
use crate::console::{self, ConsoleOptions, Route, Visitor};
use crate::grpc::{Accepted, Grpc, Outgoing};
use crate::http::{self, HttpContext, Preflight};
use crate::json_gateway;
use crate::v2http;
use crate::waiting::Startup;

/// The body of a response.
pub enum ReplyBody {
    /// The complete body of a response from an HTTP endpoint.
    Whole(Full<Bytes>),
    /// The events of a v2 watch.
    Watch(v2http::WatchBody),
    /// The body of a gRPC response.
    Grpc(Outgoing),
    /// A large response, or the responses of a streaming call through the JSON gateway. An error
    /// aborts the response.
    Chunks(BoxStream<'static, Result<Bytes, api::Error>>),
}

impl From<Bytes> for ReplyBody {
    fn from(body: Bytes) -> Self {
        Self::Whole(Full::new(body))
    }
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = Box<dyn std::error::Error + Send + Sync>;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        match self.get_mut() {
            Self::Whole(body) => Pin::new(body).poll_frame(context).map_err(|never| match never {}),
            Self::Watch(body) => Pin::new(body).poll_frame(context).map_err(Into::into),
            Self::Chunks(chunks) => {
                chunks.poll_next_unpin(context).map_ok(Frame::data).map_err(Into::into)
            }
            Self::Grpc(body) => Pin::new(body).poll_frame(context).map_err(Into::into),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(body) => body.is_end_stream(),
            Self::Watch(body) => body.is_end_stream(),
            Self::Chunks(_) => false,
            Self::Grpc(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> http_body::SizeHint {
        match self {
            Self::Whole(body) => body.size_hint(),
            Self::Watch(body) => body.size_hint(),
            Self::Chunks(_) => http_body::SizeHint::default(),
            Self::Grpc(body) => body.size_hint(),
        }
    }
}

impl ResponseBody for ReplyBody {
    fn is_grpc(&self) -> bool {
        matches!(self, Self::Grpc(_))
    }

    fn moved(&self) {
        if let Self::Grpc(Outgoing { transfer: Some(transfer), .. }) = self {
            transfer.moved();
        }
    }

    fn poll_evicted(&self, context: &Context<'_>) -> Poll<()> {
        match self {
            Self::Grpc(Outgoing { transfer: Some(transfer), .. }) => transfer.poll_evicted(context),
            _ => Poll::Pending,
        }
    }
}

/// An HTTP/2 request on its way to its handler.
#[expect(clippy::large_enum_variant, reason = "the large kind is the frequent one")]
pub enum Routed {
    /// A gRPC call that has passed the checks of its headers.
    Grpc(Accepted, PendingRequest),
    /// Any other request.
    Other(ResponseFuture<ReplyBody>),
}

impl Call for Routed {
    type Body = ReplyBody;

    #[inline]
    fn respond(self) -> impl Future<Output = Response<ReplyBody>> + Send {
        match self {
            Self::Grpc(call, pending) => {
                let begin = move |response: Response<Outgoing>| {
                    drop(pending);
                    response.map(ReplyBody::Grpc)
                };
                call.respond().map(begin).left_future()
            }
            Self::Other(reply) => reply.respond().right_future(),
        }
    }
}

/// Handles every request on a client port. Cloning is cheap.
#[derive(Clone)]
pub struct Router {
    handle: Handle,
    grpc: Arc<Grpc>,
    context: Arc<HttpContext>,
    /// The client's address, or `None` for a client on a Unix socket.
    remote: Option<SocketAddr>,
    socket: Option<RawFd>,
    security: Security,
    scope: Scope,
    /// Set if the member was not ready when this router was made.
    startup: Option<Arc<Startup>>,
}

/// What a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All APIs.
    All,
    /// Only gRPC, because `--listen-client-http-urls` serves the rest.
    Grpc,
    /// All but gRPC.
    Http,
    /// Only metrics and health.
    Metrics,
    /// Only the console.
    Console,
    /// Only the console, and only for authenticated users, because this listener is more widely
    /// reachable than the client ports.
    ConsoleForUsers,
}

impl Scope {
    fn has_grpc(self) -> bool {
        matches!(self, Self::All | Self::Grpc)
    }

    /// Whether the listener is one of `--listen-console-urls`.
    #[must_use]
    pub fn is_console(self) -> bool {
        matches!(self, Self::Console | Self::ConsoleForUsers)
    }

    pub(crate) fn has_path(self, path: &str) -> bool {
        match self {
            Self::All | Self::Http => true,
            Self::Grpc => false,
            Self::Console | Self::ConsoleForUsers => path == "/" || console::has_path(path),
            Self::Metrics => {
                matches!(path.split('/').nth(1), Some("metrics" | "health" | "livez" | "readyz"))
            }
        }
    }
}

/// What is known about the encryption of a connection and the identity of its client.
#[derive(Clone, Debug, Default)]
pub enum Security {
    /// The connection is not encrypted.
    #[default]
    Plain,
    /// The connection is encrypted.
    Encrypted,
    /// The connection is encrypted, and the client has presented a valid certificate with these
    /// names.
    Proved(ClientNames),
}

impl Router {
    /// Creates the router of a member, for unencrypted connections.
    #[must_use]
    pub fn new(handle: Handle, grpc: Grpc, mut context: HttpContext) -> Self {
        context.call_stats = Some(grpc.stats());
        Self {
            handle,
            grpc: Arc::new(grpc),
            context: Arc::new(context),
            remote: None,
            socket: None,
            security: Security::Plain,
            scope: Scope::All,
            startup: None,
        }
    }

    /// Returns this router for a listener that serves `scope`, with or without the v2 API.
    #[must_use]
    pub fn for_listener(&self, scope: Scope, v2_enabled: bool) -> Self {
        let mut context = HttpContext { v2_enabled, ..(*self.context).clone() };
        context.v2_needs_v3_root &= v2_enabled;
        Self { scope, context: Arc::new(context), startup: None, ..self.clone() }
    }

    /// Returns this router for a listener that is opened before the member is ready. Until then it
    /// says what the member waits for, and all other requests wait.
    #[must_use]
    pub fn for_early_listener(&self, scope: Scope, startup: Startup) -> Self {
        Self { scope, startup: Some(Arc::new(startup)), ..self.clone() }
    }

    /// Turns an early router into an ordinary one if the member is ready, and returns whether it is.
    pub fn try_open(&mut self) -> bool {
        let Some(startup) = &self.startup else { return true };
        let Some(v2_enabled) = *startup.opened.borrow() else { return false };
        *self = self.for_listener(self.scope, v2_enabled);
        true
    }

    /// Like [`Self::try_open`], but waits for the member. Returns false if it stops instead.
    pub async fn open(&mut self) -> bool {
        if let Some(startup) = &self.startup {
            let mut opened = startup.opened.clone();
            drop(opened.wait_for(Option::is_some).await);
        }
        self.try_open()
    }

    /// Returns this router for a connection from the client at the address `remote`.
    #[must_use]
    pub fn for_client(&self, remote: Option<SocketAddr>) -> Self {
        Self { remote, ..self.clone() }
    }

    /// Returns this router for a connection on this socket, whose send queue shows whether the client
    /// reads.
    #[must_use]
    pub fn with_socket(self, socket: RawFd) -> Self {
        Self { socket: Some(socket), ..self }
    }

    /// Returns this router for a connection with this security.
    #[must_use]
    pub fn with_security(self, security: Security) -> Self {
        Self { security, ..self }
    }

    /// Returns the task that samples the member's load for the console, until the member stops.
    pub fn sampler(&self) -> impl Future<Output = ()> + use<> {
        console::sample(Arc::clone(&self.grpc.api), self.grpc.stats())
    }

    /// Returns what the connection tells about the client.
    fn caller(&self) -> Caller {
        let shown_names = match &self.security {
            Security::Proved(names) => Some(Arc::clone(&names.0)),
            Security::Encrypted | Security::Plain => None,
        };
        let certificate_names =
            shown_names.as_ref().filter(|_| self.context.client_cert_auth).cloned();
        let v2 = match (self.context.v2_enabled, self.context.v2_needs_v3_root) {
            (false, _) => V2Access::Off,
            (true, true) => V2Access::ForV3Root,
            (true, false) => V2Access::Open,
        };
        Caller { certificate_names, shown_names, address: self.remote, v2, ..Caller::default() }
    }

    /// Like [`Self::caller`], for a request that a proxy or a browser may have sent.
    fn http_caller(&self, parts: &Parts) -> Caller {
        let caller = self.caller();
        let is_relayed = caller.certificate_names.is_some()
            && (http::is_proxied(parts) || httpserver::is_from_other_origin(parts));
        Caller { is_relayed, ..caller }
    }

    /// Returns the caller of the JSON gateway, which gives a relayed certificate no v2 user either.
    fn gateway_caller(&self, parts: &Parts, accepts_names: bool) -> Caller {
        let mut caller = self.http_caller(parts);
        caller.certificate_names.take_if(|_| caller.is_relayed || !accepts_names);
        caller
    }

    /// Handles a request on a connection that was accepted before the member was ready.
    async fn serve_early(
        mut self,
        request: Request<RequestBody>,
        pending: PendingRequest,
    ) -> Result<Response<ReplyBody>, Infallible> {
        let (parts, body) = request.into_parts();
        if !self.try_open()
            && let Some(reply) = self.early_reply(&parts)
        {
            drop(DrainedBody::new(body, &parts.headers));
            return Ok(reply.map(ReplyBody::from));
        }

        if !self.open().await {
            let reply = reply::error(StatusCode::SERVICE_UNAVAILABLE, "the member is stopping");
            return Ok(reply::closing(reply).map(ReplyBody::from));
        }

        let request = Request::from_parts(parts, body);
        if request.version() == Version::HTTP_2 {
            return Ok(self.call(request, pending).respond().await);
        }
        self.respond(request, pending).await
    }

    fn early_reply(&self, parts: &Parts) -> Option<Reply> {
        let reply = self.startup.as_ref()?.reply(&self.context, self.scope, parts)?;
        let is_plain = matches!(self.security, Security::Plain);
        let refusal = self.context.access.refusal(parts).filter(|_| is_plain);
        Some(refusal.or_else(|| self.foreign_page_refusal(parts)).unwrap_or(reply))
    }

    /// Refuses a request from another site's page, unless a login protects what it asks for.
    fn foreign_page_refusal(&self, parts: &Parts) -> Option<Reply> {
        let path = parts.uri.path();
        let has_v3_auth = self.handle.auth_revision().is_some();
        let is_protected = if !is_v2(path) {
            // The console has stricter rules of its own, but other sites may link to it.
            has_v3_auth || console::has_path(path)
        } else if self.handle.is_v2_auth_on() {
            // Without credentials the page would be a guest. A preflight never has any.
            parts.method == Method::OPTIONS
                || parts.headers.get(header::AUTHORIZATION).is_some_and(|value| !value.is_empty())
        } else {
            has_v3_auth && self.context.v2_needs_v3_root
        };
        if is_protected {
            return None;
        }

        let is_plain = matches!(self.security, Security::Plain);
        let text = self.context.access.pages.refusal(parts, self.remote, is_plain)?;
        let mut refusal = reply::error(StatusCode::FORBIDDEN, text);
        if parts.method == Method::HEAD {
            refusal.body_mut().clear();
        }
        Some(refusal)
    }

    async fn serve_plain(&self, request: Request<RequestBody>) -> Response<ReplyBody> {
        let (parts, body) = request.into_parts();
        let body = DrainedBody::new(body, &parts.headers);
        if let Some(refusal) = http::refusal(&parts) {
            return refusal.map(ReplyBody::from);
        }
        if !self.scope.has_path(parts.uri.path()) {
            return reply::finish(&parts.method, reply::not_found()).map(ReplyBody::from);
        }
        // DNS rebinding works only without TLS, because the attacker has no certificate for the
        // other site.
        let is_plain = matches!(self.security, Security::Plain);
        if is_plain
            && self.scope != Scope::Metrics
            && let Some(refusal) = self.context.access.refusal(&parts)
        {
            return refusal.map(ReplyBody::from);
        }
        if let Some(reply) = self.context.console.as_ref().and_then(|_| console::welcome(&parts)) {
            return reply.map(ReplyBody::from);
        }
        if let Some(options) = &self.context.console
            && (console::has_path(parts.uri.path()) || self.scope.is_console())
        {
            let mut reply = Box::pin(self.serve_console(options, parts, body)).await;
            consolepage::confine(reply.headers_mut());
            return reply;
        }
        let refusal = self.context.access.foreign_write_refusal(&parts);
        if let Some(refusal) = refusal.or_else(|| self.foreign_page_refusal(&parts)) {
            return refusal.map(ReplyBody::from);
        }
        let origin = parts.headers.get(header::ORIGIN).cloned();
        let mut reply = self.serve_http(parts, body).await;
        self.context.access.restrict(origin.as_ref(), reply.headers_mut());
        reply
    }

    async fn serve_console(
        &self,
        options: &ConsoleOptions,
        mut parts: Parts,
        body: DrainedBody<RequestBody>,
    ) -> Response<ReplyBody> {
        let is_from_page = console::adopt_credentials(&mut parts.headers);
        let connection = (self.scope, &self.security, self.remote);
        let visitor = Visitor::of(&self.handle, (&self.context, options), connection, &parts);
        let mut reply = match console::route(options, &visitor, &mut parts) {
            Route::Done(reply) => {
                if let Some(audit) =
                    self.grpc.api.audit().filter(|_| reply.status() == StatusCode::FORBIDDEN)
                {
                    audit.record(&Audited {
                        author: self.caller().author(None),
                        method: &format!("{} {}", parts.method, parts.uri.path()),
                        subjects: &Subjects::default(),
                        error: Some(&reply.status().to_string()),
                        is_read: parts.method.is_safe(),
                    });
                }
                reply.map(ReplyBody::from)
            }
            Route::V2 => self.serve_http(parts, body).await,
            Route::V3 => {
                let caller = Caller {
                    needs_login: visitor.closed.is_some(),
                    ..self.gateway_caller(&parts, true)
                };
                json_gateway::respond(&self.grpc, &self.context.access, caller, parts, body).await
            }
        };
        // After a 401, a browser discards the password that it has for a reverse proxy.
        if is_from_page && reply.status() == StatusCode::UNAUTHORIZED {
            *reply.status_mut() = StatusCode::FORBIDDEN;
        }
        reply
    }

    async fn serve_http(
        &self,
        parts: Parts,
        body: DrainedBody<RequestBody>,
    ) -> Response<ReplyBody> {
        let path = parts.uri.path();
        if is_v2(path) {
            return v2http::respond(
                &self.grpc,
                &self.context,
                self.http_caller(&parts),
                parts,
                body,
            )
            .await;
        }
        if let Preflight::Route(path) = http::preflight(&parts)
            && !ROUTES.iter().any(|route| path.starts_with(route))
        {
            return reply::finish(&parts.method, reply::not_found()).map(ReplyBody::from);
        }
        if self.context.gateway_enabled && json_gateway::method_path(path).is_some() {
            let caller = self.gateway_caller(&parts, self.context.gateway_cert_auth);
            let reply =
                json_gateway::respond(&self.grpc, &self.context.access, caller, parts, body);
            return Box::pin(reply).await;
        }
        drop(body);
        if path == TARGETS_PATH {
            let reply =
                Box::pin(http::targets::respond(&self.grpc.api, self.http_caller(&parts), &parts))
                    .await;
            return reply::finish(&parts.method, reply).map(ReplyBody::from);
        }
        let reply = Box::pin(http::respond(&self.handle, &self.context, parts)).await;
        reply.map(ReplyBody::from)
    }
}

/// Like [`httpserver::serve_connection`], but enforces the client's resource shares.
pub async fn serve_connection(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    router: Router,
    mut limits: Limits,
    slot: ConnectionSlot,
    stop: watch::Receiver<bool>,
) {
    let shares = router.handle.shares();
    let client = shares.connect(router.remote);
    client.set_user(router.caller().author(None).name);
    if let Some(socket) = router.socket {
        client.track_unsent(move || platform::unsent_bytes(socket));
    }
    // Go's etcd limits and sends pings only where grpc-go serves the connection itself. Over TLS, that
    // is only on a port without the HTTP APIs. Elsewhere, TCP's keepalive finds a lost client.
    let is_plain = matches!(router.security, Security::Plain);
    if !(router.scope == Scope::Grpc || (router.scope == Scope::All && is_plain)) {
        (limits.limits_pings, limits.ping_interval) = (false, std::time::Duration::MAX);
    }

    // Requests that wait for memory must leave enough of the HTTP/2 flow-control window for the
    // requests being read.
    let requests = shares.limit(Resource::RequestMemory);
    let window = |bytes| u32::try_from(bytes).expect("the queue has less than 1 GiB");
    // About a thousand requests of nearby clients fit into the queue, or 128 of distant ones.
    let first_window = (requests.queue_bytes >> 10).clamp(32 << 10, 128 << 10);
    client.try_set_window(first_window);
    limits.stream_window_bytes = window(first_window);
    limits.stream_window_max_bytes = window((requests.queue_bytes >> 7).clamp(256 << 10, 2 << 20));
    limits.may_grow_window =
        |bytes| shares::Client::current().is_some_and(|it| it.try_set_window(bytes as usize));
    limits.connection_window_bytes += 2 * window(requests.queue_bytes);
    client.serve(pin!(httpserver::serve_connection(stream, router, limits, slot, stop))).await;
}

impl Handler for Router {
    type Body = ReplyBody;
    type Call = Routed;

    fn client(&self) -> Option<SocketAddr> {
        self.remote
    }

    fn written_bytes(&self) -> Arc<AtomicU64> {
        shares::Client::current().map(|client| client.sent_bytes()).unwrap_or_default()
    }

    /// The future is boxed, because it is large and moved several times.
    fn respond(
        &self,
        request: Request<RequestBody>,
        pending: PendingRequest,
    ) -> ResponseFuture<ReplyBody> {
        let router = self.clone();
        if router.startup.is_some() {
            return Box::pin(router.serve_early(request, pending));
        }
        Box::pin(async move {
            let _pending = pending;
            Ok(router.serve_plain(request).await)
        })
    }

    fn call(&self, request: Request<RequestBody>, pending: PendingRequest) -> Routed {
        if !(is_grpc(request.headers()) && self.scope.has_grpc()) || self.startup.is_some() {
            return Routed::Other(self.respond(request, pending));
        }
        match self.grpc.accept(request, self.caller()) {
            Ok(call) => Routed::Grpc(call, pending),
            Err(refusal) => Routed::Other(Box::pin(async { Ok(refusal.map(ReplyBody::Grpc)) })),
        }
    }
}

fn is_v2(path: &str) -> bool {
    path == "/v2" || path.starts_with("/v2/")
}

fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE);
    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}
