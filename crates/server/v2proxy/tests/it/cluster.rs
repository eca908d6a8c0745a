//! Simulated members, and a client of the proxy.
//!
//! Invariants: a member treats each request as its `Behaviour` says; it records all requests.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use config::{ProxyMode, ProxySettings};
use http::{Request, Response, Version};
use http_body::{Body, Frame};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use httpserver::ConnectionSlot;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use peers::{BoxFuture, BoxedIo, Connector, PeerUrl};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{mpsc, watch};
use v2proxy::{ClusterFile, Proxy, Setup};

/// Timeout for actions that should be immediate, for a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// How a member treats requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Behaviour {
    /// Responds with 200, its name, the method, the target and the body.
    Responds,
    /// Responds with 500.
    Fails,
    /// Responds with 508, like a URL that leads back to the proxy, which then finds its own ID in the
    /// request.
    LeadsBack,
    /// Refuses connections.
    Refuses,
    /// Neither accepts nor refuses connections.
    IsFarAway,
    /// Accepts a connection, but reads nothing.
    IsStuck,
    /// Reads the request, and closes the connection.
    HangsUp,
    /// Reads the request, and never responds.
    IsSilent,
    /// Starts a response, which [`Cluster::event`] continues.
    Streams,
}

/// A body whose chunks are sent by the test.
struct Events(mpsc::UnboundedReceiver<&'static str>);

impl Body for Events {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let event = ready!(self.0.poll_recv(context));
        Poll::Ready(event.map(|event| Ok(Frame::data(Bytes::from_static(event.as_bytes())))))
    }
}

/// All simulated members of a cluster.
#[derive(Default)]
pub(crate) struct Cluster {
    behaviour: Mutex<BTreeMap<String, Behaviour>>,
    /// The received requests as text, in order.
    got: Mutex<Vec<String>>,
    streams: Mutex<Vec<mpsc::UnboundedSender<&'static str>>>,
    connections: AtomicUsize,
    /// Number of connections ever made for client requests.
    made: AtomicUsize,
    /// The ID of the proxy in the last request.
    proxy_id: Mutex<String>,
}

/// Creates the members `http://a:1`, `http://b:1`, ..., one for each of the given behaviours.
pub(crate) fn cluster(conducts: &[Behaviour]) -> Arc<Cluster> {
    let cluster = Arc::<Cluster>::default();
    for (name, behaviour) in ('a'..).zip(conducts) {
        cluster.is_now(&name.to_string(), *behaviour);
    }
    cluster
}

impl Cluster {
    pub(crate) fn is_now(&self, name: &str, behaviour: Behaviour) {
        self.behaviour.lock().insert(name.to_owned(), behaviour);
    }

    pub(crate) fn got(&self) -> Vec<String> {
        std::mem::take(&mut self.got.lock())
    }

    pub(crate) fn proxy_id(&self) -> String {
        self.proxy_id.lock().clone()
    }

    /// Returns the number of open connections.
    pub(crate) fn connections(&self) -> usize {
        self.connections.load(Ordering::SeqCst)
    }

    pub(crate) fn made(&self) -> usize {
        self.made.load(Ordering::SeqCst)
    }

    /// Waits until the members have this many open connections in total.
    pub(crate) async fn has_connections(&self, count: usize) {
        until(|| self.connections() == count).await;
    }

    /// Sends a chunk on the latest stream.
    pub(crate) async fn event(&self, text: &'static str) {
        until(|| !self.streams.lock().is_empty()).await;
        self.streams.lock().last().unwrap().send(text).unwrap();
    }

    /// Ends all streams cleanly.
    pub(crate) fn end_streams(&self) {
        self.streams.lock().clear();
    }

    fn behaviour_of(&self, name: &str) -> Behaviour {
        self.behaviour.lock().get(name).copied().unwrap_or(Behaviour::Refuses)
    }

    /// Returns the member list; every member has the client URL `http://<name>:1`.
    fn members(&self) -> String {
        let one = |(number, name): (usize, &String)| {
            format!(
                r#"{{"id":{},"peerURLs":["http://{name}:2"],"name":"{name}","clientURLs":["http://{name}:1"]}}"#,
                number + 1
            )
        };
        let all: Vec<String> = self.behaviour.lock().keys().enumerate().map(one).collect();
        format!("[{}]\n", all.join(","))
    }

    async fn respond(
        &self,
        name: &str,
        request: Request<Incoming>,
    ) -> Result<Response<BoxBody<Bytes, Infallible>>, io::Error> {
        let (parts, body) = request.into_parts();
        if parts.uri.path() == "/members" {
            let whole = Full::from(self.members()).boxed();
            return Ok(Response::builder().header("X-Etcd-Cluster-ID", "1").body(whole).unwrap());
        }
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let body = String::from_utf8_lossy(&body).into_owned();
        let line = format!("{name}: {} {} {body}", parts.method, parts.uri);
        let proxy_id = parts.headers.get("x-etcd-proxy").map(|value| value.to_str().unwrap());
        proxy_id.unwrap_or_default().clone_into(&mut self.proxy_id.lock());
        let client = parts.headers.get("x-forwarded-for").map(|value| value.to_str().unwrap());
        self.got.lock().push(format!("{line} for {}", client.unwrap_or("nobody")));
        // A middlebox may add this header, which HTTP/2 forbids.
        let head = Response::builder().header("proxy-connection", "keep-alive");
        match self.behaviour_of(name) {
            Behaviour::Responds => Ok(head.body(Full::from(line).boxed()).unwrap()),
            Behaviour::Fails => {
                Ok(Response::builder().status(500).body(Full::from("broken").boxed()).unwrap())
            }
            Behaviour::LeadsBack => {
                Ok(Response::builder().status(508).body(Full::default().boxed()).unwrap())
            }
            Behaviour::Refuses | Behaviour::HangsUp | Behaviour::IsFarAway | Behaviour::IsStuck => {
                Err(io::ErrorKind::ConnectionReset.into())
            }
            Behaviour::IsSilent => std::future::pending().await,
            Behaviour::Streams => {
                let (events, body) = mpsc::unbounded_channel();
                self.streams.lock().push(events);
                Ok(Response::new(Events(body).boxed()))
            }
        }
    }
}

/// Connects to the simulated members.
pub(crate) struct Network(pub(crate) Arc<Cluster>);

impl Connector for Network {
    fn connect<'a>(&'a self, url: &'a PeerUrl) -> BoxFuture<'a, io::Result<BoxedIo>> {
        let name = url.address().split(':').next().unwrap_or_default().to_owned();
        Box::pin(async move {
            if self.0.behaviour_of(&name) == Behaviour::Refuses {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let is_peer = url.address().ends_with(":2");
            if self.0.behaviour_of(&name) == Behaviour::IsFarAway && !is_peer {
                return std::future::pending().await;
            }
            let (ours, theirs) = tokio::io::duplex(64 * 1024);
            if self.0.behaviour_of(&name) == Behaviour::IsStuck && !is_peer {
                tokio::spawn(async move {
                    let _held = theirs;
                    std::future::pending::<()>().await;
                });
                return Ok(Box::new(ours) as BoxedIo);
            }
            let cluster = Arc::clone(&self.0);
            cluster.connections.fetch_add(1, Ordering::SeqCst);
            cluster.made.fetch_add(usize::from(!is_peer), Ordering::SeqCst);
            tokio::spawn(async move {
                let service = service_fn(|request| cluster.respond(&name, request));
                let connection = hyper::server::conn::http1::Builder::new()
                    .serve_connection(TokioIo::new(theirs), service);
                // Serving the connection fails if the simulated member closes it early.
                let _ = connection.await.is_ok();
                cluster.connections.fetch_sub(1, Ordering::SeqCst);
            });
            Ok(Box::new(ours) as BoxedIo)
        })
    }
}

pub(crate) fn settings(mode: ProxyMode) -> ProxySettings {
    ProxySettings {
        mode,
        failure_wait: Duration::from_secs(60),
        refresh_interval: Duration::from_secs(60),
        dial_timeout: Some(TIMEOUT),
        write_timeout: None,
        read_timeout: None,
        tls: Default::default(),
    }
}

/// A temporary directory, deleted at the end of the test.
pub(crate) struct Directory(pub(crate) PathBuf);

impl Directory {
    pub(crate) fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("etch-proxy-{}-{number}", std::process::id());
        Self(std::env::temp_dir().join(name))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0).is_ok();
    }
}

/// A running proxy with its directory.
pub(crate) struct Running {
    proxy: Proxy,
    stop: watch::Sender<bool>,
    pub(crate) directory: Directory,
}

/// Starts a proxy that requests the member list from member `a`.
pub(crate) async fn start(cluster: &Arc<Cluster>, settings: ProxySettings) -> Running {
    start_with(cluster, settings, None).await
}

pub(crate) async fn start_with(
    cluster: &Arc<Cluster>,
    settings: ProxySettings,
    origin: Option<&str>,
) -> Running {
    let directory = Directory::new();
    let proxy = Proxy::start(Setup {
        requests_max: 10,
        settings,
        origins: origin.map(|origin| [origin.to_owned()].into()),
        pages: httpserver::WebPages { admits_all: true, ..Default::default() },
        peer_urls: vec!["http://a:2".to_owned()],
        file: ClusterFile::below(directory.path()).unwrap(),
        clients: Arc::new(Network(Arc::clone(cluster))),
        peers: Arc::new(Network(Arc::clone(cluster))),
    });
    Running { proxy: proxy.await, stop: watch::Sender::new(false), directory }
}

impl Running {
    /// Opens a connection to the proxy.
    pub(crate) fn connect(&self) -> DuplexStream {
        self.connect_as(Version::HTTP_11)
    }

    fn connect_as(&self, version: Version) -> DuplexStream {
        let (ours, theirs) = tokio::io::duplex(64 * 1024);
        let (proxy, stopped) = (self.proxy.clone(), self.stop.subscribe());
        let client: SocketAddr = "10.0.0.9:7".parse().unwrap();
        let slot = ConnectionSlot::unlimited();
        tokio::spawn(async move {
            proxy.serve(theirs, version, Some(client), slot, stopped).await;
        });
        ours
    }

    /// Opens a connection for HTTP/2.
    pub(crate) fn connect_http2(&self) -> DuplexStream {
        self.connect_as(Version::HTTP_2)
    }

    /// Sends a request, which begins with method and target, and returns the whole response.
    pub(crate) async fn ask(&self, line: &str, body: &str) -> String {
        self.ask_with(line, "X-Nothing: 1", body).await
    }

    /// Like [`Running::ask`], with an additional header.
    pub(crate) async fn ask_with(&self, line: &str, header: &str, body: &str) -> String {
        let mut stream = self.connect();
        let length = if body.is_empty() {
            String::new()
        } else {
            format!("Content-Length: {}\r\n", body.len())
        };
        let head = format!("{line} HTTP/1.1\r\nHost: p\r\nConnection: close\r\n{header}\r\n");
        let request = format!("{head}{length}\r\n{body}");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        let read = tokio::time::timeout(TIMEOUT, stream.read_to_string(&mut response)).await;
        read.expect("a response within the time limit").unwrap();
        response
    }

    /// Sends a request, and returns status and body of the response.
    pub(crate) async fn told(&self, line: &str, body: &str) -> (u16, String) {
        let response = self.ask(line, body).await;
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        (head[9..12].parse().unwrap(), body.to_owned())
    }

    pub(crate) fn stop(&self) {
        self.stop.send_replace(true);
    }
}

/// Waits until the condition is true.
pub(crate) async fn until(mut is_so: impl FnMut() -> bool) {
    let looking = async {
        while !is_so() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, looking).await.expect("it becomes true within the time limit");
}
