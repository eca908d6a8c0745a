//! Implements the interface through which the transport calls this member.

pub(crate) mod cluster;
pub(crate) mod hash;
pub mod hello;
pub(crate) mod leases;
mod replies;
mod report;
pub(crate) mod status;
pub(crate) mod timed_sink;
mod top;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use consensus::Input;
use member::Shared;
use member::message::{ToFlush, ToRaft};
use membership::Release;
use membership::json::members_to_json;
use peers::sink::DiskSink;
use peers::{BoxFuture, PeerApi, PeerReply, PeerRequest, SnapshotSink, StepError};
use proto::history::Claim;
use proto::raftpb::{Message, MessageType};
use types::NodeId;

use crate::handle::Handle;
use crate::requests::leases::{RENEW_PATH, TTL_PATH};
use crate::requests::{promotion, renewal_batch};
use crate::threads::queues::Queues;
use crate::threads::removal::{Removal, Step};
use timed_sink::TimedSink;

/// The functions of this member that its peers can call.
pub(crate) struct NodeApi {
    shared: Arc<Shared>,
    queues: Arc<Queues>,
    removal: Arc<Removal>,
    sink: Arc<TimedSink>,
    handle: OnceLock<Handle>,
    pub(crate) responder: OnceLock<hello::Responder>,
    forwarded: AtomicU64,
}

impl NodeApi {
    pub(crate) fn new(shared: Arc<Shared>, queues: Arc<Queues>, removal: Arc<Removal>) -> Self {
        let options = &shared.options;
        let sink = DiskSink::new(
            Arc::clone(&options.disk),
            &options.paths.snap,
            options.tree_json_memory_bytes(),
        );
        let sink = Arc::new(TimedSink { sink, stats: Arc::clone(&shared.stats) });
        Self {
            shared,
            queues,
            removal,
            sink,
            handle: OnceLock::new(),
            responder: OnceLock::new(),
            forwarded: 0.into(),
        }
    }

    /// Returns the number of messages with proposals that other members have sent to this one.
    pub(crate) fn forwarded(&self) -> u64 {
        self.forwarded.load(Ordering::Relaxed)
    }

    /// Sets the handle of the member. It cannot be passed to `new`, because creating the handle
    /// requires the transport, and creating the transport requires this value.
    pub(crate) fn attach(&self, handle: Handle) {
        drop(self.handle.set(handle));
    }
}

impl PeerApi for NodeApi {
    fn raft_message(&self, message: Message) -> Result<(), StepError> {
        if message.to != self.shared.local.0 {
            return Err(StepError::Mismatch);
        }

        // `Removed` makes the sender stop. A removal in this member's history does not apply to a
        // sender with another history, so such a sender does not get the error.
        let from = NodeId(message.from);
        if self.is_removed(from) && !self.claim(from).contradicts(message.claim) {
            return Err(StepError::Removed);
        }

        // A former leader that is stopping waits until this count no longer grows.
        if message.message_type == MessageType::Prop {
            self.forwarded.fetch_add(1, Ordering::Relaxed);
        }
        self.queues.raft.peer(Input::Message(message)).map_err(|_| StepError::Busy)
    }

    fn members_json(&self) -> Vec<u8> {
        members_to_json(self.shared.summary.membership().members.values()).to_vec()
    }

    fn version_json(&self) -> Vec<u8> {
        let cluster = self.shared.summary.membership().version;
        version_json(
            &self.shared.announced_version(),
            cluster.map(|version| version.to_string()),
            None,
        )
    }

    fn is_removed(&self, id: NodeId) -> bool {
        self.shared.summary.membership().removed.contains(&id)
    }

    fn claim(&self, peer: NodeId) -> Claim {
        self.shared.summary.claim(self.shared.local, peer)
    }

    fn release_seen(&self, id: NodeId, release: Release) {
        let needs_commit = self.shared.releases.record(id, release);
        if needs_commit {
            self.queues.flush.push(ToFlush::Hurry);
        }
    }

    fn unreachable(&self, id: NodeId) {
        self.queues.raft.report(Input::Unreachable(id));
    }

    fn exited(&self, id: NodeId) {
        self.queues.raft.report(Input::PeerExited(id));
    }

    fn is_leader(&self, id: NodeId) -> bool {
        self.shared.raft.view().leader == Some(id)
    }

    fn snapshot_sent(&self, id: NodeId, ok: bool) {
        self.queues.raft.control(ToRaft::Input(Input::SnapshotSent { to: id, ok }));
    }

    fn removed_from_cluster(&self) {
        self.removal.record(Step::Refused);
    }

    fn receive_snapshot(&self) -> Arc<dyn SnapshotSink> {
        Arc::clone(&self.sink) as _
    }

    fn extra(&self, request: PeerRequest) -> BoxFuture<'_, Option<PeerReply>> {
        Box::pin(async move {
            let handle = self.handle.get()?;
            Some(match request.parts.uri.path() {
                RENEW_PATH => leases::renew(handle, &request.body).await,
                renewal_batch::PATH => leases::renew_batch(handle, &request.body).await,
                TTL_PATH => leases::time_to_live(handle, &request.body).await,
                "/downgrade/enabled" => cluster::downgrade_enabled(handle).await,
                status::PATH => hello::json_reply(&status::own(handle).await),
                top::PATH => top::respond(handle, &request.body).await,
                hello::HELLO_PATH => {
                    let responder = self.responder.get()?;
                    responder.key.receive(&request.body, |hello| responder.reply(handle, hello))
                }
                hello::PRESENCE_PATH => hello::json_reply(&hello::presence(handle)),
                path => match path.strip_prefix(promotion::PATH) {
                    Some(id) => cluster::promote(handle, id).await,
                    None => hash::respond(handle, request).await?,
                },
            })
        })
    }
}

/// Returns the body of `/version`, without a final newline. Until the cluster has decided on a
/// version, the cluster version is `not_decided`.
#[must_use]
pub fn version_json(server: &str, cluster: Option<String>, storage: Option<String>) -> Vec<u8> {
    let storage = storage.map(|version| format!(r#","storage":"{version}""#)).unwrap_or_default();
    let cluster = cluster.unwrap_or_else(|| "not_decided".to_owned());
    format!(r#"{{"etcdserver":"{server}","etcdcluster":"{cluster}"{storage}}}"#).into_bytes()
}
