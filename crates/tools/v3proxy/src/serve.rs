//! A listener of the gRPC proxy: terminates TLS, and routes gRPC calls and HTTP requests.

use std::error::Error;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use cli::Flags;
use http::Request;
use http_body::{Body, Frame, SizeHint};
use httpserver::{
    ConnectionSlot, Handler, Limits, PendingRequest, RequestBody, ResponseBody, ResponseFuture,
    serve_connection,
};
use peers::RecentWarnings;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::calls::Proxy;
use crate::flags::{TIME_MAX, limit, period};
use crate::{StartError, listen, pages};

/// A connection is closed if no request arrives within this time.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn connection_limits(flags: &Flags) -> Result<Limits, StartError> {
    Ok(Limits {
        streams: limit(flags, "max-concurrent-streams")?.unwrap_or(u32::MAX),
        limits_pings: false,
        ping_interval: period(flags, "grpc-keepalive-interval").unwrap_or(TIME_MAX),
        ping_timeout: period(flags, "grpc-keepalive-timeout").unwrap_or(TIME_MAX),
        ..Limits::default()
    })
}

trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// What a listener serves, and how.
#[derive(Clone)]
pub(crate) struct Port {
    pub(crate) proxy: Arc<Proxy>,
    pub(crate) tls: Option<tls::Acceptor>,
    pub(crate) limits: Limits,
    pub(crate) has_grpc: bool,
}

impl Port {
    pub(crate) fn spawn(self, listener: TcpListener) {
        let port = Arc::new(self);
        tokio::spawn(listen::accept(listener, move |stream, remote| {
            Arc::clone(&port).serve(stream, remote)
        }));
    }

    async fn serve(self: Arc<Self>, stream: TcpStream, remote: SocketAddr) {
        let Some(stream) = self.handshake(stream, remote).await else { return };
        let (limits, is_used) = (self.limits, Arc::<AtomicBool>::default());
        let client = Client { port: self, remote, is_used: Arc::clone(&is_used) };
        // The connections end with the process.
        let (_never, stop) = watch::channel(false);
        let slot = ConnectionSlot::unlimited();
        let mut connection = pin!(serve_connection(stream, client, limits, slot, stop));
        let is_open = timeout(FIRST_REQUEST_TIMEOUT, &mut connection).await.is_err();
        if is_open && is_used.load(Ordering::Relaxed) {
            connection.await;
        }
    }

    async fn handshake(&self, stream: TcpStream, remote: SocketAddr) -> Option<Box<dyn Io>> {
        let Some(tls) = &self.tls else { return Some(Box::new(stream)) };
        let error = match timeout(self.limits.start_timeout, tls.accept(stream)).await {
            Ok(Ok(accepted)) => return Some(Box::new(tls.until_revoked(accepted))),
            Ok(Err(error)) if tls::is_hang_up(&error) => {
                tracing::debug!(%error, "remote-addr" = %remote, "client disconnected during the handshake");
                return None;
            }
            Ok(Err(error)) => tls::words(&error),
            Err(_) => "TLS handshake timeout".to_owned(),
        };
        static RECENT: LazyLock<RecentWarnings> = LazyLock::new(RecentWarnings::default);
        if RECENT.admit_refusal(Some(remote.ip()), &error) {
            tracing::warn!(error, "remote-addr" = %remote, "rejected connection");
        }
        None
    }
}

/// The client of one connection.
struct Client {
    port: Arc<Port>,
    remote: SocketAddr,
    is_used: Arc<AtomicBool>,
}

impl Handler for Client {
    type Body = Reply;
    type Call = ResponseFuture<Reply>;

    fn client(&self) -> Option<SocketAddr> {
        Some(self.remote)
    }

    fn respond(
        &self,
        request: Request<RequestBody>,
        pending: PendingRequest,
    ) -> ResponseFuture<Reply> {
        self.is_used.store(true, Ordering::Relaxed);
        let kind = request.headers().get(http::header::CONTENT_TYPE);
        // A web page can send this content type, but only over HTTP/1 unless there is TLS.
        let is_grpc = self.port.has_grpc
            && request.version() == http::Version::HTTP_2
            && kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"));
        let (proxy, remote) = (Arc::clone(&self.port.proxy), self.remote);
        Box::pin(async move {
            let _pending = pending;
            let response = if is_grpc {
                proxy.respond(request, remote).await
            } else {
                pages::respond(&proxy, request.method(), request.uri().path()).await
            };
            Ok(response.map(|body| Reply { body, is_grpc }))
        })
    }

    fn call(
        &self,
        request: Request<RequestBody>,
        pending: PendingRequest,
    ) -> ResponseFuture<Reply> {
        self.respond(request, pending)
    }
}

/// The body of a call's response or of a page.
struct Reply {
    body: tonic::body::Body,
    is_grpc: bool,
}

impl ResponseBody for Reply {
    fn is_grpc(&self) -> bool {
        self.is_grpc
    }
}

impl Body for Reply {
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        Pin::new(&mut self.body).poll_frame(context).map_err(Into::into)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
