//! A fake member for tests of the HTTP endpoints.

use std::sync::atomic::{AtomicU64, Ordering};

use api::v2_users::V2Store;
use membership::{ClusterVersion, Member as ClusterMember, Release};
use parking_lot::Mutex;
use peers::appends::Flow;
use proto::etcdserverpb::AlarmMember;
use proto::v2_request::V2Request;
use runtime::{V2Watch, V2Watchers};
use tokio::sync::watch;
use types::{ClusterId, EtcdError, LogIndex, NodeId, Term, V2Error};
use v2store::{Event, Lifetime, Stats, Store, Watch};

use super::{Member, Position};
use crate::v2http::{FollowerStats, OwnStats};

/// A fake member that applies each proposed v2 request at once.
pub(crate) struct FakeMember {
    pub(crate) leader: Option<NodeId>,
    pub(crate) version: Option<ClusterVersion>,
    pub(crate) members: Vec<ClusterMember>,
    /// IDs of members that were removed from the fake cluster.
    pub(crate) removed: Vec<NodeId>,
    /// The ID and peer URLs of each successful membership change.
    pub(crate) changes: Mutex<Vec<(NodeId, Vec<String>)>>,
    pub(crate) cluster_fault: Option<EtcdError>,
    pub(crate) alarms: Vec<AlarmMember>,
    pub(crate) proposals: AtomicU64,
    pub(crate) linearized: AtomicU64,
    pub(crate) store: Mutex<Store>,
    pub(crate) watchers: Mutex<V2Watchers>,
    pub(crate) closing: watch::Sender<bool>,
}

const LOCAL: NodeId = NodeId(0xe11c_97c1_a5f3_35d6);

impl Default for FakeMember {
    fn default() -> Self {
        let mut store = Store::new();
        while store.index() < 3 {
            let _ = store.set("/0/version", false, "3.4.0", Lifetime::default());
        }
        let member = ClusterMember {
            id: LOCAL,
            name: "n1".to_owned(),
            peer_urls: vec!["http://127.77.13.1:2380".to_owned()],
            client_urls: vec!["http://127.77.13.1:2379".to_owned()],
            is_learner: false,
        };
        let closing = watch::Sender::new(false);
        let watchers =
            V2Watchers::new(std::sync::Arc::new(|_| {}), closing.subscribe(), &Default::default());
        Self {
            closing,
            watchers: Mutex::new(watchers),
            leader: Some(LOCAL),
            version: Some(ClusterVersion::new(3, 4)),
            members: vec![member],
            removed: Vec::new(),
            changes: Mutex::default(),
            cluster_fault: None,
            alarms: Vec::new(),
            proposals: AtomicU64::new(0),
            linearized: AtomicU64::new(0),
            store: Mutex::new(store),
        }
    }
}

impl FakeMember {
    fn find(&self, id: NodeId) -> Result<(), EtcdError> {
        let is_known = self.members.iter().any(|member| member.id == id);
        if is_known { Ok(()) } else { Err(EtcdError::MemberNotFound) }
    }

    fn change(&self, id: NodeId, peer_urls: &[String]) -> Result<(), EtcdError> {
        let others = self.members.iter().filter(|member| member.id != id);
        if others.flat_map(|member| &member.peer_urls).any(|url| peer_urls.contains(url)) {
            return Err(EtcdError::PeerURLExist);
        }
        if let Some(error) = self.cluster_fault {
            return Err(error);
        }
        self.changes.lock().push((id, peer_urls.to_vec()));
        Ok(())
    }
}

impl V2Store for FakeMember {
    async fn v2_get(&self, path: &str, recursive: bool, sorted: bool) -> Result<Event, V2Error> {
        self.store.lock().get(path, recursive, sorted)
    }
}

impl Member for FakeMember {
    fn cluster_id(&self) -> ClusterId {
        ClusterId(0xf58c_1e5b_af7f_2e57)
    }

    fn local(&self) -> NodeId {
        LOCAL
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn position(&self) -> Position {
        Position { commit: LogIndex(4711), term: Term(2) }
    }

    fn members(&self) -> Vec<ClusterMember> {
        self.members.clone()
    }

    fn is_removed(&self, id: NodeId) -> bool {
        self.removed.contains(&id)
    }

    async fn add_member(&self, peer_urls: &[String]) -> Result<ClusterMember, EtcdError> {
        self.change(NodeId(0), peer_urls)?;
        let peer_urls = peer_urls.to_vec();
        Ok(ClusterMember { id: NodeId(0xabc), peer_urls, ..ClusterMember::default() })
    }

    async fn remove_member(&self, id: NodeId) -> Result<(), EtcdError> {
        self.find(id)?;
        self.change(id, &[])
    }

    async fn update_member(&self, id: NodeId, peer_urls: &[String]) -> Result<(), EtcdError> {
        self.find(id)?;
        self.change(id, peer_urls)
    }

    fn own_stats(&self) -> OwnStats {
        let start = std::time::UNIX_EPOCH;
        OwnStats {
            name: self.members[0].name.clone(),
            id: LOCAL,
            started: start,
            leader: self.leader,
            leader_since: start,
            leader_uptime: std::time::Duration::from_secs(1),
            received: (&Flow::default()).into(),
            sent: (&Flow::default()).into(),
        }
    }

    fn follower_stats(&self) -> Vec<FollowerStats> {
        Vec::new()
    }

    async fn store_stats(&self) -> (Stats, u64) {
        (self.store.lock().stats(), 7)
    }

    async fn v2_index(&self) -> u64 {
        self.store.lock().index()
    }

    fn why_unready(&self) -> Option<String> {
        None
    }

    fn is_restricted_learner(&self) -> bool {
        self.members[0].is_learner
    }

    fn cluster_version(&self) -> Option<ClusterVersion> {
        self.version
    }

    fn member_without_v2(&self) -> Option<(ClusterMember, Release)> {
        None
    }

    fn is_v2_auth_on(&self) -> bool {
        let files = self.store.lock().files(v2auth::paths::ENABLED);
        files.iter().any(|(_, value)| v2auth::paths::is_enabled(value))
    }

    async fn alarms(&self) -> Vec<AlarmMember> {
        self.alarms.clone()
    }

    async fn propose_v2(
        &self,
        request: V2Request,
        _: &proto::stamp::Author<'_>,
    ) -> Result<Result<Event, V2Error>, EtcdError> {
        self.proposals.fetch_add(1, Ordering::Relaxed);
        match self.cluster_fault {
            Some(error) => Err(error),
            None => {
                let applied = self.store.lock().apply(&request);
                let mut watchers = self.watchers.lock();
                watchers.notify(applied.events.into_iter().zip(&applied.removed));
                Ok(applied.result)
            }
        }
    }

    async fn v2_get_small(&self, path: &str, recursive: bool) -> Result<Option<Event>, V2Error> {
        self.v2_get(path, recursive, false).await.map(Some)
    }

    async fn v2_get_large(
        &self,
        path: String,
        recursive: bool,
    ) -> Result<super::LargeRead, EtcdError> {
        Ok((self.v2_get(&path, recursive, false).await, None))
    }

    async fn v2_watch(&self, watch: Watch) -> Result<Result<V2Watch, V2Error>, EtcdError> {
        match self.cluster_fault {
            Some(error) => Err(error),
            None => {
                let mut watchers = self.watchers.lock();
                let store = self.store.lock();
                let registered = watchers.register(&store, store.history().start_index(), &watch);
                Ok(registered.map(|registered| registered.watch))
            }
        }
    }

    fn v2_event_bodies(&self) -> super::EventBodies {
        Box::new(|delivery| unreachable!("no test has a large event: {delivery:?}"))
    }

    async fn linearize(&self) -> Result<(), EtcdError> {
        self.linearized.fetch_add(1, Ordering::Relaxed);
        self.cluster_fault.map_or(Ok(()), Err)
    }

    async fn read_one_key(&self) -> Result<(), EtcdError> {
        Ok(())
    }
}
