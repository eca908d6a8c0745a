//! A gRPC client for the requests that `bench compare` itself sends. The CPU time of these
//! requests is not measured.
//!
//! Owns:       one connection per [`Client`]. It is opened at the first request, and reopened after
//!             it breaks.
//! Never:      makes the requests whose CPU time is compared.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http_body_util::{BodyExt as _, Full};
use prost::Message as _;
use proto::etcdserverpb::request_op::Request;
use proto::etcdserverpb::watch_request::RequestUnion;
use proto::etcdserverpb::{
    CompactionRequest, DefragmentRequest, DeleteRangeRequest, LeaseGrantRequest,
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseRevokeRequest,
    MoveLeaderRequest, PutRequest, RangeRequest, RequestOp, SnapshotRequest, StatusRequest,
    StatusResponse, TxnRequest, WatchCreateRequest, WatchRequest, WatchResponse,
};
use rpc::etcdserverpb::kv_client::KvClient;
use rpc::etcdserverpb::lease_client::LeaseClient;
use rpc::etcdserverpb::maintenance_client::MaintenanceClient;
use rpc::etcdserverpb::watch_client::WatchClient;
use tokio::sync::mpsc::UnboundedReceiver;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};
use tower::ServiceExt as _;

/// Maximum time to wait for a response. It is longer than the server's own timeout for a request.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum time for a compaction.
const COMPACTION_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum time to connect to a member.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// A gRPC client of one member.
#[derive(Clone, Debug)]
pub(super) struct Client {
    channel: Channel,
}

impl Client {
    /// Creates a client for the URL `http://host:port`. Must be called within a Tokio runtime.
    ///
    /// # Errors
    /// If the URL is malformed.
    pub(super) fn new(endpoint: &str) -> anyhow::Result<Self> {
        let endpoint = Endpoint::from_shared(endpoint.to_owned())?;
        Ok(Self { channel: endpoint.connect_timeout(CONNECT_TIMEOUT).connect_lazy() })
    }

    /// Makes a linearizable read of a key that need not exist. Returns the current revision of the
    /// store.
    pub(super) async fn linearize(&self) -> Result<i64, Status> {
        let request = RangeRequest { key: "none".into(), ..RangeRequest::default() };
        let reply = within(TIMEOUT, self.kv().range(request)).await?;
        Ok(reply.into_inner().header.map_or(0, |header| header.revision))
    }

    /// Reads the first `limit` keys under `fill/` at a revision; 0 is the newest.
    pub(super) async fn page(&self, limit: i64, revision: i64) -> Result<(), Status> {
        let (key, range_end) = ("fill/".into(), "fill0".into());
        let request = RangeRequest { key, range_end, limit, revision, ..RangeRequest::default() };
        let mut kv = self.kv().max_decoding_message_size(usize::MAX);
        within(TIMEOUT, kv.range(request)).await.map(drop)
    }

    /// Whether a serializable get finds the key.
    pub(super) async fn has_locally(&self, key: String) -> Result<bool, Status> {
        let request =
            RangeRequest { key: key.into(), serializable: true, ..RangeRequest::default() };
        Ok(within(TIMEOUT, self.kv().range(request)).await?.into_inner().count > 0)
    }

    /// Watches a key. Returns when the watcher is created.
    pub(super) async fn watch(
        &self,
        key: &'static str,
    ) -> Result<Streaming<WatchResponse>, Status> {
        let create = WatchCreateRequest { key: key.into(), ..WatchCreateRequest::default() };
        let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = stream::iter([request]).chain(stream::pending());
        let mut client = WatchClient::new(self.channel.clone());
        let mut responses = within(TIMEOUT, client.watch(requests)).await?.into_inner();
        within(TIMEOUT, responses.message()).await?;
        Ok(responses)
    }

    /// Puts a key.
    pub(super) async fn put(&self, key: String, value: Bytes) -> Result<(), Status> {
        self.put_with(key, value, 0).await
    }

    /// Puts a key with a lease.
    pub(super) async fn put_with(
        &self,
        key: String,
        value: Bytes,
        lease: i64,
    ) -> Result<(), Status> {
        let request = PutRequest { key: key.into(), value, lease, ..PutRequest::default() };
        within(TIMEOUT, self.kv().put(request)).await.map(drop)
    }

    /// Puts several keys in one transaction.
    pub(super) async fn put_all(&self, keys: Vec<String>, value: &Bytes) -> Result<(), Status> {
        self.put_all_with(keys, value, 0).await
    }

    /// Puts several keys with a lease in one transaction.
    pub(super) async fn put_all_with(
        &self,
        keys: Vec<String>,
        value: &Bytes,
        lease: i64,
    ) -> Result<(), Status> {
        let put = |key: String| {
            let put = PutRequest {
                key: key.into(),
                value: value.clone(),
                lease,
                ..PutRequest::default()
            };
            RequestOp { request: Some(Request::RequestPut(put)) }
        };
        let success = keys.into_iter().map(put).collect();
        let request = TxnRequest { success, ..TxnRequest::default() };
        within(TIMEOUT, self.kv().txn(request)).await.map(drop)
    }

    /// Grants a lease for the whole seconds of `ttl`, and puts a key with it.
    pub(super) async fn put_leased(&self, number: u32, ttl: Duration) -> Result<(), Status> {
        self.put_with(format!("leased/{number}"), Bytes::new(), self.grant(ttl).await?).await
    }

    /// Grants a lease for the whole seconds of `ttl`, and returns its ID.
    pub(super) async fn grant(&self, ttl: Duration) -> Result<i64, Status> {
        let request = LeaseGrantRequest { ttl: ttl.as_secs().cast_signed(), id: 0 };
        let mut leases = LeaseClient::new(self.channel.clone());
        Ok(within(TIMEOUT, leases.lease_grant(request)).await?.into_inner().id)
    }

    /// Renews a lease once. Returns its TTL in seconds, which is 0 if the lease does not exist.
    pub(super) async fn renew(&self, id: i64) -> Result<i64, Status> {
        let requests = stream::iter([LeaseKeepAliveRequest { id }]);
        let mut leases = LeaseClient::new(self.channel.clone());
        let response =
            async { leases.lease_keep_alive(requests).await?.into_inner().message().await };
        let response = within(TIMEOUT, response).await?;
        Ok(response.ok_or_else(|| Status::unavailable("the stream ended without a response"))?.ttl)
    }

    /// Renews each lease that arrives in `ids` on one stream, which opens when it is first polled.
    pub(super) fn keep_alive(
        &self,
        mut ids: UnboundedReceiver<i64>,
    ) -> impl Stream<Item = Result<LeaseKeepAliveResponse, Status>> {
        let ids = stream::poll_fn(move |context| ids.poll_recv(context));
        let requests = ids.map(|id| LeaseKeepAliveRequest { id });
        let mut leases = LeaseClient::new(self.channel.clone());
        let opened = stream::once(async move { leases.lease_keep_alive(requests).await });
        opened.map_ok(tonic::Response::into_inner).try_flatten()
    }

    /// Returns the IDs of all leases that the member has.
    pub(super) async fn leases(&self) -> Result<BTreeSet<i64>, Status> {
        let mut leases =
            LeaseClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        let listed = within(TIMEOUT, leases.lease_leases(LeaseLeasesRequest {})).await?;
        Ok(listed.into_inner().leases.iter().map(|lease| lease.id).collect())
    }

    /// Returns the number of keys that [`Client::put_leased`] has put and that still exist.
    pub(super) async fn count_leased(&self) -> Result<i64, Status> {
        self.count("leased/".into(), "leased0".into()).await
    }

    /// Returns the number of keys under `fill/`.
    pub(super) async fn count_filled(&self) -> Result<i64, Status> {
        self.count("fill/".into(), "fill0".into()).await
    }

    async fn count(&self, key: Bytes, range_end: Bytes) -> Result<i64, Status> {
        let request = RangeRequest { key, range_end, count_only: true, ..RangeRequest::default() };
        Ok(within(TIMEOUT, self.kv().range(request)).await?.into_inner().count)
    }

    /// Revokes a lease, which deletes its keys.
    pub(super) async fn revoke(&self, id: i64) -> Result<(), Status> {
        let mut client = LeaseClient::new(self.channel.clone());
        within(TIMEOUT, client.lease_revoke(LeaseRevokeRequest { id })).await.map(drop)
    }

    /// Deletes the keys under `fill/` with one request.
    pub(super) async fn delete_filled(&self) -> Result<(), Status> {
        let request =
            DeleteRangeRequest { key: "fill/".into(), range_end: "fill0".into(), prev_kv: false };
        within(TIMEOUT, self.kv().delete_range(request)).await.map(drop)
    }

    /// Reads all keys with one request. The response is dropped as it arrives, because decoding it
    /// would take the processor from the load generator.
    pub(super) async fn list_all(&self) -> anyhow::Result<()> {
        let all = Bytes::from_static(&[0]);
        let range = RangeRequest { key: all.clone(), range_end: all, ..RangeRequest::default() };
        let mut framed = vec![0];
        framed.extend(u32::try_from(range.encoded_len())?.to_be_bytes());
        range.encode(&mut framed)?;
        let request = http::Request::post("/etcdserverpb.KV/Range")
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .body(tonic::body::Body::new(Full::new(Bytes::from(framed))))?;
        let mut body = self.channel.clone().oneshot(request).await?.into_body();
        while let Some(frame) = body.frame().await {
            if frame?
                .trailers_ref()
                .and_then(|it| it.get("grpc-status"))
                .is_some_and(|it| it == "0")
            {
                return Ok(());
            }
        }
        anyhow::bail!("the list of all keys has failed")
    }

    /// Compacts up to this revision. Returns when the old revisions have been deleted from the
    /// database.
    pub(super) async fn compact(&self, revision: i64) -> Result<(), Status> {
        let request = CompactionRequest { revision, physical: true };
        within(COMPACTION_TIMEOUT, self.kv().compact(request)).await.map(drop)
    }

    /// Returns when the database is defragmented.
    pub(super) async fn defragment(&self) -> Result<(), Status> {
        let request = DefragmentRequest {};
        within(COMPACTION_TIMEOUT, self.maintenance().defragment(request)).await.map(drop)
    }

    /// Reads a complete snapshot of the database. Returns the size of the snapshot in bytes.
    pub(super) async fn snapshot(&self) -> Result<usize, Status> {
        let mut stream = self.maintenance().snapshot(SnapshotRequest {}).await?.into_inner();
        let mut size = 0;
        while let Some(chunk) = stream.message().await? {
            size += chunk.blob.len();
        }
        Ok(size)
    }

    /// Hands this member's leadership over to another member.
    pub(super) async fn move_leader(&self, target_id: u64) -> Result<(), Status> {
        within(TIMEOUT, self.maintenance().move_leader(MoveLeaderRequest { target_id }))
            .await
            .map(drop)
    }

    /// Returns the response to a status request.
    pub(super) async fn status(&self) -> Result<StatusResponse, Status> {
        let reply = within(TIMEOUT, async { self.maintenance().status(StatusRequest {}).await });
        reply.await.map(tonic::Response::into_inner)
    }

    fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    fn maintenance(&self) -> MaintenanceClient<Channel> {
        MaintenanceClient::new(self.channel.clone())
    }
}

async fn within<T>(
    time_limit: Duration,
    reply: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let late = || Status::deadline_exceeded(format!("no response within {time_limit:?}"));
    tokio::time::timeout(time_limit, reply).await.map_err(|_| late())?
}
