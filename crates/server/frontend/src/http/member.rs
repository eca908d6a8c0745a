//! Defines which data and operations of a member the HTTP endpoints use. This is a trait, so that
//! tests can use a fake member.

use std::future::Future;

use api::v2_users::V2Store;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use membership::strict::Rule;
use membership::{ClusterVersion, Member as ClusterMember, Release};
use proto::etcdserverpb::{AlarmMember, RangeRequest};
use proto::stamp::Author;
use proto::v2_request::V2Request;
use runtime::{Handle, V2Delivery, V2Watch};
use types::{ClusterId, EtcdError, LogIndex, NodeId, Term, V2Error};
use v2store::{Event, Stats, Watch};

use crate::v2http::{FollowerStats, OwnStats};

/// The member's position in the raft log, for the headers `X-Raft-Index` and `X-Raft-Term`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    pub(crate) commit: LogIndex,
    pub(crate) term: Term,
}

/// The result of a v2 read, and the memory of its response.
pub(crate) type LargeRead = (Result<Event, V2Error>, Option<shares::Grant>);

/// Runs [`Handle::v2_event_body`] for one client.
pub(crate) type EventBodies = Box<dyn Fn(V2Delivery) -> BoxFuture<'static, Option<Bytes>> + Send>;

/// The data and operations of a member that the HTTP endpoints use.
pub(crate) trait Member: V2Store {
    /// The cluster ID.
    fn cluster_id(&self) -> ClusterId;
    /// The ID of this member.
    fn local(&self) -> NodeId;
    /// The leader that this member knows.
    fn leader(&self) -> Option<NodeId>;
    /// The member's position in the raft log.
    fn position(&self) -> Position;
    /// All members of the cluster, sorted by ID.
    fn members(&self) -> Vec<ClusterMember>;
    /// Whether the member with this ID was permanently removed from the cluster.
    fn is_removed(&self, id: NodeId) -> bool;
    /// Adds a member with these peer URLs to the cluster.
    fn add_member(
        &self,
        peer_urls: &[String],
    ) -> impl Future<Output = Result<ClusterMember, EtcdError>> + Send;
    /// Removes a member from the cluster.
    fn remove_member(&self, id: NodeId) -> impl Future<Output = Result<(), EtcdError>> + Send;
    /// Replaces the peer URLs of a member of the cluster.
    fn update_member(
        &self,
        id: NodeId,
        peer_urls: &[String],
    ) -> impl Future<Output = Result<(), EtcdError>> + Send;
    /// This member's statistics about itself.
    fn own_stats(&self) -> OwnStats;
    /// This member's statistics about its followers, if it is the leader.
    fn follower_stats(&self) -> Vec<FollowerStats>;
    /// The statistics of the v2 store, and the number of its watchers.
    fn store_stats(&self) -> impl Future<Output = (Stats, u64)> + Send;
    /// The current index of the v2 store.
    fn v2_index(&self) -> impl Future<Output = u64> + Send;
    /// Whether this member is a learner that rejects most calls.
    fn is_restricted_learner(&self) -> bool;
    /// Why `/readyz` must fail even if reads succeed.
    fn why_unready(&self) -> Option<String>;
    /// The cluster version, if it is known.
    fn cluster_version(&self) -> Option<ClusterVersion>;
    /// A member that cannot apply v2 writes, and its release.
    fn member_without_v2(&self) -> Option<(ClusterMember, Release)>;
    /// Whether authentication is enabled in the v2 API.
    fn is_v2_auth_on(&self) -> bool;
    /// All raised alarms of the cluster.
    fn alarms(&self) -> impl Future<Output = Vec<AlarmMember>> + Send;
    /// Reads a v2 node, unless the response is large.
    fn v2_get_small(
        &self,
        path: &str,
        recursive: bool,
    ) -> impl Future<Output = Result<Option<Event>, V2Error>> + Send;
    /// Reads a v2 node whose response is large, and reserves the memory for that.
    fn v2_get_large(
        &self,
        path: String,
        recursive: bool,
    ) -> impl Future<Output = Result<LargeRead, EtcdError>> + Send;
    /// Registers a watcher on the v2 store of this member.
    fn v2_watch(
        &self,
        watch: Watch,
    ) -> impl Future<Output = Result<Result<V2Watch, V2Error>, EtcdError>> + Send;
    /// Prepares the large events of the current client's watcher for sending.
    fn v2_event_bodies(&self) -> EventBodies;
    /// Proposes a v2 request to the raft log.
    fn propose_v2(
        &self,
        request: V2Request,
        author: &Author<'_>,
    ) -> impl Future<Output = Result<Result<Event, V2Error>, EtcdError>> + Send;
    /// Waits until this member has applied every log entry that was committed before the call.
    fn linearize(&self) -> impl Future<Output = Result<(), EtcdError>> + Send;
    /// Reads at most one key of this member's v3 store, to check that reads work.
    fn read_one_key(&self) -> impl Future<Output = Result<(), EtcdError>> + Send;
}

impl Member for Handle {
    fn cluster_id(&self) -> ClusterId {
        Self::cluster_id(self)
    }

    fn leader(&self) -> Option<NodeId> {
        Self::leader(self)
    }

    fn local(&self) -> NodeId {
        Self::local(self)
    }

    fn position(&self) -> Position {
        Position { commit: self.committed(), term: self.term() }
    }

    fn members(&self) -> Vec<ClusterMember> {
        self.membership().members.values().cloned().collect()
    }

    fn is_removed(&self, id: NodeId) -> bool {
        self.membership().removed.contains(&id)
    }

    async fn add_member(&self, peer_urls: &[String]) -> Result<ClusterMember, EtcdError> {
        // v2 clients expect the membership rules of the releases that had the v2 API.
        let added = Self::add_member(self, peer_urls, false, Rule::All).await;
        added.map(|(member, _)| member)
    }

    async fn remove_member(&self, id: NodeId) -> Result<(), EtcdError> {
        Self::remove_member(self, id).await.map(drop)
    }

    async fn update_member(&self, id: NodeId, peer_urls: &[String]) -> Result<(), EtcdError> {
        Self::update_member(self, id, peer_urls).await.map(drop)
    }

    fn own_stats(&self) -> OwnStats {
        let leadership = self.leadership();
        let transport = self.transport();
        let name = self.membership().members.get(&self.local()).map(|member| member.name.clone());

        OwnStats {
            name: name.unwrap_or_default(),
            id: self.local(),
            started: self.started(),
            leader: leadership.leader,
            leader_since: leadership.since,
            leader_uptime: leadership.duration(),
            received: transport.appends_received().into(),
            sent: transport.appends_sent().into(),
        }
    }

    fn follower_stats(&self) -> Vec<FollowerStats> {
        let followers = self.transport().followers().into_iter();
        let stats = followers.map(|(id, stats)| FollowerStats {
            id,
            latency: stats.follower.latency(),
            failed: stats.follower.failed.value(),
            sent: stats.follower.sent.value(),
        });
        stats.collect()
    }

    async fn store_stats(&self) -> (Stats, u64) {
        let watchers = u64::try_from(self.v2_watchers()).unwrap_or(u64::MAX);
        let stats = self.with_machine(|machine| machine.v2().stats()).await;
        (stats, watchers)
    }

    async fn v2_index(&self) -> u64 {
        self.with_machine(|machine| machine.v2().index()).await
    }

    fn is_restricted_learner(&self) -> bool {
        Handle::is_restricted_learner(self)
    }

    fn why_unready(&self) -> Option<String> {
        Handle::why_unready(self)
    }

    fn cluster_version(&self) -> Option<ClusterVersion> {
        self.membership().version
    }

    fn member_without_v2(&self) -> Option<(ClusterMember, Release)> {
        Self::member_without_v2(self)
    }

    fn is_v2_auth_on(&self) -> bool {
        Self::is_v2_auth_on(self)
    }

    async fn alarms(&self) -> Vec<AlarmMember> {
        self.with_machine(|machine| machine.alarms().into_iter().collect()).await
    }

    async fn v2_get_small(&self, path: &str, recursive: bool) -> Result<Option<Event>, V2Error> {
        Self::v2_get_small(self, path, recursive).await
    }

    async fn v2_get_large(&self, path: String, recursive: bool) -> Result<LargeRead, EtcdError> {
        Self::v2_get_large(self, path, recursive).await
    }

    async fn v2_watch(&self, watch: Watch) -> Result<Result<V2Watch, V2Error>, EtcdError> {
        self.watch_v2(watch).await
    }

    fn v2_event_bodies(&self) -> EventBodies {
        let handle = self.clone();
        let client = self.client();
        Box::new(move |delivery| {
            let handle = handle.clone();
            let client = client.clone();
            Box::pin(async move { handle.v2_event_body(&client, delivery).await })
        })
    }

    fn propose_v2(
        &self,
        request: V2Request,
        author: &Author<'_>,
    ) -> impl Future<Output = Result<Result<Event, V2Error>, EtcdError>> + Send {
        Self::propose_v2(self, request, author)
    }

    fn linearize(&self) -> impl Future<Output = Result<(), EtcdError>> + Send {
        Self::linearize(self)
    }

    async fn read_one_key(&self) -> Result<(), EtcdError> {
        // If key and range end are both the smallest key, the range is the whole store.
        let smallest = Bytes::from_static(b"\0");
        let request = RangeRequest {
            key: smallest.clone(),
            range_end: smallest,
            limit: 1,
            keys_only: true,
            serializable: true,
            ..RangeRequest::default()
        };
        self.range(&request).await.map(drop)
    }
}

#[cfg(test)]
pub(crate) mod fake;
