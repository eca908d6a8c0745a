//! A blocking gRPC client that can call any method. It sends typed messages, JSON, or arbitrary
//! bytes, which may be malformed.
//!
//! Owns:       one connection per [`Client`], and the thread that runs it.
//! Uses:       tonic for the connection, and the message types of the crate `proto`.
//! Never:      repeats a failed request.
//! Invariants: every wait has a timeout. Messages of a stream are returned in order. Only a few of
//!             them are buffered, so if a test stops reading, the server soon cannot send more.
//! Source:     etcd's v3 API.

pub mod json;
pub mod leases;
pub mod typed;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use http_body_util::{BodyExt, Full};
use prost::Message;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::mpsc;
use tonic::client::Grpc;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::codegen::http;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};
use tower::ServiceExt;

/// Maximum time for a response. It is longer than the time after which a server itself reports a
/// timeout.
pub const TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of messages of a stream that are received before the test reads them.
const STREAM_MESSAGES_MAX: usize = 4;

/// An error from the server or the connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallError {
    /// The gRPC status code.
    pub code: Code,
    /// The text of the error. It must not change, because clients may compare it.
    pub message: String,
}

impl From<Status> for CallError {
    fn from(status: Status) -> Self {
        Self { code: status.code(), message: status.message().to_owned() }
    }
}

/// A connection to one member. It is opened at the first request.
#[derive(Clone, Debug)]
pub struct Client {
    runtime: Arc<Runtime>,
    channel: Channel,
    unary_timeout: Duration,
    /// The address of the member.
    pub server: SocketAddr,
    /// Whether JSON calls use the gateway. All other calls use gRPC.
    pub uses_gateway: bool,
    /// The auth token for all calls except [`Client::raw`].
    pub token: Option<String>,
}

impl Client {
    /// Creates a client for the member that listens for clients on the address `server`.
    ///
    /// # Panics
    /// If no thread can be started.
    #[must_use]
    pub fn new(server: SocketAddr) -> Self {
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("start a thread for the connection");
        let endpoint = Endpoint::from_shared(format!("http://{server}")).expect("a URL");
        let guard = runtime.enter();
        let channel = endpoint.connect_timeout(TIMEOUT).connect_lazy();
        drop(guard);
        Self {
            runtime: Arc::new(runtime),
            channel,
            unary_timeout: TIMEOUT,
            server,
            uses_gateway: false,
            token: None,
        }
    }

    /// Gives up unary calls after this time instead of [`TIMEOUT`].
    #[must_use]
    pub fn with_timeout(self, unary_timeout: Duration) -> Self {
        Self { unary_timeout, ..self }
    }

    /// Makes a unary call, such as `unary("/etcdserverpb.KV/Put", &PutRequest { .. })`.
    ///
    /// # Errors
    /// The error of the server, or `DeadlineExceeded` after [`TIMEOUT`].
    ///
    /// # Panics
    /// If the response cannot be decoded as a message of type `A`.
    pub fn unary<A: Message + Default>(
        &self,
        path: &str,
        request: &impl Message,
    ) -> Result<A, CallError> {
        let reply = self.unary_bytes(path, &[], request.encode_to_vec().into())?;
        Ok(A::decode(reply).unwrap_or_else(|error| panic!("reply of {path}: {error}")))
    }

    /// Makes a unary call with encoded messages and request metadata.
    ///
    /// # Errors
    /// The same as for [`Client::unary`].
    pub fn unary_bytes(
        &self,
        path: &str,
        metadata: &[(&str, &str)],
        request: Bytes,
    ) -> Result<Bytes, CallError> {
        let request = self.with_metadata(tonic::Request::new(request), metadata);
        let (mut grpc, path) = (self.grpc(), method(path));
        let reply = async {
            grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
            grpc.unary(request, path, Raw).await.map(tonic::Response::into_inner)
        };
        let time_limit = self.unary_timeout;
        self.within(time_limit, reply)
            .unwrap_or_else(|| Err(late(time_limit)))
            .map_err(CallError::from)
    }

    /// Opens a bidirectional stream. The request is sent immediately, even if the test never sends
    /// a message.
    #[must_use]
    pub fn stream(&self, path: &str, metadata: &[(&str, &str)]) -> Stream {
        let (requests, outgoing) = mpsc::unbounded_channel();
        let (received, replies) = mpsc::channel(STREAM_MESSAGES_MAX);
        let outgoing = tonic::Request::new(UnboundedReceiverStream::new(outgoing));
        let (mut grpc, path) = (self.grpc(), method(path));
        let outgoing = self.with_metadata(outgoing, metadata);
        self.runtime.spawn(async move {
            let outcome = async {
                grpc.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
                let mut replies = grpc.streaming(outgoing, path, Raw).await?.into_inner();
                while let Some(message) = replies.message().await? {
                    if received.send(Received::Message(message)).await.is_err() {
                        break;
                    }
                }
                Ok::<(), Status>(())
            };
            // If the caller has dropped the `Stream`, nobody needs further messages from the
            // server.
            let outcome = tokio::select! {
                outcome = outcome => outcome,
                () = received.closed() => return,
            };
            let _ = received.send(Received::End(outcome.map_err(CallError::from))).await;
        });
        Stream { client: self.clone(), requests: Some(requests), replies }
    }

    /// Sends any bytes as the body of a call. They may be malformed.
    ///
    /// # Errors
    /// If the connection fails or there is no response within [`TIMEOUT`].
    ///
    /// # Panics
    /// If a header is invalid.
    pub fn raw(
        &self,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<RawReply, CallError> {
        let mut request = http::Request::post(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(tonic::body::Body::new(Full::new(body))).expect("a request");
        let channel = self.channel.clone();
        let reply = async {
            let reply = channel.oneshot(request).await.map_err(|error| error.to_string())?;
            let (head, body) = reply.into_parts();
            let body = body.collect().await.map_err(|error| error.to_string())?;
            let trailers: http::HeaderMap = body.trailers().cloned().unwrap_or_default();
            let (head, status) = (head.headers, head.status.as_u16());
            Ok::<_, String>(RawReply { status, headers: head, body: body.to_bytes(), trailers })
        };
        let failed = |message: String| CallError { code: Code::Unavailable, message };
        self.within(TIMEOUT, reply).unwrap_or_else(|| Err("no response".to_owned())).map_err(failed)
    }

    fn with_metadata<T>(
        &self,
        mut request: tonic::Request<T>,
        metadata: &[(&str, &str)],
    ) -> tonic::Request<T> {
        let token = self.token.as_deref().map(|token| ("token", token));
        for (name, value) in token.iter().chain(metadata) {
            let key: tonic::metadata::AsciiMetadataKey = name.parse().expect("a name of metadata");
            request.metadata_mut().insert(key, value.parse().expect("a value of metadata"));
        }
        request
    }

    fn grpc(&self) -> Grpc<Channel> {
        Grpc::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }

    fn within<T>(&self, time_limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        self.runtime.block_on(async { tokio::time::timeout(time_limit, work).await.ok() })
    }
}

/// The unparsed response to [`Client::raw`].
#[derive(Clone, Debug)]
pub struct RawReply {
    /// HTTP status.
    pub status: u16,
    /// Headers.
    pub headers: http::HeaderMap,
    /// The body, including the prefixes of gRPC messages.
    pub body: Bytes,
    /// The trailers: headers that the server sends after the body.
    pub trailers: http::HeaderMap,
}

impl RawReply {
    /// The value of the trailer with this name. In a response without a body, etcd sends trailers
    /// as headers, so the headers are searched too.
    #[must_use]
    pub fn trailer(&self, name: &str) -> Option<&str> {
        self.trailers.get(name).or_else(|| self.headers.get(name))?.to_str().ok()
    }
}

/// The result of reading from a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Received {
    /// An encoded message.
    Message(Bytes),
    /// The stream has ended: successfully, or with an error.
    End(Result<(), CallError>),
    /// Nothing arrived in time.
    Timeout,
}

/// A bidirectional stream. Dropping it cancels the call.
#[derive(Debug)]
pub struct Stream {
    client: Client,
    requests: Option<mpsc::UnboundedSender<Bytes>>,
    replies: mpsc::Receiver<Received>,
}

impl Stream {
    /// Sends a message.
    pub fn send(&self, message: &impl Message) {
        self.send_bytes(message.encode_to_vec().into());
    }

    /// Sends an encoded message.
    pub fn send_bytes(&self, message: Bytes) {
        if let Some(requests) = &self.requests {
            // Sending fails if the stream has ended. The error is ignored, because the next read
            // reports the end of the stream.
            let _ = requests.send(message);
        }
    }

    /// Closes the client's side of the stream. The server can still send messages.
    pub fn half_close(&mut self) {
        self.requests = None;
    }

    /// Waits up to `time_limit` for a message or the end of the stream.
    pub fn receive(&mut self, time_limit: Duration) -> Received {
        let Self { client, replies, .. } = self;
        match client.within(time_limit, replies.recv()) {
            Some(received) => received.unwrap_or(Received::End(Ok(()))),
            None => Received::Timeout,
        }
    }

    /// Waits up to [`TIMEOUT`] for the next message.
    ///
    /// # Panics
    /// If no message arrives in time, or if the message cannot be decoded as type `A`.
    #[expect(clippy::should_implement_trait, reason = "an iterator would be of one type and end")]
    #[track_caller]
    pub fn next<A: Message + Default>(&mut self) -> A {
        self.next_within(TIMEOUT)
    }

    /// Waits up to `time_limit` for the next message.
    ///
    /// # Panics
    /// The same as for [`Stream::next`].
    #[track_caller]
    pub fn next_within<A: Message + Default>(&mut self, time_limit: Duration) -> A {
        match self.receive(time_limit) {
            Received::Message(bytes) => A::decode(bytes).expect("a message of this type"),
            other => panic!("a message was expected, not {other:?}"),
        }
    }
}

fn method(path: &str) -> PathAndQuery {
    path.parse().unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn late(time_limit: Duration) -> Status {
    Status::deadline_exceeded(format!("no response within {time_limit:?}"))
}

/// A codec that passes encoded messages through unchanged.
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, item: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put(item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}
