//! One HTTP/2 call: waits for the response, sends it, and ends early if the client
//! cancels the call.

use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::response::Parts;
use http::{HeaderValue, Response, header};
use http_body::Body as _;

use super::body::Unread;
use crate::server::{Call, ResponseBody};

/// HTTP/1.1 headers that HTTP/2 forbids.
const HTTP1_HEADERS: [header::HeaderName; 4] = [
    header::CONNECTION,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
    header::HeaderName::from_static("proxy-connection"),
];
/// Maximum size of a first response chunk that is passed to `h2` without waiting for flow-control
/// credit. For most calls, the first chunk is the complete response.
const FIRST_CHUNK_BYTES: usize = 16 << 10;
/// `h2` gives a stream the connection's credit for all that it was passed, before the next stream
/// gets any. So streams take turns of this size.
const SLICE_BYTES: usize = 32 << 10;

/// Sends the response of a call once it is ready.
#[expect(clippy::manual_async_fn, reason = "an async function holds its arguments twice")]
pub(super) fn serve(
    call: impl Call,
    mut reply: SendResponse<Bytes>,
    unread: Unread,
) -> impl Future<Output = ()> {
    async move {
        let begun = send_head(pin!(call.respond()), &mut reply, &unread).await;
        let sent = match begun {
            Ok(Some(mut rest)) => {
                let (body, stream) = &mut rest;
                send_body(body, stream, &unread).await
            }
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };

        if let Err(error) = sent {
            tracing::debug!(%error, "call ended");
        }
    }
}

/// Waits for the response and sends its headers. Returns its body, unless that is empty.
async fn send_head<B: ResponseBody>(
    mut response: Pin<&mut impl Future<Output = Response<B>>>,
    reply: &mut SendResponse<Bytes>,
    unread: &Unread,
) -> Result<Option<(B, SendStream<Bytes>)>, h2::Error> {
    let response = std::future::poll_fn(|context| match response.as_mut().poll(context) {
        Poll::Ready(response) => Poll::Ready(Ok(response)),
        Poll::Pending => poll_cancelled(reply.poll_reset(context), unread, context).map(Err),
    });
    let (parts, body) = response.await?.into_parts();

    let is_empty = body.is_end_stream();
    let head = Response::from_parts(complete_headers(parts, &body), ());
    let stream = reply
        .send_response(head, is_empty)
        .inspect_err(|_| reply.send_reset(Reason::INTERNAL_ERROR))?;
    Ok(if is_empty { None } else { Some((body, stream)) })
}

/// Completes the headers of an HTTP response. The headers of a gRPC response need no changes.
fn complete_headers(mut parts: Parts, body: &impl ResponseBody) -> Parts {
    if body.is_grpc() {
        return parts;
    }

    for name in HTTP1_HEADERS {
        parts.headers.remove(name);
    }

    // hyper adds these two headers to HTTP/1 responses, but `h2` adds none.
    let now = httpdate::fmt_http_date(std::time::SystemTime::now());
    if let Ok(date) = HeaderValue::from_str(&now) {
        parts.headers.entry(header::DATE).or_insert(date);
    }
    if let Some(length) = body.size_hint().exact() {
        parts.headers.entry(header::CONTENT_LENGTH).or_insert(HeaderValue::from(length));
    }
    parts
}

/// Sends the body and the trailers of a response, as fast as flow control allows.
async fn send_body(
    body: &mut impl ResponseBody,
    stream: &mut SendStream<Bytes>,
    unread: &Unread,
) -> Result<(), h2::Error> {
    let mut is_first = true;
    loop {
        let next = std::future::poll_fn(|context| match Pin::new(&mut *body).poll_frame(context) {
            Poll::Ready(frame) => Poll::Ready(Ok(frame)),
            Poll::Pending => poll_aborted(body, stream, unread, context).map(Err),
        });
        let mut data = match next.await?.transpose() {
            Ok(None) => return stream.send_data(Bytes::new(), true),
            Ok(Some(frame)) => match frame.into_data() {
                Ok(data) => data,
                Err(frame) => {
                    let trailers = frame.into_trailers().unwrap_or_default();
                    return stream.send_trailers(trailers);
                }
            },
            Err(error) => {
                tracing::debug!(%error, "response aborted");
                stream.send_reset(Reason::INTERNAL_ERROR);
                return Ok(());
            }
        };

        // An empty frame is only worth sending if it ends the stream.
        let is_last = body.is_end_stream();
        if data.is_empty() && !is_last {
            continue;
        }

        let is_small_first_chunk = is_first && data.len() <= FIRST_CHUNK_BYTES;
        if !is_small_first_chunk {
            wait_for_capacity(body, stream, unread).await?;
        }
        is_first = false;

        // Pass a large chunk in slices, so that other streams get credit in between.
        while data.len() > SLICE_BYTES {
            stream.send_data(data.split_to(SLICE_BYTES), false)?;
            wait_for_capacity(body, stream, unread).await?;
        }
        stream.send_data(data, is_last)?;
        if is_last {
            return Ok(());
        }
    }
}

/// Waits until flow control allows more data to be sent to the client. Without this wait, `h2`
/// would buffer any amount of data.
async fn wait_for_capacity(
    body: &mut impl ResponseBody,
    stream: &mut SendStream<Bytes>,
    unread: &Unread,
) -> Result<(), h2::Error> {
    // Only a single byte is reserved: capacity that is reserved and not used would be unavailable
    // to the other streams.
    stream.reserve_capacity(1);

    std::future::poll_fn(|context| {
        while stream.capacity() == 0 {
            match stream.poll_capacity(context) {
                Poll::Ready(Some(Ok(_))) => {}
                Poll::Ready(Some(Err(error))) => return Poll::Ready(Err(error)),
                // The stream is closed. The next attempt to send reports that.
                Poll::Ready(None) => break,
                Poll::Pending => return poll_aborted(body, stream, unread, context).map(Err),
            }
        }

        body.moved();
        Poll::Ready(Ok(()))
    })
    .await
}

/// Like [`poll_cancelled`], once the headers are sent. Also resets the stream if the response body
/// asks for that.
fn poll_aborted(
    body: &mut impl ResponseBody,
    stream: &mut SendStream<Bytes>,
    unread: &Unread,
    context: &mut Context<'_>,
) -> Poll<h2::Error> {
    if body.poll_evicted(context).is_ready() {
        // On `INTERNAL_ERROR`, clients resume a watch, but do not repeat a write.
        stream.send_reset(Reason::INTERNAL_ERROR);
        return Poll::Ready(Reason::INTERNAL_ERROR.into());
    }
    poll_cancelled(stream.poll_reset(context), unread, context)
}

/// Must be called while there is nothing to send. Ready when the client has cancelled the call or
/// disconnected.
fn poll_cancelled(
    reset: Poll<Result<Reason, h2::Error>>,
    unread: &Unread,
    context: &mut Context<'_>,
) -> Poll<h2::Error> {
    match reset {
        Poll::Ready(Ok(reason)) => Poll::Ready(reason.into()),
        Poll::Ready(Err(error)) => Poll::Ready(error),
        Poll::Pending => {
            // No frame of the request may stay inside `h2` while the call waits.
            unread.keep(context);
            Poll::Pending
        }
    }
}
