//! Passes each request to its handler: gRPC is recognised by content type, everything else by path.

mod body;
mod connection;
mod early;
mod http_requests;
mod scope;

use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use ::http::{HeaderMap, Request, Response, header};
use api::{Caller, V2Access};
use futures_util::FutureExt as _;
use httpserver::{Call, Handler, PendingRequest, RequestBody, ResponseFuture};
use runtime::Handle;

use crate::client_names::ClientNames;
use crate::console;
use crate::grpc::{Accepted, Grpc, Outgoing};
use crate::http::HttpContext;
use crate::waiting::Startup;

pub(crate) use body::ReplyBody;
pub use connection::serve_connection;
pub use scope::Scope;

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

impl Security {
    pub(crate) fn is_plain(&self) -> bool {
        matches!(self, Self::Plain)
    }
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
        // A verified certificate always names the author of a change, but it authenticates a user
        // only with `--client-cert-auth`.
        let shown_names = match &self.security {
            Security::Proved(ClientNames(names)) => Some(Arc::clone(names)),
            Security::Encrypted | Security::Plain => None,
        };
        let certificate_names =
            if self.context.client_cert_auth { shown_names.clone() } else { None };

        let v2 = if !self.context.v2_enabled {
            V2Access::Off
        } else if self.context.v2_needs_v3_root {
            V2Access::ForV3Root
        } else {
            V2Access::Open
        };

        Caller { certificate_names, shown_names, address: self.remote, v2, ..Caller::default() }
    }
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
            // The request counts as pending until its response starts.
            let _pending = pending;
            Ok(router.serve_http(request).await)
        })
    }

    fn call(&self, request: Request<RequestBody>, pending: PendingRequest) -> Routed {
        // A gRPC call on a connection that was accepted before the member was ready also goes
        // through `respond`, which waits for the member and then brings the call back here.
        let is_grpc_call = is_grpc(request.headers()) && self.scope.has_grpc();
        if !is_grpc_call || self.startup.is_some() {
            return Routed::Other(self.respond(request, pending));
        }

        match self.grpc.accept(request, self.caller()) {
            Ok(call) => Routed::Grpc(call, pending),
            Err(refusal) => Routed::Other(Box::pin(async { Ok(refusal.map(ReplyBody::Grpc)) })),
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
                let start_response = move |response: Response<Outgoing>| {
                    drop(pending);
                    response.map(ReplyBody::Grpc)
                };
                call.respond().map(start_response).left_future()
            }
            Self::Other(reply) => reply.respond().right_future(),
        }
    }
}

fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}
