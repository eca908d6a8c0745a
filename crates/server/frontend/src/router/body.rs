//! The one body type for the responses of all APIs on a client port.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::stream::{BoxStream, StreamExt as _};
use http_body::{Body, Frame};
use http_body_util::Full;
use httpserver::ResponseBody;

use crate::grpc::Outgoing;
use crate::v2http;

/// The body of a response.
pub enum ReplyBody {
    /// The complete body of a response from an HTTP endpoint.
    Whole(Full<Bytes>),
    /// The events of a v2 watch.
    Watch(v2http::WatchBody),
    /// The body of a gRPC response.
    Grpc(Outgoing),
    /// A large response, or the responses of a streaming call through the JSON gateway. An error
    /// aborts the response.
    Chunks(BoxStream<'static, Result<Bytes, api::Error>>),
}

impl From<Bytes> for ReplyBody {
    fn from(body: Bytes) -> Self {
        Self::Whole(Full::new(body))
    }
}

impl Body for ReplyBody {
    type Data = Bytes;
    type Error = Box<dyn std::error::Error + Send + Sync>;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        match self.get_mut() {
            Self::Whole(body) => Pin::new(body).poll_frame(context).map_err(|never| match never {}),
            Self::Watch(body) => Pin::new(body).poll_frame(context).map_err(Into::into),
            Self::Chunks(chunks) => {
                chunks.poll_next_unpin(context).map_ok(Frame::data).map_err(Into::into)
            }
            Self::Grpc(body) => Pin::new(body).poll_frame(context).map_err(Into::into),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(body) => body.is_end_stream(),
            Self::Watch(body) => body.is_end_stream(),
            Self::Chunks(_) => false,
            Self::Grpc(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> http_body::SizeHint {
        match self {
            Self::Whole(body) => body.size_hint(),
            Self::Watch(body) => body.size_hint(),
            Self::Chunks(_) => http_body::SizeHint::default(),
            Self::Grpc(body) => body.size_hint(),
        }
    }
}

impl ResponseBody for ReplyBody {
    fn is_grpc(&self) -> bool {
        matches!(self, Self::Grpc(_))
    }

    fn moved(&self) {
        if let Self::Grpc(Outgoing { transfer: Some(transfer), .. }) = self {
            transfer.moved();
        }
    }

    fn poll_evicted(&self, context: &Context<'_>) -> Poll<()> {
        match self {
            Self::Grpc(Outgoing { transfer: Some(transfer), .. }) => transfer.poll_evicted(context),
            _ => Poll::Pending,
        }
    }
}
