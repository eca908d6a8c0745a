//! The paths under `/console/api`: JSON from the page, gRPC to the member.

use std::time::Duration;

use bytes::Bytes;
use consolepage::API;
use etch_client::{Client, Code, Error, Status};
use futures_util::stream;
use http::request::Parts;
use http::{HeaderValue, Method, Response, StatusCode, header};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Full, Limited, StreamBody};
use hyper::body::{Frame, Incoming};
use rpc::raw;
use serde_json::{Value, json};

use crate::gateway_method::GatewayMethod;
use crate::upstream::Upstream;
use crate::{Options, Result};

/// Larger requests are rejected. etcd recommends at most 10 MiB, and Base64 adds a third.
const REQUEST_MAX_BYTES: usize = 16 << 20;
/// These methods take time in proportion to the database, so `--command-timeout` does not apply.
const SLOW_METHODS: [&str; 2] = ["kv/compaction", "maintenance/defragment"];
const SLOW_TIMEOUT: Duration = Duration::from_secs(3600);

type Body = UnsyncBoxBody<Bytes, Error>;
pub(crate) type Reply = Response<Body>;

pub(crate) async fn respond(
    upstream: &Upstream,
    options: &Options,
    parts: &Parts,
    body: Incoming,
) -> Reply {
    let path = &parts.uri.path()[API.len()..];
    if path == "/access" {
        return json(StatusCode::OK, &access(upstream, options));
    }
    let name = path.strip_prefix("/v3/").unwrap_or_default();
    let outcome = match GatewayMethod::at(name).filter(|_| parts.method == Method::POST) {
        None => Err(Status::not_found("Not Found").into()),
        Some(method) if options.is_read_only && !method.is_read => {
            Err(Status::permission_denied("etch: etcdctl console runs with --read-only").into())
        }
        Some(method) => call(upstream, options, name, method, parts, body).await,
    };
    outcome.map_or_else(|error| failure(&error), |body| reply(StatusCode::OK, body))
}

fn access(upstream: &Upstream, options: &Options) -> Value {
    json!({
        "writes_v3": !options.is_read_only,
        "writes_v2": false,
        "read_only": options.is_read_only.then_some("etcdctl"),
        "name": options.label.name,
        "color": options.label.color,
        "is_proxied": true,
        "is_go": upstream.member().is_go,
        "etcdctl_flags": options.flags,
    })
}

async fn call(
    upstream: &Upstream,
    options: &Options,
    name: &str,
    method: &'static GatewayMethod,
    parts: &Parts,
    body: Incoming,
) -> Result<Body> {
    let text = Limited::new(body, REQUEST_MAX_BYTES)
        .collect()
        .await
        .map_err(|error| {
            Status::invalid_argument(format!(
                "etch: the request is incomplete or too large: {error}"
            ))
        })?
        .to_bytes();
    let request = method.encode_request(&text)?;
    let member = upstream.member();
    if !method.is_read {
        upstream.confirm_cluster(&member.client).await?;
    }
    let response = match name {
        "maintenance/snapshot" => return snapshot(&member.client, method).await,
        _ if method.is_streaming() => {
            return Err(
                Status::unimplemented("etch: etcdctl console does not forward streams").into()
            );
        }
        "etch/session" => raw::encode(&upstream.session().await?),
        "etch/members" => {
            let mut cluster = (options.examine)(upstream.cluster.clone()).await?;
            // Unstarted members have no name, and names need not be unique.
            let mut named = cluster.members.iter().filter(|it| it.name == member.name);
            let local = named.next().filter(|it| !it.name.is_empty() && named.next().is_none());
            cluster.local = local.map_or(cluster.local, |it| it.id);
            raw::encode(&cluster)
        }
        _ if member.is_go && name.starts_with("etch/") => {
            upstream.emulation.call(&member, name, &request, &text).await?
        }
        _ => {
            let mut client = member.client.clone();
            if SLOW_METHODS.contains(&name) {
                client = client.with_time_limit(Some(SLOW_TIMEOUT));
            }
            if parts.headers.get("grpc-metadata-etch-cause").is_some_and(|it| it == "revert") {
                client = client.reverting();
            }
            let response = client.relay(&method.grpc_path, request).await;
            if name.starts_with("auth/") && !method.is_read {
                upstream.emulation.rights.expire().await;
            }
            response?
        }
    };
    Ok(whole(method.decode_response(response)?.into()))
}

/// Streams a snapshot as the gateway does, with one line for each message.
async fn snapshot(client: &Client, method: &'static GatewayMethod) -> Result<Body> {
    let lines = stream::try_unfold(client.snapshot().await?, move |mut snapshot| async move {
        let Some(message) = snapshot.next().await? else { return Ok(None) };
        let result = method.decode_response(raw::encode(&message))?;
        let line = [br#"{"result":"#.as_slice(), &result, b"}\n"].concat();
        Ok(Some((Frame::data(Bytes::from(line)), snapshot)))
    });
    Ok(StreamBody::new(lines).boxed_unsync())
}

fn failure(error: &Error) -> Reply {
    if let Some(cause) = error.connection_failure() {
        return json(StatusCode::BAD_GATEWAY, &json!({"message": cause}));
    }
    let (code, message) = match error {
        Error::Refused(status) if status.code() != Code::DeadlineExceeded => {
            (status.code(), status.message().to_owned())
        }
        Error::Refused(_) | Error::DeadlineExceeded { .. } => {
            (Code::Unavailable, "etch: request timed out; see --command-timeout".to_owned())
        }
        other => (Code::Unknown, other.to_string()),
    };
    let status = match code {
        Code::PermissionDenied | Code::Unauthenticated => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::BAD_REQUEST,
    };
    json(status, &json!({"code": i32::from(code), "message": message}))
}

pub(crate) fn json(status: StatusCode, value: &Value) -> Reply {
    reply(status, whole(value.to_string().into()))
}

pub(crate) fn whole(bytes: Bytes) -> Body {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

fn reply(status: StatusCode, body: Body) -> Reply {
    let mut reply = Response::new(body);
    *reply.status_mut() = status;
    reply.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
    reply
}
