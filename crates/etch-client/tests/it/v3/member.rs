//! A simulated member whose answers are chosen by the test. It supports gRPC over HTTP/2 and
//! nothing else.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex};

use bytes::{Buf as _, Bytes};
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::TcpListener;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tonic::Code;
use tonic::codegen::tokio_stream::wrappers::UnboundedReceiverStream;

/// Length of the head of each message: one byte for compression, and the length of the message.
const PREFIX_BYTES: usize = 5;

/// A request that the member received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Call {
    /// The last part of the request's path, such as `Range`.
    pub(crate) method: String,
    /// The auth token of the user.
    pub(crate) token: String,
    /// The first message in the request.
    message: Bytes,
}

impl Call {
    pub(crate) fn read<M: Message + Default>(&self) -> M {
        M::decode(self.message.clone()).expect("the message of this method")
    }
}

/// How the member reacts to a request.
pub(crate) enum Reply {
    /// The member sends these messages and ends the stream.
    Send(Vec<Vec<u8>>),
    /// The member sends these messages and keeps the stream open.
    SendAndHold(Vec<Vec<u8>>),
    Refuse(Code, &'static str),
    /// The member never answers.
    Silence,
    /// The member closes the connection.
    HangUp,
}

impl Reply {
    pub(crate) fn message(message: &impl Message) -> Self {
        Self::Send(vec![message.encode_to_vec()])
    }
}

/// The simulated member. Dropping it closes all its connections.
pub(crate) struct Member {
    pub(crate) url: String,
    calls: Arc<Mutex<Vec<Call>>>,
    task: JoinHandle<()>,
}

type Responder = Arc<dyn Fn(&Call) -> Reply + Send + Sync>;

impl Member {
    /// Starts a member on a free port. It passes health checks; `responder` gets all other requests.
    pub(crate) async fn start(responder: impl Fn(&Call) -> Reply + Send + Sync + 'static) -> Self {
        Self::with_checks(move |call| {
            if call.method == "Check" { Reply::message(&()) } else { responder(call) }
        })
        .await
    }

    /// Starts a member whose `responder` also gets the health checks, which are not recorded.
    pub(crate) async fn with_checks(
        responder: impl Fn(&Call) -> Reply + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.94.1.1:0").await.expect("an address of our own");
        let url = format!("http://{}", listener.local_addr().expect("it listens"));
        let calls = Arc::new(Mutex::new(Vec::new()));
        let (responder, kept): (Responder, _) = (Arc::new(responder), Arc::clone(&calls));
        let task = tokio::spawn(async move {
            let mut connections = tokio::task::JoinSet::new();
            loop {
                let (stream, _) = listener.accept().await.expect("a connection");
                stream.set_nodelay(true).expect("a TCP socket");
                connections.spawn(serve(stream, Arc::clone(&responder), Arc::clone(&kept)));
            }
        });
        Self { url, calls, task }
    }

    /// All requests received so far.
    pub(crate) fn calls(&self) -> Vec<Call> {
        self.calls.lock().expect("no holder panics").clone()
    }

    /// The requests of one method received so far.
    pub(crate) fn calls_of(&self, method: &str) -> Vec<Call> {
        self.calls().into_iter().filter(|call| call.method == method).collect()
    }

    /// The methods of all requests received so far.
    pub(crate) fn methods(&self) -> Vec<String> {
        self.calls().into_iter().map(|call| call.method).collect()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(stream: tokio::net::TcpStream, responder: Responder, calls: Arc<Mutex<Vec<Call>>>) {
    let hang_up = Arc::new(Notify::new());
    let service = service_fn(|request: Request<Incoming>| {
        let (responder, calls, hang_up) =
            (Arc::clone(&responder), Arc::clone(&calls), Arc::clone(&hang_up));
        async move {
            let call = read(request).await;
            if call.method != "Check" {
                calls.lock().expect("no holder panics").push(call.clone());
            }
            Ok::<_, Infallible>(respond(responder(&call), hang_up).await)
        }
    });
    let connection =
        http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service);
    tokio::select! {
        _ = connection => {}
        () = hang_up.notified() => {}
    }
}

async fn read(request: Request<Incoming>) -> Call {
    let path = request.uri().path().to_owned();
    let token = request.headers().get("token").and_then(|token| token.to_str().ok());
    let token = token.unwrap_or_default().to_owned();
    let (mut body, mut bytes) = (request.into_body(), Vec::new());
    // The request of a stream may not have ended yet, but only its first message is needed.
    let is_whole = |bytes: &[u8]| {
        let length = bytes.get(1..PREFIX_BYTES).map(|mut length| length.get_u32());
        length.is_some_and(|length| bytes.len() >= PREFIX_BYTES + length as usize)
    };
    while !is_whole(&bytes) {
        let frame = body.frame().await.expect("a message").expect("a frame");
        bytes.extend_from_slice(&frame.into_data().expect("data"));
    }
    let method = path.rsplit('/').next().unwrap_or_default().to_owned();
    Call { method, token, message: Bytes::from(bytes).slice(PREFIX_BYTES..) }
}

type Body = StreamBody<UnboundedReceiverStream<Result<Frame<Bytes>, io::Error>>>;

async fn respond(reply: Reply, hang_up: Arc<Notify>) -> Response<Body> {
    let (frames, queue) = mpsc::unbounded_channel();
    let (messages, status) = match reply {
        Reply::Send(messages) => (messages, Some((Code::Ok, ""))),
        Reply::SendAndHold(messages) => (messages, None),
        Reply::Refuse(code, text) => (Vec::new(), Some((code, text))),
        Reply::Silence => std::future::pending().await,
        Reply::HangUp => {
            hang_up.notify_one();
            std::future::pending().await
        }
    };
    for message in messages {
        let length = u32::try_from(message.len()).expect("a short message").to_be_bytes();
        let frame = [&[0], &length[..], &message].concat();
        let _ = frames.send(Ok(Frame::data(frame.into())));
    }
    match status {
        Some((code, text)) => {
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", HeaderValue::from(code as i32));
            trailers.insert("grpc-message", HeaderValue::from_static(text));
            let _ = frames.send(Ok(Frame::trailers(trailers)));
        }
        None => {
            // Dropping the sender ends the stream, so it is kept until the client closes the
            // connection.
            tokio::spawn(async move { frames.closed().await });
        }
    }
    let response = Response::builder().header("content-type", "application/grpc");
    response.body(StreamBody::new(UnboundedReceiverStream::new(queue))).expect("a response")
}
