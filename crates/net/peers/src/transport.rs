//! The handle of the transport: manages peers, and passes messages to them.
//!
//! Owns:       the peers and remotes.
//! Uses:       `peer`, `server`.
//! Never:      decides which members exist; the member calls `add_peer` and `remove_peer`.
//! Invariants: an ID with streams is never both a peer and a remote; `send` holds locks only
//!             briefly.
//! Source:     internals/peer-protocol.md.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use executor::{Executor, Priority, Task};
use parking_lot::RwLock;
use proto::raftpb::{Message, MessageType};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use types::NodeId;

use crate::api::{Options, PeerApi, SnapshotBody};
use crate::appends::Flow;
use crate::limits;
use crate::peer::{Peer, PeerCore, Relation, Shared, StreamKind};
use crate::recent_warnings::RecentWarnings;
use crate::rounds::Rounds;
use crate::server::{self, Handshake, PeerListener};
use crate::shared_timer::SharedTimer;
use crate::stats::{PeerStats, Registry};
use crate::url_picker::parse_urls;

/// How long each shutdown step waits for listeners and connections. After that they are dropped,
/// and their peers see a broken connection.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// The connections of one member to all others; cheap to clone.
#[derive(Clone)]
pub struct Transport(Arc<Inner>);

struct Inner {
    shared: Arc<Shared>,
    peers: RwLock<Peers>,
    rounds: Arc<Rounds>,
    _overdue_rounds: Task<()>,
    /// Each open listener holds a receiver.
    stopped: watch::Sender<bool>,
    /// Asks accepted connections to finish their responses and close. Each holds a receiver.
    draining: watch::Sender<bool>,
}

#[derive(Default)]
struct Peers {
    members: BTreeMap<NodeId, Peer>,
    remotes: BTreeMap<NodeId, Peer>,
}

impl Peers {
    fn find(&self, id: NodeId) -> Option<&Peer> {
        self.members.get(&id).or_else(|| self.remotes.get(&id))
    }

    /// Writes the queued messages of all streams, beginning with the streams to `first`. Each write
    /// takes a system call, which delays the writes after it.
    fn flush(&self, first: Option<NodeId>) {
        if let Some(peer) = first.and_then(|id| self.members.get(&id)) {
            peer.flush();
        }
        for (id, peer) in &self.members {
            if first != Some(*id) {
                peer.flush();
            }
        }
    }
}

impl Transport {
    /// Starts a transport without peers; streams and accepted connections run on `executor`, the
    /// pipeline and snapshot transfers on `runtime`.
    #[must_use]
    pub fn start(
        options: Options,
        api: Arc<dyn PeerApi>,
        runtime: &Handle,
        executor: &Executor,
    ) -> Self {
        let shared = Arc::new(Shared {
            options,
            api,
            runtime: runtime.clone(),
            executor: executor.clone(),
            stats: Registry::default(),
            appends_out: Flow::default(),
            appends_in: Flow::default(),
            snapshots_out: Arc::new(Semaphore::new(limits::SNAPSHOTS_OUT_MAX)),
            snapshots_in: Arc::new(Semaphore::new(limits::SNAPSHOTS_IN_MAX)),
            warnings: RecentWarnings::default(),
            foreign_peer_at: None.into(),
            has_had_leader: AtomicBool::new(false),
        });
        let stopped = watch::Sender::new(false);
        let draining = watch::Sender::new(false);
        let rounds = Arc::new(Rounds::new(SharedTimer::new(executor)));

        // The transport owns the task for overdue rounds. If that task held a strong reference,
        // the transport would never be dropped.
        Self(Arc::new_cyclic(|inner| {
            let overdue = run_overdue_rounds(Weak::clone(inner), Arc::clone(&rounds));
            let _overdue_rounds = executor.spawn(Priority::Urgent, overdue);
            Inner { shared, peers: RwLock::default(), rounds, _overdue_rounds, stopped, draining }
        }))
    }

    /// Sends messages to their receivers, in order, with one write for each stream. Never waits: what
    /// a socket does not take is queued. If a queue is full, the message is dropped and its receiver
    /// is reported with [`PeerApi::unreachable`], once per call.
    ///
    /// The receiver of the first message is served first, so the caller can favour a follower whose
    /// client is waiting.
    pub fn send(&self, mut messages: Vec<Message>) {
        let first_receiver = messages.first().map(|message| NodeId(message.to));

        // Read indexes go last, so that they can share the write of an append. The sort is stable.
        messages.sort_by_key(|message| message.message_type == MessageType::ReadIndexResp);
        let superseded = superseded_acks(&messages);

        // Queue all messages before the flush, so that each stream needs only one write.
        let mut unreachable = BTreeSet::new();
        let peers = self.0.peers.read();
        for (position, message) in messages.into_iter().enumerate() {
            let to = NodeId(message.to);
            if to == NodeId(0) || superseded.contains(&position) {
                continue;
            }

            // A snapshot needs its database, which only `send_snapshot` has.
            if message.message_type == MessageType::Snap {
                tracing::error!(to = %to, "snapshot message without its database, not sent");
                unreachable.insert(to);
                continue;
            }

            let Some(peer) = peers.find(to) else {
                tracing::debug!(to = %to, "dropped a message to an unknown member");
                continue;
            };
            let queued = peer.send(message);
            if queued.is_err() {
                unreachable.insert(to);
            }
        }
        peers.flush(first_receiver);
        drop(peers);

        for id in unreachable {
            self.0.shared.api.unreachable(id);
        }

        // Link heartbeats and probes leave with raft's messages, which saves separate wake-ups.
        self.run_round_if_due();
    }

    /// Sends a `MsgSnap` with its database. The result is reported with [`PeerApi::snapshot_sent`],
    /// and never on the calling thread unless the receiver is being removed.
    pub fn send_snapshot(&self, message: Message, body: Box<dyn SnapshotBody>) {
        let to = NodeId(message.to);
        if let Some(peer) = self.0.peers.read().members.get(&to) {
            peer.send_snapshot(message, body);
            return;
        }

        tracing::warn!(to = %to, "dropped a snapshot to an unknown member");
        let shared = Arc::clone(&self.0.shared);
        let runtime = shared.runtime.clone();
        runtime.spawn(async move { shared.api.snapshot_sent(to, false) });
    }

    /// Tells the transport that the cluster has a leader. Before the first call, refused connections
    /// are not logged as warnings, because other members may not have started yet.
    pub fn leader_found(&self) {
        self.0.shared.has_had_leader.store(true, Ordering::Relaxed);
    }

    /// Adds a peer. No effect if it exists, is this member or is in [`Options::removed`], or if the
    /// transport has stopped.
    pub fn add_peer(&self, id: NodeId, urls: &[String]) {
        let options = &self.0.shared.options;
        if id == options.local_id || options.removed.contains(&id) || *self.0.stopped.borrow() {
            return;
        }

        let mut peers = self.0.peers.write();
        if peers.members.contains_key(&id) {
            return;
        }

        tracing::info!(peer = %id, ?urls, "added peer");
        let peer = Peer::start(&self.0.shared, id, parse_urls(urls), Relation::Member);
        peers.members.insert(id, peer);
        self.0.rounds.start();

        // The pipeline of the new peer replaces the pipeline that the member had as a remote. raft
        // repeats the messages that were still queued there.
        let remote = peers.remotes.remove(&id);
        drop(peers);
        drop(remote);
    }

    /// Adds a remote: a member known only from its own requests, until this member applies the log
    /// entry that adds it. No effect if the member is already known or was removed, or if there are
    /// [`limits::REMOTES_MAX`] remotes.
    pub fn add_remote(&self, id: NodeId, urls: &[String]) {
        if id == self.0.shared.options.local_id || *self.0.stopped.borrow() {
            return;
        }

        // Every `POST /raft` leads here, so a known sender must not need the write lock.
        if self.0.peers.read().find(id).is_some() {
            return;
        }

        // The sender may have been added while no lock was held.
        let mut peers = self.0.peers.write();
        if peers.find(id).is_some() || peers.remotes.len() >= limits::REMOTES_MAX {
            return;
        }

        // A removed member sends requests until it learns of its removal, and nothing would remove
        // it a second time. The node reports a removal before it calls `remove_peer`, so this check
        // under the lock cannot miss a removal that has already dropped the peer.
        if self.0.shared.api.is_removed(id) {
            return;
        }

        tracing::info!(peer = %id, ?urls, "added remote");
        let remote = Peer::start(&self.0.shared, id, parse_urls(urls), Relation::Remote);
        peers.remotes.insert(id, remote);
    }

    /// Removes a peer and its queued messages.
    pub fn remove_peer(&self, id: NodeId) {
        let mut peers = self.0.peers.write();
        let removed = (peers.members.remove(&id), peers.remotes.remove(&id));
        self.0.shared.stats.forget(id);
        drop(peers);

        // The peer is dropped only after the lock is released, because dropping it may call the
        // node.
        drop(removed);
    }

    /// Replaces the set of peers. Connections to existing peers stay open, with their queued
    /// messages.
    pub fn set_peers(&self, members: &BTreeMap<NodeId, Vec<String>>) {
        let (known, removed): (Vec<NodeId>, Vec<NodeId>) = {
            let peers = self.0.peers.read();
            let all: BTreeSet<NodeId> =
                peers.members.keys().chain(peers.remotes.keys()).copied().collect();
            all.into_iter().partition(|id| members.contains_key(id))
        };

        for id in removed {
            self.remove_peer(id);
        }

        for (id, urls) in members {
            if known.contains(id) {
                self.update_peer(*id, urls);
            }
            // A known ID may so far be only a remote, which now becomes a peer.
            self.add_peer(*id, urls);
        }
    }

    /// Sets new URLs for a peer; open connections are kept.
    pub fn update_peer(&self, id: NodeId, urls: &[String]) {
        if let Some(peer) = self.0.peers.read().members.get(&id) {
            peer.core.picker.update(parse_urls(urls));
            tracing::info!(peer = %id, ?urls, "updated peer");
        }
    }

    /// Returns the URLs that a member had before they were changed. The member may still use them
    /// until it is restarted.
    #[must_use]
    pub fn former_urls(&self, id: NodeId) -> Vec<String> {
        let former = self.0.peers.read().members.get(&id).map(|peer| peer.core.picker.former());
        former.unwrap_or_default().iter().map(ToString::to_string).collect()
    }

    /// Removes all peers.
    pub fn remove_all(&self) {
        // As in `remove_peer`, the peers are dropped only after the lock is released.
        let removed = std::mem::take(&mut *self.0.peers.write());
        drop(removed);
    }

    /// Returns since when a member has been connected; `None` while it is not.
    #[must_use]
    pub fn active_since(&self, id: NodeId) -> Option<Instant> {
        self.0.peers.read().members.get(&id)?.core.activity.since()
    }

    /// Returns when a member last sent something on a stream or [responded](Self::note_response);
    /// `None` if it never has. A running member does so at least every
    /// [`limits::LINK_ROUND_INTERVAL`].
    #[must_use]
    pub fn heard_at(&self, id: NodeId) -> Option<Instant> {
        let peers = self.0.peers.read();
        let core = &peers.members.get(&id)?.core;
        core.contact.heard_at().max(core.activity.responded_at())
    }

    /// Records that a member has responded to a status request. This can happen before its streams
    /// open.
    pub fn note_response(&self, id: NodeId) {
        if let Some(peer) = self.0.peers.read().members.get(&id) {
            peer.core.activity.note_response();
        }
    }

    /// Returns the members that have used `POST /raft` within this time, as they do while this
    /// member cannot open streams to them.
    #[must_use]
    pub fn posting_peers(&self, within: Duration) -> Vec<NodeId> {
        self.members_where(|core| core.activity.has_posted_within(within))
    }

    /// Returns when a member of another cluster last tried to connect.
    #[must_use]
    pub fn foreign_peer_at(&self) -> Option<Instant> {
        *self.0.shared.foreign_peer_at.lock()
    }

    /// Returns the connected members, ascending.
    #[must_use]
    pub fn connected_peers(&self) -> Vec<NodeId> {
        self.members_where(|core| core.activity.since().is_some())
    }

    /// Returns whether the member `id` has opened both of its streams to this member.
    #[must_use]
    pub fn has_streams(&self, id: NodeId) -> bool {
        self.0.peers.read().members.get(&id).is_some_and(|peer| {
            StreamKind::ALL.into_iter().all(|kind| peer.core.slot(kind).is_attached())
        })
    }

    /// Returns the counters of the current members and remotes, ascending.
    #[must_use]
    pub fn stats(&self) -> Vec<(NodeId, Arc<PeerStats>)> {
        self.0.shared.stats.all()
    }

    /// Returns the counters of the current members, ascending.
    #[must_use]
    pub fn followers(&self) -> Vec<(NodeId, Arc<PeerStats>)> {
        let stats = |(id, peer): (&NodeId, &Peer)| (*id, Arc::clone(&peer.core.stats));
        self.0.peers.read().members.iter().map(stats).collect()
    }

    /// Returns statistics about append messages sent to all members.
    #[must_use]
    pub fn appends_sent(&self) -> &Flow {
        &self.0.shared.appends_out
    }

    /// Returns statistics about append messages received from leaders.
    #[must_use]
    pub fn appends_received(&self) -> &Flow {
        &self.0.shared.appends_in
    }

    /// Serves a peer listener until `shutdown` is ready or the transport is stopped. It may run
    /// several times at once, for several listeners.
    pub async fn serve(
        &self,
        listener: impl Into<PeerListener>,
        shutdown: impl Future<Output = ()>,
    ) {
        self.serve_secured(listener.into(), None, shutdown).await;
    }

    /// Like [`Transport::serve`]; each connection first passes `handshake`, if there is one.
    pub async fn serve_secured(
        &self,
        listener: PeerListener,
        handshake: Option<Arc<dyn Handshake>>,
        shutdown: impl Future<Output = ()>,
    ) {
        let serving = server::serve(self.clone(), listener, handshake, self.0.stopped.subscribe());
        tokio::select! {
            () = shutdown => {}
            () = serving => {}
        }
    }

    /// Returns a client for single requests to peers, with the TLS settings of this transport.
    #[must_use]
    pub fn client(&self) -> crate::client::Client {
        crate::client::Client::new(Arc::clone(&self.0.shared.options.network.connector))
    }

    /// Removes all peers and ends [`Transport::serve`]. The streams are closed cleanly, so that
    /// peers can tell a shutdown from a crash.
    pub async fn stop(&self) {
        // The listeners close first, because a peer connects again as soon as its stream ends.
        self.0.stopped.send_replace(true);
        drop(tokio::time::timeout(STOP_TIMEOUT, self.0.stopped.closed()).await);

        // A stream is a response that never finishes by itself. Removing the peer ends the stream.
        self.0.draining.send_replace(true);
        self.remove_all();
        drop(tokio::time::timeout(STOP_TIMEOUT, self.0.draining.closed()).await);

        // Gives the runtime the chance to drop the aborted tasks.
        tokio::task::yield_now().await;
    }

    pub(crate) fn draining(&self) -> watch::Receiver<bool> {
        self.0.draining.subscribe()
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0.shared
    }

    pub(crate) fn peer_core(&self, id: NodeId) -> Option<Arc<PeerCore>> {
        self.0.peers.read().members.get(&id).map(|peer| Arc::clone(&peer.core))
    }

    /// Returns the members that satisfy `predicate`, ascending.
    fn members_where(&self, predicate: impl Fn(&PeerCore) -> bool) -> Vec<NodeId> {
        let peers = self.0.peers.read();
        peers.members.iter().filter(|(_, peer)| predicate(&peer.core)).map(|(id, _)| *id).collect()
    }

    fn run_round_if_due(&self) {
        let Some(round) = self.0.rounds.take() else { return };

        let peers = self.0.peers.read();
        for peer in peers.members.values() {
            peer.keep_open(round);
        }

        // Without peers, the rounds of link heartbeats and probes would wake this member for
        // nothing. `add_peer` starts the rounds again.
        if peers.members.is_empty() {
            self.0.rounds.stop();
        }
    }
}

/// Runs the rounds for which raft has sent no message in time.
async fn run_overdue_rounds(inner: Weak<Inner>, rounds: Arc<Rounds>) {
    loop {
        rounds.overdue().await;
        let Some(inner) = inner.upgrade() else { return };
        Transport(inner).run_round_if_due();
    }
}

/// Returns the positions in `messages` of acknowledgements that can be dropped, because a later
/// acknowledgement to the same leader covers them.
fn superseded_acks(messages: &[Message]) -> BTreeSet<usize> {
    let mut superseded = BTreeSet::new();

    // The messages are visited backwards, so `latest` has the next kept acknowledgement to each
    // leader.
    let mut latest: BTreeMap<u64, &Message> = BTreeMap::new();
    for (position, message) in messages.iter().enumerate().rev() {
        if message.message_type != MessageType::AppResp || message.reject {
            continue;
        }

        match latest.get(&message.to) {
            Some(later) if later.term == message.term && later.index >= message.index => {
                superseded.insert(position);
            }
            _ => {
                latest.insert(message.to, message);
            }
        }
    }
    superseded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_ack_of_a_term_is_kept() {
        let ack = |to, term, index, reject| Message {
            message_type: MessageType::AppResp,
            to,
            term,
            index,
            reject,
            ..Message::default()
        };
        let messages = [
            ack(1, 2, 5, false),
            ack(2, 2, 5, false),
            ack(1, 2, 6, true),
            ack(1, 2, 7, false),
            ack(1, 3, 7, false),
            Message::default(),
            ack(1, 3, 8, false),
        ];
        let superseded: Vec<usize> = superseded_acks(&messages).into_iter().collect();
        assert_eq!(superseded, [0, 4]);
    }
}
