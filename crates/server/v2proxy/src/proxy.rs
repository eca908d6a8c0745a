//! The proxy as its clients see it: connections, and what it answers itself.
//!
//! Owns:       the task that keeps the list of members up to date.
//! Uses:       `forward` for all requests that the proxy does not answer itself.
//! Invariants: when a client disconnects, its request is dropped together with the resources that
//!             it uses.
//! Source:     etcd 3.4's v2 API.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use config::{ProxyMode, ProxySettings};
use http::{Method, Request, StatusCode, Version, header};
use http_body_util::Either;
use httpserver::{ClientStream, ConnectionSlot, DrainedBody, Input};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use peers::Connector;
use peers::client::Client;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::task::JoinHandle;

use crate::bodies::Bodies;
use crate::cluster_file::ClusterFile;
use crate::endpoints::Endpoints;
use crate::forward::{self, Forwarder};
use crate::limits::{FIRST_LOOK_TIMEOUT, HEAD_TIMEOUT, STOP_GRACE};
use crate::membership::Membership;
use crate::metrics::{self, Metrics};
use crate::reply::{self, Origins, Reply};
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
        let front = Arc::new(Frontend { forwarder, is_readonly, origins: setup.origins });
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
        let is_http2 = version == Version::HTTP_2;
        let input = match is_http2 {
            true => Input::http2(Vec::new(), slot.clone()),
            false => Input::http1(Vec::new(), slot.clone(), HEAD_TIMEOUT),
        };
        let (front, request_hook) = (Arc::clone(&self.front), input.request_hook());
        let stream = ClientStream::new(input, stream).with_client(client);
        let service = service_fn(move |mut request: Request<Incoming>| {
            request_hook.receive(&mut request);
            let (front, busy) = (Arc::clone(&front), slot.busy());
            async move {
                let mut reply = front.respond(request, client).await;
                if let Either::Right(response) = reply.body_mut() {
                    response.busy = Some(busy);
                }
                Ok::<_, Infallible>(reply)
            }
        });
        // Without half-close: as in etcd's proxy, a client that closes its sending side counts as
        // disconnected, and hyper cancels its request.
        let mut builder = Builder::new(TokioExecutor::new());
        // The time limit of hyper for receiving headers is disabled, because `stream` already has
        // one.
        builder.http1().header_read_timeout(None).title_case_headers(true);
        let builder = if is_http2 { builder.http2_only() } else { builder.http1_only() };
        let connection = builder.serve_connection(TokioIo::new(stream), service);
        let mut connection = std::pin::pin!(connection);
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = stop_requested(&mut stop) => {
                connection.as_mut().graceful_shutdown();
                tokio::time::timeout(STOP_GRACE, connection).await.unwrap_or(Ok(()))
            }
        };
        if let Err(error) = ended {
            if let Some(error) = error.downcast_ref() {
                httpserver::note_http1_error(error, client);
            }
            tracing::debug!(%error, ?client, "client connection ended");
        }
    }
}

/// Waits until a stop is requested, or until the sender of that request is dropped.
async fn stop_requested(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await.is_ok();
}

struct Frontend {
    forwarder: Forwarder,
    is_readonly: bool,
    origins: Origins,
}

impl Frontend {
    async fn respond(&self, request: Request<Incoming>, client: Option<SocketAddr>) -> Reply {
        let (parts, body) = request.into_parts();
        let body = DrainedBody::new(body, &parts.headers);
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
