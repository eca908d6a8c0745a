//! A port of the gRPC proxy: TLS, both versions of HTTP, and the choice between calls and pages.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cli::Flags;
use http::{Request, Response};
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;
use tonic::body::Body;

use crate::calls::Proxy;
use crate::flags::{TIME_MAX, limit, period};
use crate::{StartError, listen, pages};

/// A connection is closed if its TLS handshake takes longer.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection is closed if it has brought no request in this time.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn http_settings(flags: &Flags) -> Result<Builder<TokioExecutor>, StartError> {
    let mut http = Builder::new(TokioExecutor::new());
    http.http1().timer(TokioTimer::new());
    http.http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(limit::<u32>(flags, "max-concurrent-streams")?)
        .max_pending_accept_reset_streams(RESETS_MAX)
        .keep_alive_interval(period(flags, "grpc-keepalive-interval"))
        .keep_alive_timeout(period(flags, "grpc-keepalive-timeout").unwrap_or(TIME_MAX));
    Ok(http)
}

/// A connection is closed if its client cancels more calls than this before they have been read.
const RESETS_MAX: usize = 4096;

trait Io: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// What a listener serves, and how.
#[derive(Clone)]
pub(crate) struct Port {
    pub(crate) proxy: Arc<Proxy>,
    pub(crate) tls: Option<tls::Acceptor>,
    pub(crate) http: Builder<TokioExecutor>,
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
        let stream = match self.handshake(stream).await {
            Ok(stream) => stream,
            Err(error) => {
                return tracing::warn!(error, "remote-addr" = %remote, "rejected connection");
            }
        };
        let is_used = AtomicBool::new(false);
        let service = hyper::service::service_fn(|request| {
            is_used.store(true, Ordering::Relaxed);
            Arc::clone(&self).route(request, remote)
        });
        let mut connection = pin!(self.http.serve_connection(TokioIo::new(stream), service));
        let is_open = timeout(FIRST_REQUEST_TIMEOUT, &mut connection).await.is_err();
        if is_open && is_used.load(Ordering::Relaxed) {
            // Clients may leave without saying so.
            let _ = connection.await;
        }
    }

    async fn handshake(&self, stream: TcpStream) -> Result<Box<dyn Io>, String> {
        let Some(tls) = &self.tls else { return Ok(Box::new(stream)) };
        let accepted = timeout(HANDSHAKE_TIMEOUT, tls.accept(stream))
            .await
            .map_err(|_| "TLS handshake timeout")?;
        Ok(Box::new(accepted.map_err(|error| tls::words(&error))?.stream))
    }

    async fn route(
        self: Arc<Self>,
        request: Request<Incoming>,
        remote: SocketAddr,
    ) -> Result<Response<Body>, Infallible> {
        let kind = request.headers().get(http::header::CONTENT_TYPE);
        if self.has_grpc && kind.is_some_and(|it| it.as_bytes().starts_with(b"application/grpc")) {
            return Ok(self.proxy.answer(request, remote).await);
        }
        Ok(pages::answer(&self.proxy, request.method(), request.uri().path()).await)
    }
}
