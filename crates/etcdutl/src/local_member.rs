//! Runs a stopped member inside this process, only to write into its data directory.
//!
//! Owns:       the member while it runs. It has no listeners, so nobody else can write to it.
//! Uses:       `runtime`. Writes go through the log like those of any client, so any etcd can continue from the directory.
//! Never:      runs a member of a larger cluster, because the other members would not get the writes.
//! Invariants: every acknowledged write is in the log of the directory.
//! Source:     docs/decisions/0035.

use std::path::Path;
use std::time::Duration;

use apply::Response;
use bytes::Bytes;
use datadir::{Owner, V2State};
use membership::{ClusterVersion, Member};
use proto::etcdserverpb::{InternalRaftRequest, LeaseGrantRequest, TxnRequest};
use runtime::boot::{self, BootError};
use runtime::{Handle, Node, Options, Paths, Start};
use tokio::runtime::Runtime;
use types::EtcdError;

use crate::v2_to_v3::{Present, Target, TargetError};

/// Timeout for the member to become the leader of its cluster.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The cluster version for a member that has none yet. etcd and etch use it for new clusters that have the v2 API.
const FIRST_VERSION: ClusterVersion = ClusterVersion::V3_4;

/// The reason why a member cannot be started for writing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MemberError {
    /// The cluster has several members.
    #[error(
        "this directory belongs to one of {members} members, and writing only to it would make it \
         diverge from the others; start them and specify one with --target-endpoints"
    )]
    NotAlone {
        /// Number of members in the cluster.
        members: usize,
    },
    /// The data directory cannot be opened, or its member is already running.
    #[error("open data directory: {}", types::with_causes(.0))]
    Boot(#[from] Box<BootError>),
    /// The operating system could not start a thread.
    #[error("start threads")]
    Threads(#[source] std::io::Error),
    /// The member did not become the leader within [`START_TIMEOUT`].
    #[error("the member did not start within {START_TIMEOUT:?}")]
    Late,
}

/// Creates the threads on which the member and the requests to it run.
pub(crate) fn runtime() -> std::io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()
}

/// Returns the only member of the cluster. A backup does not belong to a real member yet, so a default member is
/// returned for a backup.
///
/// # Errors
/// [`MemberError::NotAlone`] if the cluster has several members.
pub(crate) fn require_alone(state: &V2State) -> Result<Member, MemberError> {
    match state.owner() {
        Owner::Alone(member) => Ok(member.clone()),
        Owner::Backup => Ok(Member::default()),
        Owner::OneOf(members) => Err(MemberError::NotAlone { members }),
    }
}

/// A member that runs without listeners.
pub(crate) struct LocalMember {
    node: Node,
}

impl LocalMember {
    /// Starts the member. `state` must come from the same data directory.
    ///
    /// # Errors
    /// See [`MemberError`].
    pub(crate) async fn start(
        data_dir: &Path,
        wal_dir: Option<&Path>,
        state: &V2State,
    ) -> Result<Self, MemberError> {
        let Member { peer_urls, name, client_urls, .. } = require_alone(state)?;
        // The member must not report a newer version than its cluster has, because that would raise the cluster
        // version.
        let version = state.cluster_version().unwrap_or(FIRST_VERSION).max(FIRST_VERSION);
        let mut options = Options::alone(
            datadir::disk_for_member(data_dir),
            Paths::new(data_dir, wal_dir),
            version,
        );
        options.force_new_cluster = state.owner() == Owner::Backup;
        let opening = options.clone();
        let booted = tokio::task::spawn_blocking(move || boot::open(&opening, None)).await;
        let booted = booted.unwrap_or_else(|panic| std::panic::resume_unwind(panic.into_panic()));
        let node = Node::start(Start {
            options,
            booted: booted.map_err(Box::new)?,
            peers: Vec::new(),
            peer_urls,
            name,
            client_urls,
            // If the cluster has no version yet, it gets one that supports the v2 API.
            v2_enabled: true,
            network: Default::default(),
            tuning: Default::default(),
            v2_expires: false,
            runtime: tokio::runtime::Handle::current(),
        });
        let member = Self { node: node.map_err(MemberError::Threads)? };
        let ready = tokio::time::timeout(START_TIMEOUT, member.handle().published()).await;
        if ready.is_err() {
            member.stop().await;
            return Err(MemberError::Late);
        }
        Ok(member)
    }

    /// Stops the member. All its data is on disk afterwards.
    pub(crate) async fn stop(self) {
        let _ = self.node.stop().await;
    }

    fn handle(&self) -> &Handle {
        self.node.handle()
    }

    async fn propose(&self, request: InternalRaftRequest) -> Result<Response, EtcdError> {
        self.handle().propose(request).await.map(|reply| reply.response)
    }
}

impl Target for LocalMember {
    async fn is_auth_on(&self) -> Result<bool, TargetError> {
        Ok(self.handle().auth_revision().is_some())
    }

    async fn look(&self, keys: &[Bytes]) -> Result<Vec<Option<Present>>, TargetError> {
        self.handle()
            .with_machine(|machine| {
                let store = machine.store();
                // A tool's member keeps all values in memory.
                let look = |key: &Bytes| Present::stored(store.latest(key)?.whole()?);
                Ok(keys.iter().map(look).collect())
            })
            .await
    }

    async fn grant(&self, lease: i64, ttl_seconds: i64) -> Result<(), TargetError> {
        let grant = LeaseGrantRequest { id: lease, ttl: ttl_seconds };
        let request =
            InternalRaftRequest { lease_grant: Some(grant), ..InternalRaftRequest::default() };
        match self.propose(request).await {
            Ok(_) | Err(EtcdError::LeaseExist) => Ok(()),
            Err(error) => Err(TargetError::new(error)),
        }
    }

    async fn commit(&self, request: TxnRequest) -> Result<bool, TargetError> {
        let request = InternalRaftRequest { txn: Some(request), ..InternalRaftRequest::default() };
        match self.propose(request).await {
            Ok(Response::Txn(reply)) => Ok(reply.succeeded),
            Ok(_) => Err(TargetError::new("expected a transaction response")),
            Err(error) => Err(TargetError::new(error)),
        }
    }
}
