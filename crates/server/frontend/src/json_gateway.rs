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
use exchange::Exchange;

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
    let (observers, trace) = (grpc.observers.clone(), grpc.observers.sample(&parts.headers));
    let calls = grpc.gateway_calls.clone();
    Ok(Exchange { api: grpc.api.clone(), calls, observers, trace, index, caller, deadline })
}

/// Handles a POST. The HTTP status is that of the first response, so the headers wait for it.
async fn post(
    exchange: Exchange,
    client: Option<ClientProbe>,
    body: DrainedBody<RequestBody>,
) -> Response<ReplyBody> {
    let method = &METHODS[exchange.index];
    // hyper notices a disconnect only while it reads the body. Dropping `reading` signals that the
    // body has been read.
    let (reading, read) = oneshot::channel::<()>();
    let length = http_body::Body::size_hint(&body).upper();
    let chunks = body.into_data_stream().map(move |chunk| {
        let _reading = &reading;
        chunk.map_err(|_| invalid(grpc_text::CUT_MESSAGE.to_owned()))
    });
    let disconnected = async move {
        let Some(client) = client.filter(|_| method.is_open_ended()) else {
            return pending().await;
        };
        drop(read.await);
        poll_fn(|context| client.poll_disconnected(context)).await;
    };
    let mut responses = exchange.start(chunks.boxed(), length).take_until(disconnected.boxed());
    let shape = method.shape();
    let first = match responses.next().await {
        None if shape == Shape::Unary => Some(Err(EtcdError::Canceled.into())),
        first => first,
    };
    let is_partial = matches!(&first, Some(Ok(chunk)) if !chunk.is_last);
    let mut reply = match first.transpose() {
        Ok(chunk) => reply::json(StatusCode::OK, chunk.map(|it| it.text).unwrap_or_default()),
        Err(error) => reply::json(json::http_status(&error), json::error(shape, &error)),
    };
    reply.headers_mut().insert(GRPC_CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    reply::add_cors(reply.headers_mut());
    if (shape == Shape::Unary && !is_partial) || reply.body().is_empty() {
        return reply.map(ReplyBody::from);
    }
    let rest = responses.map(move |chunk| match chunk {
        Err(error) if shape != Shape::Unary => Ok(json::error(shape, &error)),
        chunk => Ok(chunk?.text),
    });
    reply.map(|first: Bytes| ReplyBody::Chunks(stream::iter([Ok(first)]).chain(rest).boxed()))
}

fn refusal(error: &Error) -> Reply {
    reply::json(json::http_status(error), json::error(Shape::Unary, error))
}

fn invalid(text: String) -> Error {
    Error::new(GrpcCode::InvalidArgument, text)
}
