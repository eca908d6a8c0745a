//! An HTTP/2 connection for gRPC.
//!
//! Invariants: small frames are copied into one buffer and sent in one write. Flow control never
//!             delays a response, unless the caller chooses the window.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use anyhow::Context as _;
use bytes::{Bytes, BytesMut};
use h2::client::{Builder, SendRequest};
use h2::{RecvStream, SendStream};
use http::{HeaderMap, HeaderValue, Method, Request, Uri, Version};
use prost::Message;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::message;

/// Size of the flow-control windows in bytes. It is larger than any response, so the server can
/// always send a response without waiting for the client.
const STREAM_WINDOW: u32 = 16 << 20;
const CONNECTION_WINDOW: u32 = 64 << 20;

/// Why a request failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    /// The server returned an error or a wrong response; the connection can still be used.
    #[error("{0}")]
    Response(String),
    /// The connection is broken.
    #[error("{0}")]
    Connection(String),
}

impl From<&str> for RequestError {
    fn from(message: &str) -> Self {
        Self::Response(message.to_owned())
    }
}

impl From<h2::Error> for RequestError {
    fn from(error: h2::Error) -> Self {
        Self::Connection(format!("http2: {error}"))
    }
}

/// An HTTP/2 connection. Clones of this value use the same connection.
#[derive(Clone, Debug)]
pub(crate) struct Channel {
    send: SendRequest<Bytes>,
    url: String,
    token: Option<HeaderValue>,
}

/// The request headers for one method.
#[derive(Clone, Debug)]
pub(crate) struct Head {
    uri: Uri,
    headers: HeaderMap,
}

impl Channel {
    /// Opens a connection, which runs on the runtime of this thread.
    ///
    /// # Errors
    /// If there is no server or it does not support HTTP/2.
    pub(crate) async fn connect(endpoint: &str, token: Option<&str>) -> anyhow::Result<Self> {
        let token = token.map(HeaderValue::from_str).transpose()?;
        Ok(Self { token, ..Self::over(connect(endpoint).await?, "http", endpoint).await? })
    }

    /// Speaks HTTP/2 on a stream to `endpoint`, whose URL begins with `scheme`.
    ///
    /// # Errors
    /// If the server does not support HTTP/2.
    pub(crate) async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
        scheme: &str,
        endpoint: &str,
    ) -> anyhow::Result<Self> {
        let mut builder = Builder::new();
        builder
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .max_frame_size(1 << 20)
            .enable_push(false);
        Self::handshake(&builder, stream, scheme, endpoint).await
    }

    /// Opens a connection on which an unread stream stalls after `window_bytes`, while the others
    /// continue. The gRPC libraries behave like this.
    ///
    /// # Errors
    /// Like [`Channel::connect`].
    pub(crate) async fn with_window(endpoint: &str, window_bytes: u32) -> anyhow::Result<Self> {
        let mut builder = Builder::new();
        builder.initial_window_size(window_bytes).initial_connection_window_size(u32::MAX / 2);
        Self::handshake(&builder, connect(endpoint).await?, "http", endpoint).await
    }

    async fn handshake(
        builder: &Builder,
        stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
        scheme: &str,
        endpoint: &str,
    ) -> anyhow::Result<Self> {
        let (send, connection) = builder
            .handshake(Unvectored(stream))
            .await
            .with_context(|| format!("speak HTTP/2 to {endpoint}"))?;
        // The result of the connection task is ignored, because an error of the connection also
        // fails the requests on it.
        tokio::task::spawn_local(async move { drop(connection.await) });
        Ok(Self { send, url: format!("{scheme}://{endpoint}"), token: None })
    }

    /// The headers for requests of a method, such as `/etcdserverpb.KV/Put`.
    ///
    /// # Errors
    /// If the address of the server is malformed.
    pub(crate) fn head(&self, method: &str) -> anyhow::Result<Head> {
        let uri = format!("{}{method}", self.url).parse()?;
        let mut headers = HeaderMap::new();
        headers.insert("content-type", HeaderValue::from_static("application/grpc"));
        headers.insert("te", HeaderValue::from_static("trailers"));
        if let Some(token) = &self.token {
            headers.insert("token", token.clone());
        }
        Ok(Head { uri, headers })
    }

    /// Sends one framed message and returns the response message without its frame.
    ///
    /// # Errors
    /// If the response is not exactly one message with gRPC status 0.
    pub(crate) async fn unary(&mut self, head: &Head, frame: Bytes) -> Result<Bytes, RequestError> {
        let (mut reply, mut stream) = self.begin(head).await?;
        stream.send_data(frame, true)?;
        reply.whole().await
    }

    /// Sends one request, and decodes its response.
    pub(crate) async fn call<T: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> anyhow::Result<T> {
        let frame = message::frame(request).into();
        Ok(T::decode(self.clone().unary(&self.head(method)?, frame).await?)?)
    }

    /// Opens a stream, and asks for `count` equal watchers. The caller must keep both halves.
    pub(crate) async fn watch(
        &mut self,
        create: WatchCreateRequest,
        count: usize,
    ) -> anyhow::Result<(Reply, SendStream<Bytes>)> {
        let (reply, mut requests) = self.begin(&self.head("/etcdserverpb.Watch/Watch")?).await?;
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        requests.send_data(message::frame(&request).repeat(count).into(), false)?;
        Ok((reply, requests))
    }

    /// Opens a bidirectional stream.
    ///
    /// # Errors
    /// If the connection is broken.
    pub(crate) async fn begin(
        &mut self,
        head: &Head,
    ) -> Result<(Reply, SendStream<Bytes>), RequestError> {
        poll_fn(|context| self.send.poll_ready(context)).await?;
        let mut request = Request::new(());
        *request.method_mut() = Method::POST;
        *request.uri_mut() = head.uri.clone();
        *request.version_mut() = Version::HTTP_2;
        *request.headers_mut() = head.headers.clone();
        let (response, stream) = self.send.send_request(request, false)?;
        let state = State::Waiting(response);
        Ok((Reply { state, buffer: BytesMut::new() }, stream))
    }
}

/// Opens a TCP connection without Nagle's delay.
///
/// # Errors
/// If there is no server.
pub(crate) async fn connect(endpoint: &str) -> anyhow::Result<TcpStream> {
    let stream = TcpStream::connect(endpoint).await;
    let stream = stream.with_context(|| format!("connect to {endpoint}"))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// The response to a request.
#[derive(Debug)]
pub(crate) struct Reply {
    state: State,
    buffer: BytesMut,
}

#[derive(Debug)]
enum State {
    Waiting(h2::client::ResponseFuture),
    Reading(RecvStream),
    Ended,
}

impl Reply {
    /// Returns the message of a response that must consist of exactly one message.
    pub(crate) async fn whole(&mut self) -> Result<Bytes, RequestError> {
        let message = self.message().await?;
        let message = message.ok_or_else(|| RequestError::Response("no message".to_owned()))?;
        match self.message().await? {
            None => Ok(message),
            Some(_) => Err(RequestError::Response("several messages".to_owned())),
        }
    }

    /// Returns the next response of a watch stream. Fails if the stream or a watcher has ended.
    pub(crate) async fn watch_response(&mut self) -> anyhow::Result<WatchResponse> {
        let response =
            WatchResponse::decode(self.message().await?.context("the watch has ended")?)?;
        anyhow::ensure!(
            !response.canceled,
            "the watcher was cancelled: {}",
            response.cancel_reason
        );
        Ok(response)
    }

    /// The same, but only counts the events, which is much cheaper than decoding them.
    pub(crate) async fn count_events(&mut self) -> anyhow::Result<u64> {
        let response = self.message().await?.context("the watch has ended")?;
        let mut events = 0;
        let mut is_canceled = false;
        message::fields(&response, |tag, _| {
            events += u64::from(tag == 11);
            is_canceled |= tag == 4;
        })
        .map_err(RequestError::from)?;
        anyhow::ensure!(!is_canceled, "the watcher was cancelled");
        Ok(events)
    }

    /// Waits for the headers of the response.
    ///
    /// # Errors
    /// If they end the stream with an error.
    pub(crate) async fn begun(&mut self) -> Result<(), RequestError> {
        let State::Waiting(response) = &mut self.state else { return Ok(()) };
        let response = response.await?;
        if response.headers().contains_key("grpc-status") || response.status() != 200 {
            self.state = State::Ended;
            return status(Some(response.headers()), response.status());
        }

        self.state = State::Reading(response.into_body());
        Ok(())
    }

    /// Returns the next message, or `None` if the stream has ended successfully.
    ///
    /// # Errors
    /// If the stream ended with an error.
    pub(crate) async fn message(&mut self) -> Result<Option<Bytes>, RequestError> {
        loop {
            if let Some(message) = message::take_message(&mut self.buffer)? {
                return Ok(Some(message));
            }
            match &mut self.state {
                State::Waiting(_) => self.begun().await?,
                State::Reading(body) => match body.data().await {
                    Some(data) => {
                        let data = data?;
                        body.flow_control().release_capacity(data.len())?;
                        self.buffer.extend_from_slice(&data);
                    }
                    None => {
                        let trailers = body.trailers().await?;
                        self.state = State::Ended;
                        if !self.buffer.is_empty() {
                            return Err(RequestError::Response("part of a message".to_owned()));
                        }
                        status(trailers.as_ref(), http::StatusCode::OK)?;
                    }
                },
                State::Ended => return Ok(None),
            }
        }
    }
}

fn status(headers: Option<&HeaderMap>, http: http::StatusCode) -> Result<(), RequestError> {
    let text = |name: &str| {
        let value = headers.and_then(|headers| headers.get(name));
        value.map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
    };
    match text("grpc-status").as_deref() {
        Some("0") => Ok(()),
        Some(code) => {
            let message = text("grpc-message").unwrap_or_default();
            Err(RequestError::Response(format!("grpc status {code}: {message}")))
        }
        None => Err(RequestError::Response(format!("no grpc status, HTTP {http}"))),
    }
}

/// A socket that makes `h2` copy small frames into one buffer instead of passing many slices.
struct Unvectored<S>(S);

impl<S: AsyncRead + Unpin> AsyncRead for Unvectored<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Unvectored<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        false
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
