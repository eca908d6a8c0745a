//! Handles requests for `/v2/keys`: executes the request and formats the reply.

use std::time::{Instant, SystemTime, UNIX_EPOCH};

use ::http::request::Parts;
use ::http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http_body::Body;
use httpserver::ClientProbe;
use httpserver::reply::{self, Reply};
use proto::stamp::Author;
use proto::v2_request::V2Request;
use runtime::V2Watch;
use shares::{Client, Grant, Resource};
use types::{EtcdError, V2Code, V2Error, limits};
use v2auth::KeyAccess;
use v2store::{Action, Event, Watch, json};

use super::auth;
use super::counted::EstimatedBytes;
use super::form::Form;
use super::request::{self, KeysRequest};
use super::watch::{WatchBody, Watched};
use super::{ETCD_INDEX, RAFT_INDEX, RAFT_TERM, V2Response, set_cluster_id};
use crate::http::member::Member;
use crate::http::{HttpContext, Metrics};
use crate::router::ReplyBody;

const METHODS: &str = "HEAD,GET,PUT,POST,DELETE";

/// Why a request for a key failed.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum KeysError {
    /// The request is invalid or the v2 store refused it.
    Keys(V2Error),
    /// The cluster returned an error, or the result is unknown.
    Cluster(EtcdError),
    /// The cluster may have members that stop when they find a v2 write in the log. The text
    /// names the member or the cluster version.
    TooNew(String),
}

impl KeysError {
    /// The HTTP status under which the metrics count this failure. As in etcd, all failures except
    /// errors of the v2 store count as 500.
    fn counted_as(&self) -> u16 {
        match self {
            Self::Keys(error) => error.code.http_status(),
            Self::Cluster(_) | Self::TooNew(_) => 500,
        }
    }
}

impl From<V2Error> for KeysError {
    fn from(error: V2Error) -> Self {
        Self::Keys(error)
    }
}

impl From<EtcdError> for KeysError {
    fn from(error: EtcdError) -> Self {
        Self::Cluster(error)
    }
}

/// Handles a request for a key. The key is the part of the path after `/v2/keys`.
pub(super) async fn respond<M, B>(
    member: &M,
    context: &HttpContext,
    (parts, author): (&Parts, &Author<'_>),
    key: &str,
    body: B,
) -> V2Response
where
    M: Member,
    B: Body<Data = Bytes> + Unpin + Send,
{
    let Some(operation) = Operation::of(&parts.method) else {
        return reply::method_not_allowed(Some(METHODS)).into();
    };
    let began = Instant::now();

    // Dropping a large body releases the memory that is reserved for the request. So keep the body
    // until the request ends.
    let form = Form::read(parts, body).await;
    let _memory = match &form {
        Ok((_, body)) if body.len() > limits::REQUEST_SMALL_BYTES => Some(body.clone()),
        _ => None,
    };
    let parsed =
        form.and_then(|(form, _)| request::parse(&parts.method, key, &form, now_unix_ns()));

    let allowed = match parsed {
        // The permission checks are boxed, so that the futures of requests stay small while auth is
        // disabled.
        Ok(parsed) if auth::is_any_auth_on(member, parts) => {
            let writes = operation == Operation::Write;
            let access = KeyAccess { key, writes, recursive: parsed.request.recursive };
            let check = auth::check_key(member, &context.v2_auth, parts, access);
            Box::pin(check).await.map(|()| parsed)
        }
        parsed => parsed,
    };

    let mut reply = match allowed {
        Ok(parsed) => {
            let recursive = parsed.request.recursive;
            let mut response =
                carry_out(member, &context.metrics, (parts, author), operation, parsed, began)
                    .await;

            // `entrance` needs the key to check the permission again while a watch is open.
            if let V2Response::Streamed(reply) = &mut response {
                reply.extensions_mut().insert(Watched { key: key.to_owned(), recursive });
            }
            response
        }
        Err(error) => error_reply(&error).into(),
    };
    set_cluster_id(reply.headers_mut(), member.cluster_id());
    reply
}

/// Executes a request that is valid and permitted, counts it in the metrics and builds its reply.
async fn carry_out(
    member: &impl Member,
    metrics: &Metrics,
    (parts, author): (&Parts, &Author<'_>),
    operation: Operation,
    mut parsed: KeysRequest,
    began: Instant,
) -> V2Response {
    let method = parts.method.as_str();
    if !parsed.request.wait {
        metrics.v2_received(method);
    }

    match execute(member, operation, &mut parsed.request, author).await {
        Ok(Outcome::Event(event)) => {
            metrics.v2_succeeded(method, began.elapsed());

            if stores_value(event.action) && parsed.no_value_on_success {
                return event_reply(member, &event, json::action_body(&event)).into();
            }
            if operation == Operation::Write && event.text_bytes() > limits::RESPONSE_SMALL_BYTES {
                return event_reply(member, &event, Box::pin(large_write_body(&event)).await)
                    .into();
            }
            event_reply(member, &event, json::event_body(&event, now_unix_ns())).into()
        }
        Ok(Outcome::Large(event, memory)) => {
            metrics.v2_succeeded(method, began.elapsed());
            V2Response::Streamed(large_reply(member, *event, memory))
        }
        Ok(Outcome::Watch(watch, memory)) => {
            let client = parts.extensions.get::<ClientProbe>().cloned();
            let bodies = member.v2_event_bodies();
            let body = ReplyBody::Watch(WatchBody::new(watch.events, bodies, client, memory));
            V2Response::Streamed(streamed_reply(member, watch.index, body))
        }
        Err(failure) => {
            metrics.v2_failed(method, failure.counted_as());
            failure_reply(failure).into()
        }
    }
}

/// The result of a successful request for a key.
enum Outcome {
    /// A result that is encoded at once.
    Event(Box<Event>),
    /// A large read with its reserved memory. It is encoded while the client reads it.
    Large(Box<Event>, Grant),
    Watch(V2Watch, Option<Grant>),
}

/// The kinds of requests for keys, by the way they are executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Get,
    Head,
    Write,
}

impl Operation {
    fn of(method: &Method) -> Option<Self> {
        match *method {
            Method::GET => Some(Self::Get),
            Method::HEAD => Some(Self::Head),
            Method::PUT | Method::POST | Method::DELETE => Some(Self::Write),
            _ => None,
        }
    }
}

/// Executes a request. May move the contents out of `request`, to avoid copying them.
async fn execute(
    member: &impl Member,
    operation: Operation,
    request: &mut V2Request,
    author: &Author<'_>,
) -> Result<Outcome, KeysError> {
    match operation {
        Operation::Write => {
            let event = write(member, std::mem::take(request), author).await?;
            return Ok(Outcome::Event(Box::new(event)));
        }
        // A quorum read needs no log entry. It only waits until this member is up to date.
        Operation::Get if request.quorum => member.linearize().await?,
        Operation::Get if request.wait => return Box::pin(watch(member, request)).await,
        Operation::Get | Operation::Head => {}
    }

    if let Some(event) = member.v2_get_small(&request.path, request.recursive).await? {
        return Ok(Outcome::Event(Box::new(event)));
    }

    // A large result must wait for memory. Only the reply to GET is streamed, because the reply to
    // HEAD must announce the exact length.
    let large = member.v2_get_large(std::mem::take(&mut request.path), request.recursive);
    Ok(match Box::pin(large).await? {
        (event, Some(memory)) if operation == Operation::Get => {
            Outcome::Large(Box::new(event?), memory)
        }
        (event, _) => Outcome::Event(Box::new(event?)),
    })
}

/// Registers a watcher. Fails at once if the client has no memory left for watches.
async fn watch(member: &impl Member, request: &V2Request) -> Result<Outcome, KeysError> {
    let cost = limits::WATCH_STREAM_COST_BYTES + request.path.len();
    let memory = match Client::current() {
        Some(client) => Some(client.acquire_now(Resource::WatchMemory, cost)?),
        None => None,
    };

    let watch = Watch {
        key: request.path.clone(),
        recursive: request.recursive,
        stream: request.stream,
        since: request.since,
    };
    Ok(Outcome::Watch(member.v2_watch(watch).await??, memory))
}

/// Proposes a v2 write to the raft log, unless the cluster may have members that stop when they
/// find one.
pub(super) async fn write(
    member: &impl Member,
    request: V2Request,
    author: &Author<'_>,
) -> Result<Event, KeysError> {
    if let Some((other, release)) = member.member_without_v2() {
        return Err(KeysError::TooNew(format!(
            "v2 writes are refused, because member {} runs {release}, which cannot apply them",
            other.label()
        )));
    }
    if let Some(version) = member.cluster_version().filter(|version| !version.has_v2()) {
        return Err(KeysError::TooNew(format!(
            "v2 writes need a cluster version of at most 3.5.0, this cluster is at {version}"
        )));
    }

    Ok(member.propose_v2(request, author).await??)
}

/// Whether `noValueOnSuccess` applies to this action.
fn stores_value(action: Action) -> bool {
    match action {
        Action::Set | Action::Create | Action::Update | Action::CompareAndSwap => true,
        Action::Get | Action::Delete | Action::CompareAndDelete | Action::Expire => false,
    }
}

/// Waits for memory before it encodes the response to a write, which has the new and the old value.
async fn large_write_body(event: &Event) -> Bytes {
    let encode = || json::event_body(event, now_unix_ns());
    let Some(client) = Client::current() else { return encode().into() };

    // The write was applied, so its response is sent even if the wait fails.
    let demand = json::event_bytes_max(event).into();
    let memory = match client.acquire_or_explain(Resource::ResponseMemory, demand).await {
        Ok(memory) => memory,
        Err(_) => client.overdraw(Resource::ResponseMemory, demand),
    };

    let body = encode();
    memory.allocated();
    memory.into_transfer().attach_encoded(body)
}

fn event_reply(member: &impl Member, event: &Event, body: impl Into<Bytes>) -> Reply {
    let status = if event.is_created { StatusCode::CREATED } else { StatusCode::OK };
    let mut reply = reply::json(status, body);
    set_position(member, reply.headers_mut(), event.index);
    reply
}

/// Creates the reply to a large read. Each chunk is encoded only when the connection asks for it.
fn large_reply(member: &impl Member, event: Event, memory: Grant) -> Response<ReplyBody> {
    let index = event.index;
    let bytes = json::estimated_bytes(&event.node);
    let memory = memory.into_transfer();

    let chunks = json::Chunks::new(event.node, now_unix_ns(), limits::RESPONSE_CHUNK_BYTES);
    let chunks = stream::iter(chunks).map(move |chunk| Ok(memory.attach_encoded(chunk)));
    // A fast client would keep the thread busy with encoding, so let other tasks run in between.
    let chunks = chunks.then(async |chunk| {
        tokio::task::yield_now().await;
        chunk
    });

    let mut reply = streamed_reply(member, index, ReplyBody::Chunks(chunks.boxed()));
    reply.extensions_mut().insert(EstimatedBytes(bytes as u64));
    reply
}

/// Creates a reply whose headers are sent before its body is complete.
fn streamed_reply(member: &impl Member, index: u64, body: ReplyBody) -> Response<ReplyBody> {
    let mut reply = Response::new(body);
    reply::set(reply.headers_mut(), header::CONTENT_TYPE, "application/json");
    set_position(member, reply.headers_mut(), index);
    reply
}

/// Adds the headers with the `index` of the v2 store, and with raft's commit index and term.
fn set_position(member: &impl Member, headers: &mut HeaderMap, index: u64) {
    let position = member.position();
    set_number(headers, ETCD_INDEX, index);
    set_number(headers, RAFT_INDEX, position.commit.0);
    set_number(headers, RAFT_TERM, position.term.0);
}

fn failure_reply(failure: KeysError) -> Reply {
    let internal = |cause: String| error_reply(&V2Error::new(V2Code::RaftInternal, cause, 0));
    match failure {
        KeysError::Keys(error) => error_reply(&error),
        KeysError::Cluster(error) => internal(error.text().to_owned()),
        KeysError::TooNew(text) => internal(text),
    }
}

pub(super) fn error_reply(error: &V2Error) -> Reply {
    let status = StatusCode::from_u16(error.code.http_status());
    let status = status.expect("the table holds valid statuses");
    let mut reply = reply::json(status, json::error_body(error));
    set_number(reply.headers_mut(), ETCD_INDEX, error.index);
    reply
}

fn set_number(headers: &mut HeaderMap, name: HeaderName, number: u64) {
    headers.insert(name, HeaderValue::from(number));
}

fn now_unix_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}
