//! The proxy as its clients see it: connections, and what it handles itself.
//!
//! Owns:       the task that keeps the list of members up to date.
//! Uses:       `httpserver` for connections; `forward` for the requests that go to members.
//! Invariants: when a client disconnects, its request is dropped together with the resources that
//!             it uses.
//! Source:     etcd 3.4's v2 API.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use config::{ProxyMode, ProxySettings};
use http::{Method, Request, StatusCode, Version, header};
use http_body_util::Either;
use httpserver::{
    ConnectionSlot, DrainedBody, Handler, PendingRequest, RequestBody, ResponseFuture, WebPages,
};
use peers::Connector;
use peers::client::Client;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::task::JoinHandle;

use crate::bodies::Bodies;
use crate::cluster_file::ClusterFile;
use crate::endpoints::Endpoints;
use crate::forward::{self, Forwarder};
use crate::limits::{self, FIRST_LOOK_TIMEOUT, STOP_GRACE};
use crate::membership::Membership;
use crate::metrics::{self, Metrics};
use crate::reply::{self, Origins, Reply, ReplyBody};
use crate::upstream::Upstream;

/// Settings of a proxy.
pub struct Setup {
    /// Limit for concurrent requests to members; further ones wait. One client connection can have
    /// many requests.
    pub requests_max: usize,
    /// Settings from the flags. `--proxy readonly` allows only GET.
    pub settings: ProxySettings,
    /// `--cors`; `None` allows all origins.
    pub origins: Option<BTreeSet<String>>,
    /// The pages that may send requests over loopback.
    pub pages: WebPages,
    /// Peer URLs of the members, from the flags, discovery or the file.
    pub peer_urls: Vec<String>,
    /// The file that stores the peer URLs of the members.
    pub file: ClusterFile,
    /// Creates the connections to the client URLs of members.
    pub clients: Arc<dyn Connector>,
    /// Creates the connections to the peer URLs of members.
    pub peers: Arc<dyn Connector>,
}

/// A running proxy; cheap to clone. It ends when the last clone is dropped.
#[derive(Clone)]
pub struct Proxy {
    front: Arc<Frontend>,
    _following: Arc<RefreshTask>,
}

struct RefreshTask(JoinHandle<()>);

impl Drop for RefreshTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Proxy {
    /// Starts a proxy. Waits for the member list for a limited time, and then keeps updating it.
    pub async fn start(setup: Setup) -> Self {
        let settings = setup.settings;
        let endpoints = Arc::new(Endpoints::new(settings.failure_wait));
        let membership = Membership {
            peers: Client::new(setup.peers),
            peer_urls: setup.peer_urls,
            file: setup.file,
            is_written: false,
        };
        let (looked, first_look) = oneshot::channel();
        let following =
            membership.keep_updated(Arc::clone(&endpoints), settings.refresh_interval, looked);
        let following = Arc::new(RefreshTask(tokio::spawn(following)));
        // If the members are not known in time, clients get an error.
        let _ = tokio::time::timeout(FIRST_LOOK_TIMEOUT, first_look).await.is_ok();
        let upstream = Upstream {
            connector: setup.clients,
            dial_timeout: settings.dial_timeout,
            write_timeout: settings.write_timeout,
            read_timeout: settings.read_timeout,
        };
        let (bodies, metrics) = (Bodies::default(), Metrics::default());
        let requests = Arc::new(Semaphore::new(setup.requests_max));
        let proxy_id = forward::new_proxy_id();
        let forwarder = Forwarder { endpoints, upstream, bodies, metrics, requests, proxy_id };
        let is_readonly = settings.mode == ProxyMode::Readonly;
        let front = Arc::new(Frontend {
            forwarder,
            is_readonly,
            origins: setup.origins,
            pages: setup.pages,
        });
        Self { front, _following: following }
    }

    /// Serves a connection until it ends or is closed for being idle. It uses HTTP/2 only if that
    /// was negotiated. Once `stop` turns true, requests in progress have [`STOP_GRACE`] to finish.
    pub async fn serve<S>(
        &self,
        stream: S,
        version: Version,
        client: Option<SocketAddr>,
        slot: ConnectionSlot,
        mut stop: watch::Receiver<bool>,
    ) where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let connection =
            Connection { front: Arc::clone(&self.front), version, client, slot: slot.clone() };
        let served = httpserver::serve_connection(
            stream,
            connection,
            limits::of_connection(),
            slot,
            stop.clone(),
        );
        let grace_ended = async {
            // A dropped sender counts as a request to stop.
            let _ = stop.wait_for(|stop| *stop).await.is_ok();
            tokio::time::sleep(STOP_GRACE).await;
        };
        tokio::select! {
            () = served => {}
            () = grace_ended => {}
        }
    }
}

/// Handles the requests of one client connection.
struct Connection {
    front: Arc<Frontend>,
    version: Version,
    client: Option<SocketAddr>,
    slot: ConnectionSlot,
}

impl Handler for Connection {
    type Body = ReplyBody;
    type Call = ResponseFuture<ReplyBody>;

    /// As in etcd's proxy.
    const ALLOWS_HALF_CLOSE: bool = false;

    fn version(&self) -> Option<Version> {
        Some(self.version)
    }

    fn client(&self) -> Option<SocketAddr> {
        self.client
    }

    fn respond(&self, request: Request<RequestBody>, pending: PendingRequest) -> Self::Call {
        let (front, client) = (Arc::clone(&self.front), self.client);
        let busy = self.slot.busy();
        Box::pin(async move {
            let is_head = request.method() == Method::HEAD;
            let mut reply = front.respond(request, client).await;
            drop(pending);
            if let Either::Right(response) = reply.body_mut() {
                response.busy = Some(busy);
            } else if is_head {
                // `h2` would send the body.
                let body = std::mem::replace(reply.body_mut(), Either::Left(Default::default()));
                let length = http_body::Body::size_hint(&body).lower();
                reply.headers_mut().insert(header::CONTENT_LENGTH, length.into());
            }
            Ok(reply.map(ReplyBody))
        })
    }

    fn call(&self, request: Request<RequestBody>, pending: PendingRequest) -> Self::Call {
        self.respond(request, pending)
    }
}

struct Frontend {
    forwarder: Forwarder,
    is_readonly: bool,
    origins: Origins,
    pages: WebPages,
}

impl Frontend {
    async fn respond(&self, request: Request<RequestBody>, client: Option<SocketAddr>) -> Reply {
        let (parts, body) = request.into_parts();
        let body = DrainedBody::new(body, &parts.headers);

        // Members on other machines cannot tell that a request has come over loopback. The proxy
        // does not know whether their auth is on.
        if let Some(text) = self.pages.refusal(&parts, client, true) {
            return reply::text(StatusCode::FORBIDDEN, format!("{text}\n"));
        }

        if parts.uri.path() == "/metrics" {
            return self.metrics();
        }
        if self.is_readonly && parts.method != Method::GET {
            return reply::empty(StatusCode::NOT_IMPLEMENTED);
        }
        let origin = parts.headers.get(header::ORIGIN).cloned();
        let own = match (&parts.method, parts.uri.path()) {
            (&Method::OPTIONS, _) => Some(reply::empty(StatusCode::OK)),
            // This proxy does not support tunnels.
            (&Method::CONNECT, _) => Some(reply::method_not_allowed("GET,PUT,POST,DELETE,HEAD")),
            (&Method::GET, "/v2/config/local/proxy") => Some(self.endpoints()),
            (_, "/v2/config/local/proxy") => Some(reply::method_not_allowed("GET")),
            _ => None,
        };
        let mut reply = match own {
            Some(reply) => reply,
            None => self.forwarder.forward(parts, body, client.map(|client| client.ip())).await,
        };
        let is_of_member = matches!(reply.body(), Either::Right(_));
        reply::add_cors_headers(&self.origins, origin.as_ref(), is_of_member, reply.headers_mut());
        reply
    }

    fn endpoints(&self) -> Reply {
        let body = serde_json::json!({ "endpoints": self.forwarder.endpoints.texts() });
        reply::text(StatusCode::OK, format!("{body}\n"))
    }

    fn metrics(&self) -> Reply {
        match self.forwarder.metrics.text() {
            Ok(text) => reply::own(StatusCode::OK, metrics::CONTENT_TYPE, text),
            Err(error) => reply::text(StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")),
        }
    }
}
