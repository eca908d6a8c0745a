//! Serves the ports while the member cannot: probes for clients, hellos for peers.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use diagnosis::{WAITING_PATH, Waiting};
use frontend::Scope;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use httpserver::WebPages;
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use joining::{Presence, StartCheck};
use parking_lot::Mutex;
use peers::PeerReply;
use runtime::hello;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::clients::{self, Listener};
use crate::error::StartError;
use crate::listeners::Bound;
use crate::ports::{ClientPort, PeerPort};
use crate::secure::{Client, Connection, Frontend, ListenerProtocol, Serving, Stream};

/// Maximum number of connections per port.
const CONNECTIONS_MAX: usize = 64;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// How often an unchanged reason is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(30);

/// Why a running member is not ready, if automatic membership has found no problem.
const RUNNING: &str = "waiting for a leader, and to catch up with it";

/// Returns the response to a request's path and body. It is a trait object, so that hyper's two
/// servers are compiled once instead of once per caller.
type Responder = Arc<dyn Fn(&str, &[u8]) -> PeerReply + Send + Sync>;

/// Why the member is not ready. All clones share the reason.
#[derive(Clone)]
pub(crate) struct Reason(Arc<Mutex<CurrentReason>>);

struct CurrentReason {
    text: String,
    logged_at: Instant,
}

impl Reason {
    pub(crate) fn new() -> Self {
        let text = StartCheck::STARTING.to_owned();
        Self(Arc::new(Mutex::new(CurrentReason { text, logged_at: Instant::now() })))
    }

    /// Resets the reason to the default for a running member: waiting for a leader.
    pub(crate) fn reset(&self) {
        RUNNING.clone_into(&mut self.0.lock().text);
    }

    /// Sets the reason. It is logged if it has changed, and again after each [`LOG_INTERVAL`].
    pub(crate) fn set(&self, reason: &str) {
        let mut current = self.0.lock();

        // An ordinary start deserves no warning.
        if reason == StartCheck::STARTING {
            reason.clone_into(&mut current.text);
        } else if current.text != reason || current.logged_at.elapsed() >= LOG_INTERVAL {
            tracing::warn!(reason, "not ready");
            *current = CurrentReason { text: reason.to_owned(), logged_at: Instant::now() };
        }
    }

    fn text(&self) -> String {
        self.0.lock().text.clone()
    }
}

/// Responds to `/livez` with success, and to everything else with the reason, until the result is
/// dropped. A running member is also `waiting` for certain peers.
pub(crate) fn serve_clients(
    ports: &[ClientPort],
    reason: &Reason,
    waiting: Option<&watch::Receiver<Waiting>>,
) -> Result<JoinSet<()>, StartError> {
    let failed = |source| StartError::System { operation: "serve probes", source };
    let mut tasks = JoinSet::new();
    for port in ports {
        let listener = port.bound.try_clone().and_then(Listener::new).map_err(failed)?;
        let protocol = port.protocol.clone();
        let probes =
            Probes { reason: reason.clone(), waiting: waiting.cloned(), scope: port.scope };
        tasks.spawn(accept_clients(listener, protocol, probes));
    }
    Ok(tasks)
}

async fn accept_clients(listener: Listener, protocol: ListenerProtocol, probes: Probes) {
    let slots = clients::slots(CONNECTIONS_MAX);
    // `stop` never becomes true: the connections end when this task is dropped.
    let stop = watch::Sender::new(false);
    let mut connections = JoinSet::new();
    loop {
        let accepted = listener.accept().await;
        let connection = Connection {
            has_data: false,
            frontend: Box::new(probes.clone()),
            handshake_timeout: CONNECTION_TIMEOUT,
            slot: slots.take(),
            stopped: stop.subscribe(),
        };
        let serving = accepted.map(|socket| connection.serve(socket, protocol.clone()));
        spawn(&mut connections, serving).await;
    }
}

/// Responds to the clients of one port.
#[derive(Clone)]
struct Probes {
    reason: Reason,
    waiting: Option<watch::Receiver<Waiting>>,
    scope: Scope,
}

impl Probes {
    fn respond(&self, path: &str) -> PeerReply {
        if path.starts_with("/livez") {
            return text(StatusCode::OK, "ok\n".to_owned());
        }

        let mut reason = self.reason.text();
        if path == WAITING_PATH && !self.scope.is_console() {
            let (head, body) = frontend::waiting_reply(&self.waiting(reason)).into_parts();
            return PeerReply { status: head.status, headers: head.headers, body };
        }

        // A browser also learns which members are missing, unless this port requires a login.
        if path.starts_with("/console") && self.scope != Scope::ConsoleForUsers {
            reason = self.waiting(reason).summary();
        }
        text(StatusCode::SERVICE_UNAVAILABLE, format!("[-]membership failed: {reason}\n"))
    }

    /// Returns the membership problem if there is one, because it explains more than the missing
    /// peers do. Otherwise returns those peers.
    fn waiting(&self, reason: String) -> Waiting {
        match &self.waiting {
            Some(waiting) if reason == RUNNING => waiting.borrow().clone(),
            _ => Waiting { reason, members: Vec::new() },
        }
    }
}

impl Frontend for Probes {
    fn serve(
        self: Box<Self>,
        stream: Box<dyn Stream>,
        client: Client,
        _: watch::Receiver<bool>,
    ) -> Serving {
        // gRPC clients must fail to connect, so that they choose another member.
        let is_http2 = client.speaks_http2 && !matches!(self.scope, Scope::All | Scope::Grpc);
        let respond: Responder = Arc::new(move |path, _| self.respond(path));
        Box::pin(serve(stream, is_http2, respond))
    }
}

/// Responds to peers until the result is dropped. `reply` handles the body of a hello, if the member
/// accepts any.
pub(crate) fn serve_peers(
    ports: &[PeerPort],
    presence: impl Fn() -> Presence + Send + Sync + 'static,
    reply: impl Fn(&[u8]) -> Option<PeerReply> + Send + Sync + 'static,
) -> Result<JoinSet<()>, StartError> {
    let respond = move |path: &str, body: &[u8]| {
        let response = match path {
            hello::HELLO_PATH => reply(body),
            hello::PRESENCE_PATH => Some(hello::json_reply(&presence())),
            _ => None,
        };
        response.unwrap_or_else(|| {
            text(StatusCode::SERVICE_UNAVAILABLE, "the member has not started\n".to_owned())
        })
    };
    accept_peers(ports, Arc::new(respond))
}

fn accept_peers(ports: &[PeerPort], respond: Responder) -> Result<JoinSet<()>, StartError> {
    let failed = |source| StartError::System { operation: "serve peers", source };
    let mut tasks = JoinSet::new();
    for port in ports {
        let listener =
            port.bound.try_clone().and_then(Bound::into_peer_listener).map_err(failed)?;
        let handshake = port.handshake.clone();
        let respond = respond.clone();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let accepted = listener.accept_with(handshake.clone()).await;
                let respond = respond.clone();
                let connection = accepted.map(|secured| async move {
                    if let Some(stream) = secured.await {
                        serve(Box::new(stream), false, respond).await;
                    }
                });
                spawn(&mut connections, connection).await;
            }
        });
    }
    Ok(tasks)
}

/// Starts to serve a connection, and returns when there is room for the next.
async fn spawn(
    connections: &mut JoinSet<()>,
    accepted: io::Result<impl Future<Output = ()> + Send + 'static>,
) {
    let Ok(connection) = accepted else {
        tokio::time::sleep(clients::ACCEPT_BACKOFF).await;
        return;
    };

    connections.spawn(async { drop(timeout(CONNECTION_TIMEOUT, connection).await) });
    if connections.len() >= CONNECTIONS_MAX {
        connections.join_next().await;
    }
}

/// Serves HTTP on one connection.
async fn serve(stream: Box<dyn Stream>, is_http2: bool, respond: Responder) {
    let service = service_fn(move |request| {
        let respond = respond.clone();
        async move { Ok::<_, Infallible>(handle(request, respond).await) }
    });

    let stream = TokioIo::new(stream);
    drop(if is_http2 {
        http2::Builder::new(TokioExecutor::new()).serve_connection(stream, service).await
    } else {
        http1::Builder::new().keep_alive(false).serve_connection(stream, service).await
    });
}

async fn handle(request: Request<Incoming>, respond: Responder) -> Response<Full<Bytes>> {
    // A hello is the only request here whose body has an effect, so web pages may not send hellos.
    let (head, body) = request.into_parts();
    if head.uri.path() == hello::HELLO_PATH && WebPages::default().is_foreign(&head, true) {
        let mut refusal = Response::new(Full::default());
        *refusal.status_mut() = StatusCode::FORBIDDEN;
        return refusal;
    }

    // A body that is too large or incomplete counts as empty.
    let body = Limited::new(body, hello::HELLO_MAX_BYTES).collect().await;
    let body = body.map(|collected| collected.to_bytes()).unwrap_or_default();

    let reply = respond(head.uri.path(), &body);
    let mut response = Response::new(Full::new(reply.body));
    *response.status_mut() = reply.status;
    *response.headers_mut() = reply.headers;
    response
}

fn text(status: StatusCode, body: String) -> PeerReply {
    let plain =
        (http::header::CONTENT_TYPE, http::HeaderValue::from_static("text/plain; charset=utf-8"));
    PeerReply { status, headers: [plain].into_iter().collect(), body: Bytes::from(body) }
}
