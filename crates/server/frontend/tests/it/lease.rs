//! Tests of the Lease service. Where etcd 3.5.1 returns the same, the results were compared with
//! it.

use proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest,
};
use rpc::etcdserverpb::lease_client::LeaseClient;
use tonic::Code;
use tonic::codegen::tokio_stream;

use crate::member::{Member, Setup};
use crate::raw::{call, frame, framed};

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";

async fn client(member: &Member) -> LeaseClient<tonic::transport::Channel> {
    LeaseClient::new(member.channel().await)
}

/// Renews these leases on one stream, closes the stream and returns the responses.
async fn renew(member: &Member, ids: &[i64]) -> Result<Vec<LeaseKeepAliveResponse>, tonic::Status> {
    let requests: Vec<_> = ids.iter().map(|id| LeaseKeepAliveRequest { id: *id }).collect();
    let requests = tokio_stream::iter(requests);
    let mut stream = client(member).await.lease_keep_alive(requests).await?.into_inner();
    let mut responses = Vec::new();
    while let Some(response) = stream.message().await? {
        responses.push(response);
    }
    Ok(responses)
}

#[tokio::test]
async fn an_invalid_keep_alive_message_ends_the_stream_with_an_error() {
    let member = Setup::new().start().await;
    let wire = "grpc: failed to unmarshal the received message: \
                proto: cannot parse invalid wire-format data";
    let big = "grpc: received message larger than max (2097153 vs. 2097152)";
    for (body, code, text) in [
        (Vec::new(), 0, ""),
        (framed(0, b"\xff\xff\xff"), 13, wire),
        (framed(0, b"\x08"), 13, wire),
        (b"\0\x00\x20\x00\x01abc".to_vec(), 8, big),
    ] {
        let response = call(&member, KEEP_ALIVE, &[], &body).await;
        assert_eq!(response.told(), (200, code, text), "{body:?}");
    }
    // The server handles the messages before the invalid one.
    let good = frame(&LeaseKeepAliveRequest { id: 7 });
    let response = call(&member, KEEP_ALIVE, &[], &[good, framed(0, b"\x08")].concat()).await;
    assert_eq!((response.code, response.message.as_str()), (13, wire));
    assert!(!response.body.is_empty());
    member.node.stop().await;
}

#[tokio::test]
async fn keep_alive_responses_arrive_in_request_order() {
    let member = Setup::new().start().await;
    let mut leases = client(&member).await;
    for (id, ttl) in [(1, 60), (2, 70)] {
        let granted = leases.lease_grant(LeaseGrantRequest { id, ttl }).await.unwrap();
        assert_eq!(granted.into_inner().ttl, ttl);
    }
    let responses = renew(&member, &[2, 1, 0, 2, i64::MIN]).await.unwrap();
    let told: Vec<(i64, i64)> =
        responses.iter().map(|response| (response.id, response.ttl)).collect();
    assert_eq!(told, [(2, 70), (1, 60), (0, 0), (2, 70), (i64::MIN, 0)]);
    member.node.stop().await;
}

#[tokio::test]
async fn keep_alive_and_time_to_live_fail_without_a_leader() {
    let member = Setup::new().start_without_quorum();
    let mut leases = client(&member).await;
    let (renewed, told) = tokio::join!(
        renew(&member, &[1]),
        leases.lease_time_to_live(LeaseTimeToLiveRequest { id: 1, keys: false })
    );
    for error in [renewed.unwrap_err(), told.unwrap_err()] {
        assert_eq!((error.code(), error.message()), (Code::Unavailable, "etcdserver: no leader"));
    }
    member.node.stop().await;
}
