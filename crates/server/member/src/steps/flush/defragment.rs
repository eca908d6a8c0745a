//! Defragments the database in rounds, with a commit of new rows between two rounds.

use backend::{Engine, EngineError, Sizes};
use bolt::{Defragmenter, Progress};
use tokio::sync::oneshot;
use types::Revision;

/// How much of the database is rewritten at once, at least and at most.
const STEP_BYTES_MIN: u64 = 8 << 20;
const STEP_BYTES_MAX: u64 = 64 << 20;
/// Each step reads all branch pages, so a step of fixed size would make the total work quadratic.
/// Within the limits above, a step is the size of the database divided by this.
const STEPS_PER_DATABASE: u64 = 256;
/// Minimum number of steps in a round. Each commit frees pages, and it takes a few steps until they
/// can be cut off.
const STEPS_MIN: usize = 8;

/// The defragmentation in progress and the next one. Both are carried out even if their clients
/// leave, as in etcd: a large database takes longer than the default timeout of `etcdctl`.
#[derive(Default)]
pub(super) struct Defragment {
    requested: Option<Request>,
    running: Option<(Defragmenter, Vec<oneshot::Sender<()>>)>,
    /// Number of steps in the current round; `None` between rounds.
    steps: Option<usize>,
}

#[derive(Default)]
struct Request {
    clients: Vec<oneshot::Sender<()>>,
    /// The revision of the last compaction before the request, once it was looked up.
    compacted: Option<Revision>,
}

impl Defragment {
    pub(super) fn add(&mut self, client: oneshot::Sender<()>) {
        let request = self.requested.get_or_insert_default();
        request.clients.retain(|client| !client.is_closed());
        request.clients.push(client);
        request.compacted = None;
    }

    /// Begins the requested defragmentation if the compactions before it have deleted their rows.
    /// All changes of `store` must be committed before the next round.
    pub(super) fn begin_if_ready(&mut self, store: &mvcc::Store, sizes: Sizes) {
        let is_ready = |request: &mut Request| {
            let compacted = *request.compacted.get_or_insert(store.compacted_revision());
            self.running.is_none() && store.finished_compaction() >= compacted
        };
        if let Some(request) = self.requested.take_if(is_ready) {
            let bytes =
                (sizes.in_use_bytes / STEPS_PER_DATABASE).clamp(STEP_BYTES_MIN, STEP_BYTES_MAX);
            self.running = Some((Defragmenter::new(bytes), request.clients));
        }
    }

    /// Plans a round after the commit that begins now.
    pub(super) fn plan_round(&mut self) {
        self.steps = self.is_wanted().then_some(0);
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.running.is_some()
    }

    /// Whether a defragmentation is running or waiting to start.
    pub(super) fn is_pending(&self) -> bool {
        self.running.is_some() || self.requested.is_some()
    }

    /// Whether the round continues. It ends when the next commit is due.
    pub(super) fn is_due(&self, is_commit_due: bool) -> bool {
        self.steps.is_some_and(|steps| steps < STEPS_MIN || !is_commit_due)
    }

    /// Runs one step. Returns the waiting clients after the last one.
    pub(super) fn move_pages(
        &mut self,
        engine: &mut dyn Engine,
    ) -> Result<Vec<oneshot::Sender<()>>, EngineError> {
        let Some((position, _)) = &mut self.running else { return Ok(Vec::new()) };
        let progress = engine.defragment(position)?;
        self.steps = self.steps.filter(|_| progress == Progress::Made).map(|steps| steps + 1);
        let finished = self.running.take_if(|_| progress == Progress::Done);
        Ok(finished.map(|(_, clients)| clients).unwrap_or_default())
    }
}
