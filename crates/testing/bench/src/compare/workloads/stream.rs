//! Sends the request of an action in any of the three APIs, and splits its response into messages.
//!
//! Never:      parses JSON completely, which would make an unoptimised client the bottleneck.

use anyhow::{Context as _, Error, Result, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use http::{Method, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, RangeRequest,
    RangeResponse, RequestOp, TxnRequest, WatchCreateRequest, WatchRequest,
};

use super::rule::Severity;
use super::workload::{Action, Api, Events, Workload};
use crate::load::channel::{Channel, Reply};
use crate::load::message::frame;
use crate::load::v2::Session;
use crate::numbers::{count, size};

/// A multiple of three, so that a stamp needs no padding in base64.
pub(super) const STAMP_BYTES: usize = 12;
const LEASE_TTL_SECONDS: i64 = 60;
/// The end of the range of the stored keys.
pub(super) const STORED_END: &str = "list0";

pub(super) enum Connection {
    Grpc(Channel),
    Json(Session),
    V2(Session),
}

pub(super) enum Response {
    Grpc { reply: Reply, _requests: h2::SendStream<Bytes> },
    Lines { body: Incoming, unread: Bytes },
}

pub(super) fn stored_key(index: u64) -> String {
    format!("list/{index:07}")
}

/// Returns the key that the transaction with this number puts.
pub(super) fn written_key(number: u64) -> String {
    format!("written/{number}")
}

/// Returns the start of the value of a stream's put.
pub(super) fn stamp(number: u64) -> String {
    format!("{number:0STAMP_BYTES$}")
}

/// Returns the values of all JSON string fields with this name.
pub(super) fn strings<'a>(json: &'a [u8], name: &str) -> Vec<&'a [u8]> {
    let prefix = format!(r#""{name}":""#);
    let rests = memchr::memmem::find_iter(json, &prefix).map(|at| &json[at + prefix.len()..]);
    rests.filter_map(|rest| Some(&rest[..memchr::memchr(b'"', rest)?])).collect()
}

impl Connection {
    pub(super) async fn open(api: Api, address: &str) -> Result<Self> {
        Ok(match api {
            Api::Grpc { window_kib } => {
                Self::Grpc(Channel::with_window(address, window_kib << 10).await?)
            }
            Api::Json => Self::Json(Session::connect(address).await?),
            Api::V2 => Self::V2(Session::connect(address).await?),
        })
    }

    /// Sends the request of an action. `number` is the stamp of a put, the ID of a lease or of a
    /// transaction, or the revision to resume from.
    pub(super) async fn send(
        &mut self,
        workload: &Workload,
        action: Action,
        number: u64,
    ) -> Result<Response> {
        match self {
            Self::Grpc(channel) => grpc(channel, grpc_request(workload, action, number)).await,
            Self::Json(session) => {
                let (path, fields) = json_request(action, number);
                http(session, Method::POST, &format!("/v3/{path}"), format!("{{{fields}}}")).await
            }
            Self::V2(session) => {
                let (method, path, form) = match action {
                    Action::List { .. } => (Method::GET, "list".to_owned(), String::new()),
                    Action::Put { key, bytes } => {
                        (Method::PUT, key.to_string(), format!("value={}", value(number, bytes)))
                    }
                    Action::Watch { key, .. } => {
                        (Method::GET, format!("{key}?wait=true&stream=true"), String::new())
                    }
                    Action::Newest | Action::Lease | Action::Snapshot => unreachable!("not in v2"),
                    Action::ListInWrite { .. } | Action::Delete { .. } | Action::Resume { .. } => {
                        unreachable!("only in gRPC")
                    }
                };
                http(session, method, &format!("/v2/keys/{path}"), form).await
            }
        }
    }

    /// Returns the number of keys in a range. An empty end selects a single key.
    pub(super) async fn count_keys(&self, key: String, end: &'static str) -> Result<i64> {
        let Self::Grpc(channel) = self else { unreachable!("only in gRPC") };
        let request = RangeRequest {
            key: key.into(),
            range_end: end.into(),
            count_only: true,
            ..Default::default()
        };
        let response: RangeResponse = channel.call("/etcdserverpb.KV/Range", &request).await?;
        Ok(response.count)
    }

    pub(super) async fn renew(&mut self, id: u64) -> Result<Response> {
        match self {
            Self::Grpc(channel) => {
                let request = frame(&LeaseKeepAliveRequest { id: id.cast_signed() });
                grpc(channel, ("Lease/LeaseKeepAlive", request)).await
            }
            Self::Json(session) | Self::V2(session) => {
                http(session, Method::POST, "/v3/lease/keepalive", format!(r#"{{"ID":{id}}}"#))
                    .await
            }
        }
    }
}

impl Response {
    /// Reads to the end. Returns the first message, and the bytes of all messages.
    pub(super) async fn finish(&mut self) -> Result<(Bytes, u64)> {
        let first = self.message().await?.context("an empty response")?;
        let mut bytes = first.len();
        while let Some(message) = self.message().await? {
            bytes += message.len();
        }
        Ok((first, count(bytes)))
    }

    /// Returns the next gRPC message or line of JSON, or `None` at the end.
    pub(super) async fn message(&mut self) -> Result<Option<Bytes>> {
        let (body, unread) = match self {
            Self::Grpc { reply, .. } => {
                return reply.message().await.map_err(|failure| {
                    // A server may percent-encode the spaces in a status message.
                    let message = failure.to_string().replace("%20", " ");
                    error(&message, message.starts_with("grpc status 8:"))
                });
            }
            Self::Lines { body, unread } => (body, unread),
        };
        let mut line = BytesMut::new();
        loop {
            if let Some(end) = memchr::memchr(b'\n', unread) {
                line.extend_from_slice(&unread.split_to(end + 1));
                break;
            }
            line.extend_from_slice(&std::mem::take(unread));
            let Some(frame) = body.frame().await else { break };
            *unread = frame.context("read the response")?.into_data().unwrap_or_default();
        }
        if line.starts_with(br#"{"error""#) {
            let line = String::from_utf8_lossy(&line);
            return Err(error(&line, line.contains(r#"code":8"#)));
        }
        Ok((!line.is_empty()).then(|| line.freeze()))
    }
}

fn error(message: &str, is_overload: bool) -> Error {
    let is_overload = is_overload || message.contains("too many requests");
    anyhow!("{}", message.trim()).context(if is_overload {
        Severity::Rejected
    } else {
        Severity::Failed
    })
}

async fn grpc(channel: &mut Channel, (method, request): (&str, Vec<u8>)) -> Result<Response> {
    let head = channel.head(&format!("/etcdserverpb.{method}"))?;
    let (reply, mut requests) = channel.begin(&head).await?;
    requests.send_data(request.into(), method != "Watch/Watch")?;
    Ok(Response::Grpc { reply, _requests: requests })
}

pub(super) async fn http(
    session: &mut Session,
    method: Method,
    path: &str,
    body: String,
) -> Result<Response> {
    let (head, body) = session.begin(method, path, body.into()).await?.into_parts();
    if !head.status.is_success() {
        let message = format!("{}: {:?}", head.status, body.collect().await?.to_bytes());
        return Err(error(&message, head.status == StatusCode::TOO_MANY_REQUESTS));
    }
    Ok(Response::Lines { body, unread: Bytes::new() })
}

fn value(number: u64, bytes: u64) -> String {
    stamp(number) + &"x".repeat(size(bytes))
}

fn grpc_request(workload: &Workload, action: Action, number: u64) -> (&'static str, Vec<u8>) {
    let all =
        RangeRequest { key: "list/".into(), range_end: STORED_END.into(), ..Default::default() };
    match action {
        Action::List { keys } => {
            ("KV/Range", frame(&RangeRequest { range_end: stored_key(keys).into(), ..all }))
        }
        Action::Newest => {
            let (sort_order, sort_target) = (SortOrder::Descend.into(), SortTarget::Mod.into());
            ("KV/Range", frame(&RangeRequest { limit: 1, sort_order, sort_target, ..all }))
        }
        Action::Put { key, bytes } => {
            let (key, value) = (key.to_string().into(), value(number, bytes).into());
            ("KV/Put", frame(&PutRequest { key, value, ..Default::default() }))
        }
        Action::Watch { key, watchers } => {
            let create = WatchCreateRequest { key: key.to_string().into(), ..Default::default() };
            let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
            ("Watch/Watch", frame(&request).repeat(size(watchers)))
        }
        Action::Lease => {
            let grant = LeaseGrantRequest { ttl: LEASE_TTL_SECONDS, id: number.cast_signed() };
            ("Lease/LeaseGrant", frame(&grant))
        }
        Action::Snapshot => ("Maintenance/Snapshot", frame(&())),
        Action::ListInWrite { keys } => {
            let put = PutRequest { key: written_key(number).into(), ..Default::default() };
            let list = RangeRequest { range_end: stored_key(keys).into(), ..all };
            let requests = [Request::RequestPut(put), Request::RequestRange(list)];
            let success = requests.map(|request| RequestOp { request: Some(request) }).into();
            ("KV/Txn", frame(&TxnRequest { success, ..Default::default() }))
        }
        Action::Delete { keys, prev_kv } => {
            let key = stored_key(workload.keys - keys).into();
            (
                "KV/DeleteRange",
                frame(&DeleteRangeRequest { key, range_end: STORED_END.into(), prev_kv }),
            )
        }
        Action::Resume { events, prev_kv, .. } => {
            ("Watch/Watch", resume_requests(workload, events, prev_kv, number.cast_signed()))
        }
    }
}

fn resume_requests(
    workload: &Workload,
    events: Events,
    prev_kv: bool,
    start_revision: i64,
) -> Vec<u8> {
    let (key, range_end, watchers) = match events {
        Events::Puts { key, watchers } => (key.to_string(), "", watchers),
        Events::Deletes { keys } => (stored_key(workload.keys - keys), STORED_END, 1),
    };
    let create = WatchCreateRequest {
        key: key.into(),
        range_end: range_end.into(),
        start_revision,
        prev_kv,
        ..Default::default()
    };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    frame(&request).repeat(size(watchers))
}

fn json_request(action: Action, number: u64) -> (&'static str, String) {
    let field = |name: &str, value: &str| format!(r#""{name}":"{}""#, STANDARD.encode(value));
    let range = |end: &str| format!("{},{}", field("key", "list/"), field("range_end", end));
    match action {
        Action::List { keys } => ("kv/range", range(&stored_key(keys))),
        Action::Newest => (
            "kv/range",
            range(STORED_END) + r#","limit":1,"sort_order":"DESCEND","sort_target":"MOD""#,
        ),
        Action::Put { key, bytes } => {
            let value = STANDARD.encode(stamp(number)) + &"eHh4".repeat(size(bytes.div_ceil(3)));
            ("kv/put", format!(r#"{},"value":"{value}""#, field("key", &key.to_string())))
        }
        Action::Watch { key, .. } => {
            ("watch", format!(r#""create_request":{{{}}}"#, field("key", &key.to_string())))
        }
        Action::Lease => ("lease/grant", format!(r#""ID":{number},"TTL":{LEASE_TTL_SECONDS}"#)),
        Action::Snapshot => ("maintenance/snapshot", String::new()),
        Action::ListInWrite { .. } | Action::Delete { .. } | Action::Resume { .. } => {
            unreachable!("only in gRPC")
        }
    }
}
