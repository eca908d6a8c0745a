//! Executes v3 operations on one server: calls, watch streams, lease streams.
//!
//! Owns:       a connection, the watch streams of the run, and one watcher of all keys. The events
//!             of this watcher show what every other watcher must receive.
//! Invariants: an operation ends only when its reply and all events that it causes have arrived, so
//!             the comparison does not depend on time. Every wait has a time limit.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use e2e::Client;
use e2e::v3::{CallError, Received, Stream};
use prost::Message as _;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, PutRequest, WatchCreateRequest, WatchRequest,
};

use super::reply::{Reply, readable};
use super::run::Side;
use super::v3_watch::{self, Oracle, Streams};
use super::{schema, v3_ties};

pub(super) const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
pub(super) const WATCH: &str = "/etcdserverpb.Watch/Watch";
pub(super) const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
pub(super) const PUT: &str = "/etcdserverpb.KV/Put";
/// Length of the prefix of a gRPC message: compression flag and message length.
const FRAME_HEADER_BYTES: usize = 5;
/// Maximum time to wait for a response or an event that must arrive. It is long enough for a lease
/// with the shortest TTL to expire.
pub(super) const TIMEOUT: Duration = Duration::from_secs(12);

/// One step of a run, which every server executes.
#[derive(Clone, Debug)]
pub(super) enum Operation {
    /// A unary call with an encoded message.
    Call { path: &'static str, request: Bytes },
    /// A call with a malformed body.
    Raw { path: &'static str, body: Bytes, content_type: &'static str },
    /// Sends these lease IDs on a new keep-alive stream, then closes the client's side of the
    /// stream.
    KeepAlive { ids: Vec<i64> },
    /// Sends a request on the watch stream with this number. The first request opens the stream.
    Watch { stream: u32, request: WatchRequest },
    /// Sends malformed bytes on a new watch stream.
    WatchBroken { bytes: Bytes },
    /// Creates a watcher that the server must refuse or cancel, on a new watch stream.
    WatchRefused { create: WatchCreateRequest },
    /// Closes the client's side of a watch stream. The watchers on this stream still receive
    /// events.
    HalfClose { stream: u32 },
    /// Closes a watch stream.
    Close { stream: u32 },
    /// Grants a lease with a short TTL and one key, and waits for its expiry.
    Expiry { id: i64, ttl: i64, key: Bytes },
}

impl fmt::Display for Operation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Call { path, request } => formatter.write_str(&schema::line(path, request)),
            Self::Raw { path, body, content_type } => {
                write!(formatter, "Raw {path} {content_type} {}", readable(body))
            }
            Self::KeepAlive { ids } => write!(formatter, "LeaseKeepAlive{ids:?}"),
            Self::Watch { stream, request } => {
                write!(
                    formatter,
                    "stream {stream} {}",
                    schema::line(WATCH, &request.encode_to_vec())
                )
            }
            Self::WatchBroken { bytes } => write!(formatter, "Watch broken {}", readable(bytes)),
            Self::WatchRefused { create } => {
                let union = Some(RequestUnion::CreateRequest(create.clone()));
                let message = WatchRequest { request_union: union }.encode_to_vec();
                write!(formatter, "refused {}", schema::line(WATCH, &message))
            }
            Self::HalfClose { stream } => write!(formatter, "stream {stream} half-close"),
            Self::Close { stream } => write!(formatter, "stream {stream} close"),
            Self::Expiry { id, ttl, key } => {
                write!(formatter, "Expiry of lease {id}, TTL {ttl}, key {}", readable(key))
            }
        }
    }
}

/// A connection to one server.
pub(super) struct Server {
    client: Client,
    oracle: Oracle,
    streams: Streams,
}

impl Server {
    pub(super) fn new(address: SocketAddr) -> Self {
        let client = Client::new(address);
        let oracle = Oracle::new(&client);
        Self { client, oracle, streams: Streams::default() }
    }

    fn call(&mut self, path: &str, request: &Bytes) -> Reply {
        let outcome = self.client.unary_bytes(path, &[], request.clone());
        let outcome = outcome.map(|reply| v3_ties::settle(path, request, reply));
        outcome_of(path, request, outcome)
    }

    fn raw(&self, path: &str, content_type: &str, body: &Bytes) -> Reply {
        let mut reply = Reply::default();
        let headers = [("content-type", content_type), ("te", "trailers")];
        match self.client.raw(path, &headers, body.clone()) {
            Err(failure) => reply.set("failure", failure.message),
            Ok(raw) => {
                reply.set("status", raw.status.to_string());
                match (raw.body.split_at_checked(FRAME_HEADER_BYTES), schema::method(path)) {
                    (Some((_, message)), Some(method)) => {
                        reply.merge("body.", schema::to_fields(method.output().name(), message));
                    }
                    _ => reply.set("body", readable(&raw.body)),
                }
                for name in ["grpc-status", "grpc-message"] {
                    let value = raw.trailer(name).unwrap_or_default();
                    if !value.is_empty() {
                        reply.set(name, unescaped(value));
                    }
                }
            }
        }
        reply
    }

    fn keep_alive(&self, ids: &[i64]) -> Reply {
        let mut stream = self.client.stream(KEEP_ALIVE, &[]);
        for id in ids {
            stream.send(&LeaseKeepAliveRequest { id: *id });
        }
        stream.half_close();
        let mut reply = Reply::default();
        for number in 0.. {
            match stream.receive(TIMEOUT) {
                Received::Message(bytes) => {
                    let one = schema::to_fields("LeaseKeepAliveResponse", &bytes);
                    reply.merge(&format!("answer[{number}]."), one);
                }
                other => {
                    reply.set("end", end_of(&other));
                    return reply;
                }
            }
        }
        reply
    }

    fn watch_broken(&self, bytes: &Bytes) -> Reply {
        let mut stream = self.client.stream(WATCH, &[]);
        stream.send_bytes(bytes.clone());
        let mut reply = Reply::default();
        reply.set("end", end_of(&stream.receive(TIMEOUT)));
        reply
    }

    /// Watches a key, attaches the key to a new lease, and waits until the lease expires and the
    /// key is deleted.
    fn expiry(&mut self, id: i64, ttl: i64, key: &Bytes) -> Reply {
        let mut reply = Reply::default();
        let create = WatchCreateRequest { key: key.clone(), prev_kv: true, ..Default::default() };
        let mut stream = self.client.stream(WATCH, &[]);
        stream.send(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) });
        let grant = LeaseGrantRequest { ttl, id }.encode_to_vec().into();
        let put = PutRequest { key: key.clone(), lease: id, ..Default::default() };
        let created = stream.receive(TIMEOUT);
        reply.merge("grant.", self.call(GRANT, &grant));
        reply.merge("put.", self.call(PUT, &put.encode_to_vec().into()));
        for (name, received) in ["created", "put event", "expire event"].iter().zip([
            created,
            stream.receive(TIMEOUT),
            stream.receive(TIMEOUT),
        ]) {
            match received {
                Received::Message(bytes) => {
                    let response = schema::to_fields("WatchResponse", &bytes);
                    self.oracle.saw_revision(response.number("header.revision"));
                    reply.merge(&format!("{name}."), response);
                }
                other => reply.set(*name, end_of(&other)),
            }
        }
        reply
    }
}

impl Side for Server {
    type Operation = Operation;

    fn run(&mut self, operation: &Operation) -> Reply {
        let mut reply = match operation {
            Operation::Call { path, request } => self.call(path, request),
            Operation::Raw { path, body, content_type } => self.raw(path, content_type, body),
            Operation::KeepAlive { ids } => self.keep_alive(ids),
            Operation::Watch { stream, request } => {
                self.streams.request(&self.client, &self.oracle, *stream, request)
            }
            Operation::WatchBroken { bytes } => self.watch_broken(bytes),
            Operation::WatchRefused { create } => v3_watch::refused(&self.client, create),
            Operation::HalfClose { stream } => self.streams.half_close(*stream),
            Operation::Close { stream } => self.streams.close(*stream),
            Operation::Expiry { id, ttl, key } => self.expiry(*id, *ttl, key),
        };
        if let Operation::Call { path, request } = operation {
            self.oracle.saw(path, request, &reply);
        }
        self.oracle.catch_up(&mut reply);
        self.streams.settle(&self.oracle, &mut reply);
        reply
    }
}

/// Converts the outcome of a call to fields: those of the response, or those of the error.
fn outcome_of(path: &str, request: &Bytes, outcome: Result<Bytes, CallError>) -> Reply {
    let mut reply = match outcome {
        Ok(bytes) => {
            let message = schema::method(path).map(|it| it.output().name().to_owned());
            schema::to_fields(&message.unwrap_or_default(), &bytes)
        }
        Err(failure) => {
            let mut reply = Reply::default();
            reply.set("message", failure.message);
            reply.set("code", format!("{:?}", failure.code));
            return reply;
        }
    };
    reply.set("code", "Ok");
    let is_picked =
        path == GRANT && LeaseGrantRequest::decode(request.clone()).is_ok_and(|r| r.id == 0);
    if is_picked && reply.number("id") > 0 {
        reply.set("id", "(picked)");
    }
    reply
}

/// Removes the escapes from an error text, because servers differ in which bytes they escape.
fn unescaped(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.split_at_checked(2).map(|(hex, rest)| (u8::from_str_radix(hex, 16), rest)) {
            Some((Ok(byte), rest)) => {
                bytes.push(byte);
                bytes.extend_from_slice(rest.as_bytes());
            }
            _ => bytes.extend_from_slice(format!("%{part}").as_bytes()),
        }
    }
    readable(&bytes)
}

/// Describes how a stream ended, or that it is still open.
pub(super) fn end_of(received: &Received) -> String {
    match received {
        Received::Message(bytes) => format!("a message: {}", readable(bytes)),
        Received::End(Ok(())) => "Ok".to_owned(),
        Received::End(Err(failure)) => format!("{:?}: {}", failure.code, failure.message),
        Received::Timeout => "silence".to_owned(),
    }
}

/// A map of watch streams by their number. Its order is the same in each run.
pub(super) type ByNumber<T> = BTreeMap<u32, T>;

/// Opens a watch stream.
pub(super) fn open(client: &Client) -> Stream {
    client.stream(WATCH, &[])
}
