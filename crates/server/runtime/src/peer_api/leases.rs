//! The lease requests that other members forward to the leader's peer port.
//!
//! Source: internals/peer-protocol.md; etcd's `leasehttp`.

use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use http::header::HeaderMap;
use lease::Renewal;
use peers::PeerReply;
use prost::Message as _;
use proto::etcdserverpb as pb;
use proto::leasepb::{LeaseInternalRequest, LeaseInternalResponse};
use tokio::time::{Instant, sleep};
use types::{EtcdError, LeaseId};

use crate::handle::Handle;
use crate::peer_api::replies::{reply, text};
use crate::requests::renewal_batch;

const UNREADABLE: &str = "error unmarshalling request";
/// The error for a lease that does not exist. Other members treat it as final, and pass it on to
/// their client.
const NOT_FOUND: &str = "lease not found";
/// The error for a request that reached a member other than the leader. After this error, the
/// requesting member retries.
const NOT_LEADING: &str = "not a primary lessor";

/// Renews a lease for another member. An empty body requests lease 0, which does not exist.
pub(crate) async fn renew(handle: &Handle, body: &Bytes) -> PeerReply {
    let Ok(request) = pb::LeaseKeepAliveRequest::decode(body.clone()) else {
        return text(StatusCode::BAD_REQUEST, UNREADABLE);
    };

    // Go's protocol has no response for "ask again", so an undecided renewal is retried here.
    let began = Instant::now();
    let deadline = handle.deadline();
    while Instant::now() < deadline {
        let result = match handle.renew_here(&[LeaseId(request.id)], deadline).await {
            Ok(Some(results)) => results[0],
            Ok(None) => return text(StatusCode::BAD_REQUEST, NOT_LEADING),
            Err(error) => return refusal(error),
        };
        match result {
            Renewal::Renewed(ttl) => {
                let response = pb::LeaseKeepAliveResponse { header: None, id: request.id, ttl };
                return protobuf(response.encode_to_vec());
            }
            Renewal::NotFound => return refusal(EtcdError::LeaseNotFound),
            Renewal::Undecided => {
                let waited_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
                sleep(Duration::from_millis(lease::retry_backoff_ms(waited_ms))).await;
            }
        }
    }
    refusal(EtcdError::Timeout)
}

/// Makes one attempt to renew a batch of leases for another member.
pub(crate) async fn renew_batch(handle: &Handle, body: &Bytes) -> PeerReply {
    let Some(ids) = renewal_batch::decode_request(body) else {
        return text(StatusCode::BAD_REQUEST, UNREADABLE);
    };
    match handle.renew_here(&ids, handle.deadline()).await {
        Ok(Some(results)) => {
            let body = renewal_batch::encode_response(&results);
            PeerReply { status: StatusCode::OK, headers: HeaderMap::new(), body }
        }
        Ok(None) => text(StatusCode::BAD_REQUEST, NOT_LEADING),
        Err(error) => refusal(error),
    }
}

/// Returns the remaining time of a lease to another member. If the request lacks the nested message
/// that names the lease, Go etcd drops the connection; this server responds that the request cannot
/// be read.
pub(crate) async fn time_to_live(handle: &Handle, body: &Bytes) -> PeerReply {
    let request = LeaseInternalRequest::decode(body.clone()).ok();
    let Some(request) = request.and_then(|request| request.lease_time_to_live_request) else {
        return text(StatusCode::BAD_REQUEST, UNREADABLE);
    };

    match handle.time_to_live_here(LeaseId(request.id), request.keys).await {
        Ok(found) => {
            let response = pb::LeaseTimeToLiveResponse {
                header: Some(pb::ResponseHeader::default()),
                id: request.id,
                ttl: found.ttl_seconds,
                granted_ttl: found.granted_ttl_seconds,
                keys: found.keys,
            };
            let response = LeaseInternalResponse { lease_time_to_live_response: Some(response) };
            protobuf(response.encode_to_vec())
        }
        Err(EtcdError::LeaderChanged) => text(StatusCode::INTERNAL_SERVER_ERROR, NOT_LEADING),
        Err(error) => refusal(error),
    }
}

fn refusal(error: EtcdError) -> PeerReply {
    match error {
        EtcdError::LeaseNotFound => text(StatusCode::NOT_FOUND, NOT_FOUND),
        other => text(StatusCode::BAD_REQUEST, other.text()),
    }
}

fn protobuf(body: Vec<u8>) -> PeerReply {
    reply(StatusCode::OK, "application/protobuf", body)
}
