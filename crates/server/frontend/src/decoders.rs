//! The decoders of this crate as plain functions, so that they can be fuzzed without a member or a
//! connection. `None` means that the input is refused.

use std::convert::Infallible;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use ::http::Method;
use api::{METHODS, Shape};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use httpserver::Pings;
use proto::v2_request::V2Request;

use crate::grpc::CallStats;
use crate::grpc::frames::{Check, Frames};
use crate::grpc::preamble::{self, Encoding};
use crate::http::{media_type, path};
use crate::json_gateway::json;
use crate::json_gateway::splitter::Splitter;
use crate::v2http::form::Form;
use crate::v2http::{peer_urls, request};

/// Splits the body of a gRPC call that allows gzip into messages of at most `limit` bytes.
#[must_use]
pub fn grpc_messages(chunks: Vec<Bytes>, shape: Shape, limit: usize) -> Option<Vec<Bytes>> {
    static STATS: LazyLock<Arc<CallStats>> = LazyLock::new(|| Arc::new(CallStats::new(false)));
    let body = StreamBody::new(stream::iter(chunks).map(Frame::data).map(Ok::<_, Infallible>));
    let check = Check::new(limit, Encoding::Gzip, shape, Arc::clone(&STATS), 0);
    Frames::new(body, check).try_collect().now_or_never()?.ok()
}

/// Parses the value of the `grpc-timeout` header.
#[must_use]
pub fn grpc_timeout(text: &str) -> Option<Duration> {
    preamble::timeout(text).ok()
}

/// Passes a client's HTTP/2 frames through the check for too many pings.
pub fn count_pings(chunks: &[Bytes]) {
    let mut pings = Pings::new(Some(Duration::ZERO));
    for chunk in chunks {
        pings.received(chunk, Instant::now);
    }
}

/// Converts a gateway body to protobuf messages of at most `limit` bytes. `method` is an index into
/// [`METHODS`].
#[must_use]
pub fn gateway_messages(chunks: Vec<Bytes>, method: usize, limit: usize) -> Option<Vec<Bytes>> {
    if METHODS.get(method)?.gateway_paths.is_empty() {
        return None;
    }

    let mut splitter = Splitter::new(stream::iter(chunks).map(Ok).boxed(), limit);
    let mut messages = Vec::new();
    while let Some(text) = splitter.next().now_or_never()?.ok()? {
        messages.push(json::request(method, &text, limit).ok()?);
    }
    Some(messages)
}

/// Returns the decoded path of a request target, and the location of a redirect to its clean form.
#[must_use]
pub fn path_and_location(target: &str) -> Option<(String, String)> {
    let (raw, query) = target.split_once('?').unwrap_or((target, ""));
    Some((path::decode(raw)?, path::location(raw, Some(query))))
}

/// Whether a content type is valid and announces a form.
#[must_use]
pub fn is_form(content_type: &[u8]) -> bool {
    media_type::is_form(content_type) == Ok(true)
}

/// Parses a request for a v2 key.
#[must_use]
pub fn v2_request(method: &Method, key: &str, form: &[u8], now_unix_ns: i64) -> Option<V2Request> {
    let form = Form::parse(form, "").ok()?;
    Some(request::parse(method, key, &form, now_unix_ns).ok()?.request)
}

/// Parses the body of a v2 request that adds or updates a member.
#[must_use]
pub fn peer_urls(body: &[u8]) -> Option<Vec<String>> {
    peer_urls::from_json(body).ok()
}
