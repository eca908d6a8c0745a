//! The request handler that an application supplies to the server.

use std::convert::Infallible;
use std::error::Error;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::{Request, Response, Version};
use http_body::Body;

use super::{PendingRequest, RequestBody};

/// The future that produces a response. It cannot fail.
pub type ResponseFuture<B> = Pin<Box<dyn Future<Output = Result<Response<B>, Infallible>> + Send>>;

/// Handles the requests of one connection. It keeps `pending` until the response starts.
pub trait Handler: Unpin {
    /// The body of a response.
    type Body: ResponseBody;
    /// An HTTP/2 request that has no response yet.
    type Call: Call<Body = Self::Body>;

    /// Whether an HTTP/1 client that has closed its sending side still gets its response. If so,
    /// calls that wait, such as watches, must check the [`super::ClientProbe`] themselves. If not,
    /// its request is dropped.
    const ALLOWS_HALF_CLOSE: bool = true;

    /// The only version that the client may use. With `None`, its first bytes decide.
    fn version(&self) -> Option<Version> {
        None
    }

    /// The client's address for the log, or `None` for a client on a Unix socket.
    fn client(&self) -> Option<SocketAddr>;

    /// Returns the counter for the bytes that are written to the connection.
    fn written_bytes(&self) -> Arc<AtomicU64> {
        Arc::default()
    }

    /// Handles an HTTP/1 request.
    fn respond(
        &self,
        request: Request<RequestBody>,
        pending: PendingRequest,
    ) -> ResponseFuture<Self::Body>;

    /// Accepts an HTTP/2 request. All calls of a connection run in one task.
    fn call(&self, request: Request<RequestBody>, pending: PendingRequest) -> Self::Call;
}

/// An HTTP/2 request that has no response yet. It is dropped if the client cancels it.
pub trait Call {
    /// The body of the response.
    type Body: ResponseBody;

    /// Produces the response.
    fn respond(self) -> impl Future<Output = Response<Self::Body>> + Send;
}

impl<B: ResponseBody> Call for ResponseFuture<B> {
    type Body = B;

    async fn respond(self) -> Response<B> {
        self.await.unwrap_or_else(|never| match never {})
    }
}

/// The body of a response.
pub trait ResponseBody:
    Body<Data = Bytes, Error = Box<dyn Error + Send + Sync>> + Send + Unpin + 'static
{
    /// Whether this is a gRPC response, to which the server adds no headers.
    fn is_grpc(&self) -> bool;

    /// Called when HTTP/2 flow control has let more of this body pass.
    fn moved(&self) {}

    /// Polled while an HTTP/2 stream waits. Ready if it must be reset.
    fn poll_evicted(&self, _: &Context<'_>) -> Poll<()> {
        Poll::Pending
    }
}
