//! The interface between the transport and the member, and the transport's settings.

use std::collections::BTreeSet;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
pub use disk::Spool;
use http::request::Parts;
use http::{HeaderMap, StatusCode};
use membership::Release;
use proto::history::Claim;
use proto::raftpb::Message;
use types::{ClusterId, NodeId};

use crate::dial::{Connector, PlainConnector};

/// A boxed future, so that [`PeerApi`] can be a trait object.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Settings of one member's transport.
#[derive(Clone)]
pub struct Options {
    /// ID of this member.
    pub local_id: NodeId,
    /// ID of this member's cluster; requests from other clusters are refused.
    pub cluster_id: ClusterId,
    /// Tells apart the clusters to which `snapshot restore` has given the same ID. A peer with another
    /// one counts as a member of another cluster. With `None`, every peer is accepted.
    pub fingerprint: Option<u64>,
    /// Version to send in the header `X-Server-Version`, e.g. `3.5.12`.
    pub version: String,
    /// Whether this member has an archive. This is announced to its peers.
    pub archives: bool,
    /// Former members, which are not contacted while the log is replayed. After
    /// `--force-new-cluster` on a copy, they would take this member for the original.
    pub removed: BTreeSet<NodeId>,
    /// The election timeout, from which the timeout for connecting is derived.
    pub election_timeout: Duration,
    /// The URLs at which other members reach this one, to send in the header `X-PeerURLs`.
    pub local_peer_urls: Vec<String>,
    /// How peers are reached.
    pub network: Network,
}

/// How peers are reached. The default has no TLS.
#[derive(Clone)]
pub struct Network {
    /// Creates the connections, with or without TLS.
    pub connector: Arc<dyn Connector>,
    /// `--raft-read-timeout`: time without data after which a stream is closed.
    pub read_timeout: Duration,
    /// `--raft-write-timeout`: time for which a write to a stream may be blocked.
    pub write_timeout: Duration,
    /// The time between a leader's heartbeats, for `--detect-lost-host`; `None` turns that off.
    pub heartbeat_interval: Option<Duration>,
    /// Maximum number of connections per listener; further ones are accepted only after another one
    /// has closed.
    pub connections_max: usize,
}

impl Default for Network {
    fn default() -> Self {
        let timeout = crate::limits::IO_TIMEOUT;
        Self {
            connector: Arc::new(PlainConnector),
            read_timeout: timeout,
            write_timeout: timeout,
            heartbeat_interval: None,
            connections_max: crate::limits::CONNECTIONS_MAX,
        }
    }
}

impl Options {
    /// Creates settings for connections without TLS.
    #[must_use]
    pub fn new(
        local_id: NodeId,
        cluster_id: ClusterId,
        version: impl Into<String>,
        election_timeout: Duration,
        local_peer_urls: Vec<String>,
    ) -> Self {
        Self {
            local_id,
            cluster_id,
            fingerprint: None,
            version: version.into(),
            archives: false,
            removed: BTreeSet::new(),
            election_timeout,
            local_peer_urls,
            network: Network::default(),
        }
    }
}

/// Why a received message was not passed to raft.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StepError {
    /// The sender was removed from the cluster. The response has status 403, after which a sender
    /// running Go etcd stops its process.
    #[error("cannot process message from removed member")]
    Removed,
    /// The message is addressed to another member. The response has status 412, after which the
    /// sender retries later.
    #[error("cannot process message to mismatch member")]
    Mismatch,
    /// Raft's queue is full, and the message was dropped.
    #[error("raft inbox is full")]
    Busy,
    /// The message was not passed to raft for another reason, given as text.
    #[error("{0}")]
    Other(String),
}

/// A request to the peer listener for a path that the member handles, not the transport.
#[derive(Debug)]
pub struct PeerRequest {
    /// Method, URI and headers.
    pub parts: Parts,
    /// The whole body, at most [`crate::limits::EXTRA_BODY_BYTES_MAX`].
    pub body: Bytes,
}

/// The response of [`PeerApi::extra`].
#[derive(Clone, Debug)]
pub struct PeerReply {
    /// Status code.
    pub status: StatusCode,
    /// Headers, except length and date.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

/// The member, as used by the transport. Only [`PeerApi::extra`] may wait: most methods are called on
/// threads that serve connections, and `unreachable` also inside `send`.
/// `unreachable` and `snapshot_sent` must not add or remove peers.
pub trait PeerApi: Send + Sync + 'static {
    /// Processes a received message.
    ///
    /// # Errors
    /// See [`StepError`]; the message is dropped.
    fn raft_message(&self, message: Message) -> Result<(), StepError>;

    /// Returns the body of `GET /members`, with its final newline.
    fn members_json(&self) -> Vec<u8>;

    /// Returns the body of `GET /version`, without a final newline.
    fn version_json(&self) -> Vec<u8>;

    /// Returns whether a member was permanently removed.
    fn is_removed(&self, id: NodeId) -> bool;

    /// Returns what this member says about its history to a peer.
    fn claim(&self, _peer: NodeId) -> Claim {
        Claim::Absent
    }

    /// Reports which release a peer runs, before any message of that connection is passed on.
    fn release_seen(&self, id: NodeId, release: Release) {
        let _unused = (id, release);
    }

    /// Reports that a message to the peer was dropped or could not be delivered.
    fn unreachable(&self, id: NodeId);

    /// Reports that a connection to the peer closed and new connections are refused: its process
    /// has most likely exited. Also reports a leader whose machine does not respond.
    fn exited(&self, id: NodeId) {
        let _unused = id;
    }

    /// Whether this member currently follows the peer as its leader.
    fn is_leader(&self, _id: NodeId) -> bool {
        false
    }

    /// Reports the result of [`crate::Transport::send_snapshot`], exactly once for each call.
    fn snapshot_sent(&self, id: NodeId, ok: bool);

    /// Reports that a peer responded with status 410 or 403: this member was removed from the
    /// cluster. May be called many times.
    fn removed_from_cluster(&self);

    /// Returns the destination for databases that are received with snapshots.
    fn receive_snapshot(&self) -> Arc<dyn SnapshotSink>;

    /// Responds to requests for `/members/hashkv`, `/members/promote/...`, `/leases`,
    /// `/leases/internal`, `/downgrade/enabled` and `/etch/...`. The transport has already
    /// checked the HTTP method. `None` results in status 404.
    fn extra(&self, request: PeerRequest) -> BoxFuture<'_, Option<PeerReply>> {
        let _unused = request;
        Box::pin(std::future::ready(None))
    }
}

/// Stores received snapshots. Files are accessed only on blocking threads.
pub trait SnapshotSink: Send + Sync {
    /// Returns a buffer for the `MsgSnap` that precedes a database. It contains the whole v2 tree.
    fn spool(&self) -> Spool;

    /// Creates a file for the database that belongs to `message` (a `MsgSnap`).
    ///
    /// # Errors
    /// Those of the file system.
    fn begin(&self, message: &Message) -> io::Result<Box<dyn SnapshotWriter>>;
}

/// A database being received. If it is dropped before `finish`, no usable file may remain.
pub trait SnapshotWriter: Send {
    /// Appends a chunk of the database.
    ///
    /// # Errors
    /// Those of the file system.
    fn write(&mut self, chunk: &[u8]) -> io::Result<()>;

    /// Makes the file durable and gives it its final name.
    ///
    /// # Errors
    /// Those of the file system. Even after an error, a file with the final name is complete.
    fn finish(self: Box<Self>) -> io::Result<()>;

    /// Ends an incomplete transfer, and deletes the file.
    fn abort(self: Box<Self>);
}

/// A database to send: an unchanging image of known length. It is read on blocking threads.
pub trait SnapshotBody: Send {
    /// Returns the size in bytes.
    fn len(&self) -> u64;

    /// Fills `buf` from `offset`; returns the number of bytes read.
    ///
    /// # Errors
    /// Those of the file system.
    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize>;

    /// Returns whether the image is empty.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
}
