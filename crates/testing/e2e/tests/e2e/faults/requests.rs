//! Sends the calls of a history to a member, through gRPC or the v2 API.

use std::net::SocketAddr;
use std::time::Duration;

use e2e::{http, v3};
use prost::Message as _;
use proto::StoredKeyValue;
use proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::response_op::Response;
use proto::etcdserverpb::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest,
    RequestOp, ResponseHeader, TxnRequest,
};
use proto::mvccpb::KeyValue;
use serde_json::Value;
use sim::recorded::{Action, Call, Found, Reply, key_name};
use types::EtcdError;

const V2_KEY_NOT_FOUND: u64 = 100;

/// Why a call has no response.
pub(super) enum RequestError {
    /// The member promises that the request is not in the log.
    Refused,
    Unknown,
}

impl From<v3::CallError> for RequestError {
    fn from(failure: v3::CallError) -> Self {
        let refusals = [EtcdError::NoLeader, EtcdError::RequestTooManyRequests];
        let is_refusal = refusals.iter().any(|error| error.text() == failure.message);
        if is_refusal { Self::Refused } else { Self::Unknown }
    }
}

/// A client of one member. It reconnects, but repeats no request.
pub(super) struct Connection {
    pub(super) grpc: e2e::Client,
    server: SocketAddr,
    timeout: Duration,
}

impl Connection {
    pub(super) fn new(server: SocketAddr, timeout: Duration) -> Self {
        Self { grpc: e2e::Client::new(server).with_timeout(timeout), server, timeout }
    }

    pub(super) fn send(&self, call: &Call) -> Result<Reply, RequestError> {
        let key = call.key;
        match &call.action {
            Action::Put(value) => {
                let put: PutResponse = self.grpc.unary("/etcdserverpb.KV/Put", &put(key, value))?;
                Ok(Reply { revision: revision(put.header), has_written: true, found: None })
            }
            Action::Delete => self.delete(key),
            Action::Swap { expected, value } => self.swap(key, expected, value),
            Action::Read => self.read(&range(key)),
            Action::SerializableRead => {
                self.read(&RangeRequest { serializable: true, ..range(key) })
            }
            Action::V2Set(value) => {
                let (path, form) = (format!("/v2/keys/{key}"), format!("value={value}"));
                v2_reply(http::form(self.server, "PUT", &path, &form)).ok_or(RequestError::Unknown)
            }
            Action::V2Read => {
                let path = format!("/v2/keys/{key}?quorum=true");
                v2_reply(http::get_within(self.server, &path, self.timeout))
                    .ok_or(RequestError::Unknown)
            }
        }
    }

    fn read(&self, request: &RangeRequest) -> Result<Reply, RequestError> {
        let read = self.grpc.range(request)?;
        let found = read.kvs.first().map(found);
        Ok(Reply { revision: revision(read.header), has_written: false, found })
    }

    fn delete(&self, key: u8) -> Result<Reply, RequestError> {
        let request = DeleteRangeRequest { key: key_name(key), ..Default::default() };
        let DeleteRangeResponse { header, deleted, .. } = self.grpc.delete(&request)?;
        Ok(Reply { revision: revision(header), has_written: deleted > 0, found: None })
    }

    fn swap(&self, key: u8, expected: &str, value: &str) -> Result<Reply, RequestError> {
        let request = TxnRequest {
            compare: vec![Compare {
                result: CompareResult::Equal.into(),
                target: CompareTarget::Value.into(),
                key: key_name(key),
                target_union: Some(TargetUnion::Value(expected.to_owned().into())),
                ..Compare::default()
            }],
            success: vec![RequestOp { request: Some(Request::RequestPut(put(key, value))) }],
            failure: vec![RequestOp { request: Some(Request::RequestRange(range(key))) }],
        };
        let txn = self.grpc.txn(&request)?;
        let found = match &txn.responses[0].response {
            Some(Response::ResponseRange(read)) => read.kvs.first().map(found),
            _ => None,
        };
        Ok(Reply { revision: revision(txn.header), has_written: txn.succeeded, found })
    }
}

pub(super) fn decode(stored: &StoredKeyValue) -> KeyValue {
    KeyValue::decode(&stored.0[..]).expect("a key with its value")
}

pub(super) fn found(stored: &StoredKeyValue) -> Found {
    let pair = decode(stored);
    Found { value: String::from_utf8_lossy(&pair.value).into_owned(), revision: pair.mod_revision }
}

fn put(key: u8, value: &str) -> PutRequest {
    PutRequest { key: key_name(key), value: value.to_owned().into(), ..PutRequest::default() }
}

fn range(key: u8) -> RangeRequest {
    RangeRequest { key: key_name(key), ..RangeRequest::default() }
}

fn revision(header: Option<ResponseHeader>) -> i64 {
    header.expect("a header").revision
}

fn v2_reply(response: std::io::Result<http::Response>) -> Option<Reply> {
    let response = response.ok()?;
    let body: Value = serde_json::from_str(&response.body).ok()?;
    if body["action"].is_null() && body["errorCode"] != V2_KEY_NOT_FOUND {
        return None;
    }
    let has_written = body["action"] == "set";
    let found = body.get(if has_written { "prevNode" } else { "node" }).map(|node| Found {
        value: node["value"].as_str().expect("a value").to_owned(),
        revision: node["modifiedIndex"].as_i64().expect("an index"),
    });
    let index = response.header("X-Etcd-Index").and_then(|index| index.parse().ok());
    Some(Reply { revision: index.expect("the index of the store"), has_written, found })
}
