//! The lease calls of the v3 API, with typed requests and responses.

#![expect(clippy::missing_errors_doc, reason = "all calls fail as `Client::unary` does")]

use std::time::Duration;

use proto::etcdserverpb as pb;

use crate::Client;
use crate::v3::typed::{KEEP_ALIVE, with_prefix};
use crate::v3::{CallError, Received, Stream};

impl Client {
    /// Grants a lease of `ttl` seconds whose ID the server chooses. Returns that ID.
    pub fn grant(&self, ttl: i64) -> Result<i64, CallError> {
        Ok(self.grant_with_id(0, ttl)?.id)
    }

    /// Grants a lease. If `id` is 0, the server chooses the ID.
    pub fn grant_with_id(&self, id: i64, ttl: i64) -> Result<pb::LeaseGrantResponse, CallError> {
        self.unary("/etcdserverpb.Lease/LeaseGrant", &pb::LeaseGrantRequest { id, ttl })
    }

    /// Revokes a lease.
    pub fn revoke(&self, id: i64) -> Result<pb::LeaseRevokeResponse, CallError> {
        self.unary("/etcdserverpb.Lease/LeaseRevoke", &pb::LeaseRevokeRequest { id })
    }

    /// Returns the remaining TTL and the keys of a lease.
    pub fn time_to_live(&self, id: i64) -> Result<pb::LeaseTimeToLiveResponse, CallError> {
        let request = pb::LeaseTimeToLiveRequest { id, keys: true };
        self.unary("/etcdserverpb.Lease/LeaseTimeToLive", &request)
    }

    /// Returns the IDs of all leases.
    pub fn leases(&self) -> Result<Vec<i64>, CallError> {
        let listed: pb::LeaseLeasesResponse =
            self.unary("/etcdserverpb.Lease/LeaseLeases", &pb::LeaseLeasesRequest {})?;
        Ok(listed.leases.into_iter().map(|lease| lease.id).collect())
    }

    /// Puts a key with an empty value. Lease 0 means no lease.
    pub fn put_with_lease(&self, key: &str, lease: i64) -> Result<pb::PutResponse, CallError> {
        let key = key.to_owned().into();
        let request = pb::PutRequest { key, lease, ..pb::PutRequest::default() };
        self.unary("/etcdserverpb.KV/Put", &request)
    }

    /// Returns the number of keys that begin with `prefix/`, as this member has stored them.
    pub fn count_local(&self, prefix: &str) -> Result<i64, CallError> {
        let keys = with_prefix(&format!("{prefix}/"));
        Ok(self.range(&pb::RangeRequest { count_only: true, serializable: true, ..keys })?.count)
    }

    /// Opens a stream of renewals.
    pub fn keep_alive(&self, metadata: &[(&str, &str)]) -> KeepAlive {
        KeepAlive { stream: self.stream(KEEP_ALIVE, metadata) }
    }

    /// Renews a lease once. Returns its TTL in seconds.
    pub fn renew(&self, id: i64) -> i64 {
        let mut keep_alive = self.keep_alive(&[]);
        keep_alive.send(id);
        keep_alive.response().ttl
    }
}

/// A keep-alive stream.
pub struct KeepAlive {
    /// The underlying gRPC stream.
    pub stream: Stream,
}

impl KeepAlive {
    /// Sends a renewal without waiting for its response.
    pub fn send(&self, id: i64) {
        self.stream.send(&pb::LeaseKeepAliveRequest { id });
    }

    /// Waits for the next response.
    #[track_caller]
    pub fn response(&mut self) -> pb::LeaseKeepAliveResponse {
        self.stream.next()
    }

    /// Waits until the keep-alive stream ends, and returns the status with which it ended. There
    /// must be no further response on the stream.
    #[track_caller]
    pub fn end(&mut self, timeout: Duration) -> Result<(), CallError> {
        match self.stream.receive(timeout) {
            Received::End(end) => end,
            other => panic!("the end was expected, not {other:?}"),
        }
    }
}
