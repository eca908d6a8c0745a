//! Delivers the messages of the steps to their queues and to the transport.

use std::sync::Arc;

use executor::Executor;
use member::message::{Message, Query, ToBases, ToPeers};
use member::{Host, Shared};
use peers::Transport;
use shares::Shares;
use tokio::sync::{Notify, mpsc};

use crate::threads::pinned_body::PinnedBody;
use crate::threads::queues::Queues;
use crate::threads::removal::{self, Removal};
use crate::threads::stop::Stop;

/// The host of a member that runs on threads.
pub(crate) struct Router {
    pub(crate) shared: Arc<Shared>,
    pub(crate) executor: Executor,
    pub(crate) queues: Arc<Queues>,
    pub(crate) stop: Stop,
    pub(crate) removal: Arc<Removal>,
    pub(crate) transport: Transport,
    pub(crate) queries: mpsc::UnboundedSender<Query>,
    pub(crate) damage_found: Notify,
    pub(crate) shares: Arc<Shares>,
}

impl Host for Router {
    fn free_memory(&self) -> usize {
        self.shares.free_memory()
    }

    fn send(&self, message: Message) {
        let queues = &*self.queues;
        match message {
            Message::Raft(message) => queues.raft.control(message),
            Message::Log(message) => queues.log.push(message),
            Message::Fetch(message) => queues.fetch.push(message),
            Message::Apply(message) => queues.apply.push(message),
            Message::Flush(message) => queues.flush.push(message),
            Message::Snapshots(message) => queues.snapshots.push(message),
            Message::Compact(message) => queues.compact.push(message),
            Message::Duties(message) => queues.duties.push(message),
            Message::Publish => queues.publish.push(()),
            Message::CatchUp => queues.catch_up.push(()),
            Message::V2Search(message) => queues.v2_search.push(message),
            Message::Scrub(message) => queues.scrub.push(message),
            Message::Archive(message) => queues.archive.push(message),
            // `Appended` does not wake the `Bases` step, which sees the message at its next run.
            // This limits how often heavy writing makes the step write a new base to the archive.
            Message::Bases(message @ ToBases::Appended { .. }) => queues.bases.leave(message),
            Message::Bases(message) => queues.bases.push(message),
            Message::Damaged => self.damage_found.notify_one(),
            Message::Peers(message) => self.send_to_peers(message),
            Message::Ask(query) => drop(self.queries.send(query)),
            Message::Removed => self.removal.record(removal::Step::Applied),
        }
    }
}

impl Router {
    fn send_to_peers(&self, message: ToPeers) {
        match message {
            ToPeers::Send(messages) => self.transport.send(messages),
            ToPeers::Snapshot(message, view) => {
                let body = PinnedBody::new(view, Arc::clone(&self.shared));
                self.transport.send_snapshot(*message, Box::new(body));
            }
            ToPeers::Add(id, urls) => self.transport.add_peer(id, &urls),
            ToPeers::Update(id, urls) => self.transport.update_peer(id, &urls),
            ToPeers::Remove(id) => self.transport.remove_peer(id),
            ToPeers::Replace(peers) => self.transport.set_peers(&peers),
        }
    }
}
