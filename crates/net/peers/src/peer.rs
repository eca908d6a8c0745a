//! The connection to one other member: its streams, pipeline, snapshots and tasks.
//!
//! Owns:       the tasks that connect to the peer, its queues, and whether it is active.
//! Uses:       the channels (`stream_*`, `pipeline`, `snapshot`, `probe`), `lost_host`.
//! Never:      waits in [`Peer::send`].
//! Invariants: each message is sent on exactly one channel, chosen as in
//!             internals/peer-protocol.md;
//!             dropping the peer ends its tasks and streams.
//! Source:     internals/peer-protocol.md.

pub(crate) mod queue;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use executor::{Executor, Priority, Task};
use parking_lot::Mutex;
use proto::raftpb::{Message, MessageType};
use tokio::runtime::Handle;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use types::NodeId;

use crate::activity::Activity;
use crate::api::{Options, PeerApi, SnapshotBody};
use crate::appends::Flow;
use crate::dial::{Connection, DialError, PeerUrl};
use crate::lost_host::{self, Contact};
use crate::recent_warnings::RecentWarnings;
use crate::rounds::Round;
use crate::shared_timer::SharedTimer;
use crate::stats::{PeerStats, Registry};
use crate::stream_writer::StreamSlot;
use crate::url_picker::UrlPicker;
use crate::{limits, pipeline, probe, snapshot, stream_reader};
use queue::Refused;

/// State shared by all peers and connections of a transport.
pub(crate) struct Shared {
    pub(crate) options: Options,
    pub(crate) api: Arc<dyn PeerApi>,
    /// Runs the pipeline and snapshot transfers.
    pub(crate) runtime: Handle,
    /// Runs streams, probes and accepted connections.
    pub(crate) executor: Executor,
    pub(crate) stats: Registry,
    pub(crate) appends_out: Flow,
    pub(crate) appends_in: Flow,
    pub(crate) snapshots_out: Arc<Semaphore>,
    pub(crate) snapshots_in: Arc<Semaphore>,
    pub(crate) warnings: RecentWarnings,
    /// When a member of another cluster was last refused.
    pub(crate) foreign_peer_at: Mutex<Option<Instant>>,
    /// Whether the cluster has had a leader since the start of this member.
    pub(crate) has_had_leader: AtomicBool,
}

impl Shared {
    pub(crate) fn dial_timeout(&self) -> Duration {
        self.options.election_timeout + limits::DIAL_TIMEOUT_EXTRA
    }

    /// Returns whether the cluster may still be starting, so that some members do not listen yet.
    pub(crate) fn is_starting(&self) -> bool {
        !self.has_had_leader.load(Ordering::Relaxed)
    }
}

/// The two types of stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamKind {
    /// Carries append messages in a compact encoding. Between etch members, it also carries read
    /// indexes that are sent together with an append.
    Append,
    /// Carries messages of all other types, and append messages while the peer has no `Append`
    /// stream.
    Message,
}

impl StreamKind {
    /// Append messages go first, because a follower has to sync their entries.
    pub(crate) const ALL: [Self; 2] = [Self::Append, Self::Message];

    /// Returns the name of the stream type in the URL path.
    pub(crate) fn path(self) -> &'static str {
        match self {
            Self::Append => "msgapp",
            Self::Message => "message",
        }
    }
}

/// State shared by the tasks of a peer.
pub(crate) struct PeerCore {
    pub(crate) id: NodeId,
    pub(crate) shared: Arc<Shared>,
    pub(crate) picker: UrlPicker,
    pub(crate) activity: Activity,
    pub(crate) contact: Contact,
    pub(crate) stats: Arc<PeerStats>,
    /// Wakes the probe task in each round that has probes.
    pub(crate) probe_due: Notify,
    append_slot: StreamSlot,
    message_slot: StreamSlot,
}

impl PeerCore {
    pub(crate) fn slot(&self, kind: StreamKind) -> &StreamSlot {
        match kind {
            StreamKind::Append => &self.append_slot,
            StreamKind::Message => &self.message_slot,
        }
    }

    /// Connects to a URL of the peer. If a write is blocked for `stall`, the connection fails.
    pub(crate) async fn dial(
        &self,
        url: &PeerUrl,
        stall: Duration,
    ) -> Result<Connection, DialError> {
        let connector = &self.shared.options.network.connector;
        Connection::open(connector, url, self.shared.dial_timeout(), stall).await
    }

    /// Switches to the next URL, and marks the peer as inactive.
    pub(crate) fn failed(&self, url: &PeerUrl, reason: &str) {
        self.picker.unreachable(url);
        self.activity.deactivate(self.id, &self.stats, reason);
    }

    /// Counts a dropped message. The caller reports the peer as unreachable.
    fn dropped(&self, is_append: bool) {
        self.stats.dropped_outgoing.add(1);
        self.stats.send_failures.add(1);
        if is_append {
            self.stats.follower.failed.add(1);
        }
    }
}

/// How this member knows another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relation {
    /// The other member belongs to the cluster: there are streams in both directions.
    Member,
    /// The other member is known only from its own requests. It gets a pipeline but no streams,
    /// until this member has applied the log entry that adds it.
    Remote,
}

/// A message was dropped, because the queue for it was full.
#[derive(Debug)]
pub(crate) struct Dropped;

pub(crate) struct Peer {
    pub(crate) core: Arc<PeerCore>,
    pipeline: queue::Sender,
    relation: Relation,
    /// The tasks on the runtime: pipeline workers and outgoing snapshots.
    tasks: Mutex<JoinSet<()>>,
    /// Dropping these handles cancels the stream readers, the probe and the lost host detection.
    _executor_tasks: Vec<Task<()>>,
}

impl Peer {
    /// Starts the pipeline to another member. Only a [`Relation::Member`] also gets streams and
    /// probes.
    pub(crate) fn start(
        shared: &Arc<Shared>,
        id: NodeId,
        urls: Vec<PeerUrl>,
        relation: Relation,
    ) -> Self {
        let core = Arc::new(PeerCore {
            id,
            shared: Arc::clone(shared),
            picker: UrlPicker::new(urls),
            activity: Activity::default(),
            contact: Contact::new(SharedTimer::new(&shared.executor)),
            probe_due: Notify::new(),
            stats: shared.stats.register(id),
            append_slot: StreamSlot::default(),
            message_slot: StreamSlot::default(),
        });

        let mut tasks = JoinSet::new();
        let pipeline = pipeline::start(&core, &mut tasks);
        let _executor_tasks = match relation {
            Relation::Member => spawn_member_tasks(&core),
            Relation::Remote => Vec::new(),
        };
        Self { core, pipeline, relation, tasks: Mutex::new(tasks), _executor_tasks }
    }

    /// Queues a message on an open stream until [`Peer::flush`], or on the pipeline if there is no
    /// stream.
    pub(crate) fn send(&self, mut message: Message) -> Result<(), Dropped> {
        // The streams that may carry the message, in order of preference. The append stream takes
        // a read index only if it can share the write of an append.
        let kinds: &[StreamKind] = match (self.relation, message.message_type) {
            (Relation::Remote, _) => &[],
            (Relation::Member, MessageType::App) => &[StreamKind::Append, StreamKind::Message],
            (Relation::Member, MessageType::ReadIndexResp) => &StreamKind::ALL,
            (Relation::Member, _) => &[StreamKind::Message],
        };
        let is_append = message.message_type == MessageType::App;

        // A stream returns the message if it is not open, or does not carry that message.
        for &kind in kinds {
            match self.core.slot(kind).push(message) {
                Ok(()) => return Ok(()),
                Err(Refused::NotTaken(returned)) => message = *returned,
                Err(Refused::Full) => {
                    self.core.dropped(is_append);
                    return Err(Dropped);
                }
            }
        }

        let queued = self.pipeline.try_send(message);
        if queued.is_err() {
            self.core.dropped(is_append);
            return Err(Dropped);
        }
        Ok(())
    }

    /// Writes the messages that are queued on the streams, with one write for each stream.
    pub(crate) fn flush(&self) {
        for kind in StreamKind::ALL {
            self.core.slot(kind).flush(&self.core);
        }
    }

    /// Sends the link heartbeats and the probe of a round.
    pub(crate) fn keep_open(&self, round: Round) {
        for kind in StreamKind::ALL {
            self.core.slot(kind).keep_open(&self.core, round.now);
        }
        if round.has_probes {
            self.core.probe_due.notify_one();
        }
    }

    /// Sends a snapshot in a separate task, which also reports the result.
    pub(crate) fn send_snapshot(&self, message: Message, body: Box<dyn SnapshotBody>) {
        // The set keeps a finished task until it is joined, so it would grow with each snapshot.
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {}

        let task = snapshot::send(Arc::clone(&self.core), message, body);
        tasks.spawn_on(task, &self.core.shared.runtime);
    }
}

/// Starts the tasks that a member has in addition to the pipeline.
fn spawn_member_tasks(core: &Arc<PeerCore>) -> Vec<Task<()>> {
    let executor = &core.shared.executor;
    let mut tasks = Vec::new();

    for kind in StreamKind::ALL {
        let reader = stream_reader::run(Arc::clone(core), kind);
        tasks.push(executor.spawn(Priority::Normal, reader));
    }
    tasks.push(executor.spawn(Priority::Normal, probe::run(Arc::clone(core))));

    if let Some(interval) = core.shared.options.network.heartbeat_interval {
        let detection = lost_host::run(Arc::clone(core), interval);
        tasks.push(executor.spawn(Priority::Urgent, detection));
    }
    tasks
}

impl Drop for Peer {
    fn drop(&mut self) {
        // Dropping the peer ends its tasks, but its streams are responses of the server and must be
        // closed.
        for kind in StreamKind::ALL {
            self.core.slot(kind).close();
        }

        if self.core.activity.since().is_some() {
            tracing::info!(peer = %self.core.id, "stopped peer");
        }
    }
}
