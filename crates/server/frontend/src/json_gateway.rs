//! The JSON gateway under `/v3`: a second way into the API, for clients without gRPC.
//!
//! Owns:       paths, headers and HTTP statuses of the gateway.
//! Uses:       `api::Api`, which handles the calls; `methods::json` for the messages.
//! Never:      knows any specific message type.
//! Invariants: each response of a stream is one line in an HTTP chunk of its own; a call that waits
//!             ends when its client disconnects.
//! Source:     etcd's v3 API; internals/clients.md.

mod exchange;
pub(crate) mod json;
mod parts;
pub(crate) mod splitter;
mod websocket;

use std::future::{pending, poll_fn};

use ::http::request::Parts;
use ::http::{HeaderName, HeaderValue, Method, Response, StatusCode, header};
use api::{Caller, Error, METHODS, Shape};
use bytes::Bytes;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use http_body_util::BodyExt as _;
use httpserver::reply::{self, Reply};
use httpserver::{ClientProbe, DrainedBody, RequestBody};
use tokio::sync::oneshot;
use tokio::time::Instant;
use types::error::GrpcCode;
use types::{EtcdError, grpc_text};

use crate::grpc::{Grpc, metadata, preamble};
use crate::http::{Access, Preflight, preflight};
use crate::router::ReplyBody;
use exchange::{Chunk, Exchange};

const GRPC_CONTENT_TYPE: HeaderName = HeaderName::from_static("grpc-metadata-content-type");

/// Returns the part of a path that names the method, if the path belongs to the gateway.
pub(crate) fn method_path(path: &str) -> Option<&str> {
    path.strip_prefix("/v3/").or_else(|| path.strip_prefix("/v3beta/"))
}

/// Handles a request whose path belongs to the gateway.
pub(crate) async fn respond(
    grpc: &Grpc,
    access: &Access,
    caller: Caller,
    parts: Parts,
    body: DrainedBody<RequestBody>,
) -> Response<ReplyBody> {
    let path = match preflight(&parts) {
        Preflight::Route(path) => path,
        Preflight::Done(reply) => return reply.map(ReplyBody::from),
    };

    let reply = match route(grpc, caller, &parts, &path) {
        Ok(exchange) if websocket::is_requested(&parts) => {
            websocket::accept(exchange, access, &parts)
        }
        Ok(exchange) if parts.method == Method::POST => {
            return post(exchange, parts.extensions.get().cloned(), body).await;
        }
        Ok(_) => refusal(&Error::new(GrpcCode::Unimplemented, "Method Not Allowed")),
        Err(error) => refusal(&error),
    };
    reply::finish(&parts.method, reply).map(ReplyBody::from)
}

/// Finds the method, and reads the headers that stand for gRPC metadata.
fn route(grpc: &Grpc, mut caller: Caller, parts: &Parts, path: &str) -> Result<Exchange, Error> {
    let path = method_path(path).unwrap_or_default();
    let index = METHODS.iter().position(|method| method.gateway_paths.contains(&path));
    let index = index.ok_or(Error::new(GrpcCode::NotFound, "Not Found"))?;

    caller.wants_json = true;
    let mut deadline = None;
    for (name, value) in &parts.headers {
        if name == "grpc-timeout" {
            let timeout = preamble::timeout(&String::from_utf8_lossy(value.as_bytes()));
            let timeout = timeout.map_err(|reason| invalid(grpc_text::bad_timeout(reason)))?;
            deadline = Instant::now().checked_add(timeout);
        } else if name == header::AUTHORIZATION {
            metadata::read(&mut caller, name.as_str(), value);
        } else if let Some(name) = name.as_str().strip_prefix("grpc-metadata-") {
            metadata::read(&mut caller, name, value);
        }
    }

    Ok(Exchange {
        api: grpc.api.clone(),
        calls: grpc.gateway_calls.clone(),
        observers: grpc.observers.clone(),
        trace: grpc.observers.sample(&parts.headers),
        index,
        caller,
        deadline,
    })
}

/// Handles a POST. The HTTP status is that of the first response, so the headers wait for it.
async fn post(
    exchange: Exchange,
    client: Option<ClientProbe>,
    body: DrainedBody<RequestBody>,
) -> Response<ReplyBody> {
    let method = &METHODS[exchange.index];

    // hyper notices a disconnect only while it reads the body. Once the body has been read, a call
    // that may wait for ever must look for a disconnect itself. Dropping `reading` signals that the
    // body has been read.
    let (reading, read) = oneshot::channel::<()>();
    let length = http_body::Body::size_hint(&body).upper();
    let chunks = body.into_data_stream().map(move |chunk| {
        let _reading = &reading;
        chunk.map_err(|_| invalid(grpc_text::CUT_MESSAGE.to_owned()))
    });
    let disconnected = async move {
        match client {
            Some(client) if method.is_open_ended() => {
                drop(read.await);
                poll_fn(|context| client.poll_disconnected(context)).await;
            }
            _ => pending().await,
        }
    };

    let mut responses = exchange.start(chunks.boxed(), length).take_until(disconnected.boxed());
    let shape = method.shape();
    let first = match responses.next().await {
        // A unary call, such as a lock, ends without a response if its client disconnects.
        None if shape == Shape::Unary => Some(Err(EtcdError::Canceled.into())),
        first => first,
    };

    let is_complete = match &first {
        None => true,
        Some(Ok(chunk)) => shape == Shape::Unary && chunk.is_last,
        Some(Err(_)) => shape == Shape::Unary,
    };
    let reply = first_reply(shape, first);
    if is_complete {
        return reply.map(ReplyBody::from);
    }

    // It is too late for an error status. A stream reports an error in a line of its own, but a
    // partly sent unary response can only be aborted.
    let rest = responses.map(move |chunk| match chunk {
        Err(error) if shape != Shape::Unary => Ok(json::error(shape, &error)),
        chunk => Ok(chunk?.text),
    });
    reply.map(|first: Bytes| ReplyBody::Chunks(stream::iter([Ok(first)]).chain(rest).boxed()))
}

/// Returns the status, the headers and the first chunk of the body. `first` is `None` for a stream
/// that has ended without a response.
fn first_reply(shape: Shape, first: Option<Result<Chunk, Error>>) -> Reply {
    let mut reply = match first {
        None => reply::json(StatusCode::OK, Bytes::new()),
        Some(Ok(chunk)) => reply::json(StatusCode::OK, chunk.text),
        Some(Err(error)) => reply::json(json::http_status(&error), json::error(shape, &error)),
    };

    reply.headers_mut().insert(GRPC_CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    reply::add_cors(reply.headers_mut());
    reply
}

fn refusal(error: &Error) -> Reply {
    reply::json(json::http_status(error), json::error(Shape::Unary, error))
}

fn invalid(text: String) -> Error {
    Error::new(GrpcCode::InvalidArgument, text)
}
