//! The conditions and the TTL of `put`, which need requests beyond the put itself.

use cli::{Call, Flag, Kind, Stop, escape};
use etch_client::etcdserverpb::request_op::Request;
use etch_client::etcdserverpb::{
    Compare, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use etch_client::response_op::Response;
use etch_client::{Client, PutResponse, compare, op};

use crate::shared::session::{BAD_ARGUMENTS, FAILED, UNMET, failed};

pub(super) const IF_ABSENT: Flag =
    Flag::new(&["if-absent"], Kind::Switch, "write only if the key does not exist");
pub(super) const IF_VALUE: Flag =
    Flag::new(&["if-value"], Kind::Text, "write only if the key has this value");
pub(super) const IF_REVISION: Flag = Flag::new(
    &["if-revision"],
    Kind::Number,
    "write only if the key was last modified in this revision; 0 means that it does not exist",
);
pub(super) const TTL: Flag =
    Flag::new(&["ttl"], Kind::Number, "seconds after which the key expires; it gets a new lease");

/// What the flags add to a put.
pub(super) struct Options {
    conditions: Vec<Compare>,
    ttl_seconds: Option<i64>,
}

impl Options {
    pub(super) fn of(call: &Call) -> Result<Self, Stop> {
        let fail = |text: &str| Err(Stop::error(BAD_ARGUMENTS, text));
        let flags = &call.flags;
        let key = call.bytes(0);

        let mut conditions = Vec::new();
        if flags.is_given("if-value") {
            conditions.push(compare::value(key, flags.bytes("if-value")));
        }
        if flags.is_given("if-revision") {
            if flags.number("if-revision") < 0 {
                return fail("--if-revision must not be negative");
            }
            conditions.push(compare::modified_at(key, flags.number("if-revision")));
        }
        if flags.is("if-absent") {
            if !conditions.is_empty() {
                return fail("--if-absent cannot be combined with --if-value or --if-revision");
            }
            conditions.push(compare::absent(key));
        }

        let ttl_seconds = flags.is_given("ttl").then(|| flags.number("ttl"));
        if ttl_seconds.is_some_and(|seconds| seconds < 1) {
            return fail("--ttl must be a whole number of seconds, at least 1");
        }
        if ttl_seconds.is_some() && (flags.is_given("lease") || flags.is("ignore-lease")) {
            return fail("--ttl cannot be combined with --lease or --ignore-lease");
        }
        Ok(Self { conditions, ttl_seconds })
    }

    /// Sends the put. If a condition does not hold, fails with [`UNMET`] and writes nothing.
    pub(super) async fn put(
        self,
        client: &Client,
        request: PutRequest,
    ) -> Result<PutResponse, Stop> {
        let Some(ttl) = self.ttl_seconds else { return self.send(client, request).await };

        let granted = client.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await.map_err(failed)?;
        let outcome = self.send(client, PutRequest { lease: granted.id, ..request }).await;

        // A script that polls would pile up leases. After other errors, the key may have been written.
        if outcome.as_ref().is_err_and(|stop| stop.code() == UNMET) {
            drop(client.lease_revoke(LeaseRevokeRequest { id: granted.id }).await);
        }
        outcome
    }

    async fn send(self, client: &Client, request: PutRequest) -> Result<PutResponse, Stop> {
        if self.conditions.is_empty() {
            return client.put(request).await.map_err(failed);
        }

        let key = escape(&request.key);
        let read = RangeRequest { keys_only: true, ..op::get(&request.key) };
        let transaction = TxnRequest {
            compare: self.conditions,
            success: vec![RequestOp { request: Some(Request::RequestPut(request)) }],
            failure: vec![RequestOp { request: Some(Request::RequestRange(read)) }],
        };
        let mut response = client.txn(transaction).await.map_err(failed)?;

        match response.responses.pop().and_then(|operation| operation.response) {
            // Only the outer header is complete.
            Some(Response::Put(put)) => Ok(PutResponse { header: response.header, ..put }),
            Some(Response::Range(range)) => {
                let state = match range.kvs.first() {
                    Some(pair) => format!("was last written in revision {}", pair.mod_revision),
                    None => "does not exist".to_owned(),
                };
                Err(Stop::error(UNMET, format!("the condition does not hold: {key} {state}")))
            }
            _ => Err(Stop::error(FAILED, "the response to the transaction is incomplete")),
        }
    }
}
