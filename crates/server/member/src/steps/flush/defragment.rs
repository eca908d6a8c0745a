//! Defragments the database while it is in use. A step rewrites a bounded number of pages, and a
//! round is a series of steps. Between two rounds, `Flush` commits the newly applied rows.

use backend::{Engine, EngineError, Sizes};
use bolt::{Defragmenter, Progress};
use tokio::sync::oneshot;
use types::Revision;

use crate::message::Defragmented;

/// Lower and upper limit for the bytes that one defragmentation step rewrites.
const STEP_BYTES_MIN: u64 = 8 << 20;
const STEP_BYTES_MAX: u64 = 64 << 20;
/// Each step reads all branch pages, so a step of fixed size would make the total work quadratic.
/// Within the limits above, a step is the size of the database divided by this.
const STEPS_PER_DATABASE: u64 = 256;
/// Minimum number of defragmentation steps between two commits of applied rows. Each such commit
/// frees more pages, and it takes a few steps before those pages can be cut off the end of the
/// file.
const STEPS_MIN: usize = 8;

type Client = oneshot::Sender<Defragmented>;

/// The requested and running jobs that rewrite the pages of the database. `Flush` runs them in
/// *rounds*: a round is the series of defragmentation steps between two commits of applied rows.
#[derive(Default)]
pub(super) struct Defragment {
    /// Defragmentations that clients have requested. They may wait a long time for a reader, such
    /// as a snapshot transfer, to release the old pages.
    shrinking: Jobs,
    /// Jobs that `--compact-before-quota` has requested. They only fill half-empty pages, so that
    /// fewer pages are in use, and do not shrink the file. They run before the `shrinking` jobs,
    /// because writes may be waiting for the space.
    packing: Jobs,
    /// Number of steps that have run since the last commit of applied rows; `None` if no step may
    /// run until after the next commit.
    steps: Option<usize>,
}

/// The job in progress and the next one. Both are carried out even if their clients leave, as in
/// etcd: a large database takes longer than the default timeout of `etcdctl`.
#[derive(Default)]
struct Jobs {
    requested: Option<Request>,
    running: Option<(Defragmenter, Vec<Client>)>,
}

#[derive(Default)]
struct Request {
    clients: Vec<Client>,
    /// The compaction at this revision must finish before the job begins. It is `None` until
    /// `begin_if_ready` has read the store's compacted revision.
    compacted: Option<Revision>,
}

impl Jobs {
    fn add(&mut self, client: Client) {
        let request = self.requested.get_or_insert_default();
        request.clients.retain(|client| !client.is_closed());
        request.clients.push(client);

        // The new client expects the job to free the space of all compactions up to its own
        // request. So `begin_if_ready` must read the compacted revision again.
        request.compacted = None;
    }

    fn begin_if_ready(&mut self, store: &mvcc::Store, begin: impl FnOnce() -> Defragmenter) {
        // A request is meant to free the space of earlier compactions, so it waits for them to
        // finish. It records the compacted revision only once, so that later compactions cannot
        // postpone it forever.
        let is_ready = |request: &mut Request| {
            let compacted = *request.compacted.get_or_insert(store.compacted_revision());
            self.running.is_none() && store.finished_compaction() >= compacted
        };
        if let Some(request) = self.requested.take_if(is_ready) {
            self.running = Some((begin(), request.clients));
        }
    }
}

impl Defragment {
    pub(super) fn add_shrinking(&mut self, client: Client) {
        self.shrinking.add(client);
    }

    pub(super) fn add_packing(&mut self, client: Client) {
        self.packing.add(client);
    }

    /// Begins each requested job once the compactions that preceded its request have deleted their
    /// rows. Those deletions may still be uncommitted, so the caller must commit all changes of
    /// `store` before it calls `move_pages` again.
    pub(super) fn begin_if_ready(&mut self, store: &mvcc::Store, sizes: Sizes) {
        let bytes = (sizes.in_use_bytes / STEPS_PER_DATABASE).clamp(STEP_BYTES_MIN, STEP_BYTES_MAX);
        self.shrinking.begin_if_ready(store, || Defragmenter::new(bytes));
        self.packing.begin_if_ready(store, || Defragmenter::packing(bytes));
    }

    /// If a job is running, lets a new series of steps follow the commit that begins now.
    pub(super) fn plan_round(&mut self) {
        self.steps = self.is_wanted().then_some(0);
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.shrinking.running.is_some() || self.packing.running.is_some()
    }

    /// Whether a defragmentation is running or waiting to start.
    pub(super) fn is_pending(&self) -> bool {
        self.is_wanted() || self.shrinking.requested.is_some() || self.packing.requested.is_some()
    }

    /// Whether another defragmentation step should run before the next commit of applied rows. A
    /// commit that is due goes first, but only after `STEPS_MIN` steps have run since the last
    /// commit.
    pub(super) fn is_due(&self, is_commit_due: bool) -> bool {
        self.steps.is_some_and(|steps| steps < STEPS_MIN || !is_commit_due)
    }

    /// Runs one step of a running job. If the step finishes the job, returns the job's result and
    /// the clients that wait for it.
    pub(super) fn move_pages(
        &mut self,
        engine: &mut dyn Engine,
    ) -> Result<Option<(Defragmented, Vec<Client>)>, EngineError> {
        let jobs =
            if self.packing.running.is_some() { &mut self.packing } else { &mut self.shrinking };
        // A job is always running here. The caller has checked `is_due`, and `steps` is set only
        // while a job runs.
        let Some((position, _)) = &mut jobs.running else { return Ok(None) };

        let progress = engine.defragment(position)?;
        // A blocked job waits for readers to release old pages, so further steps would be useless
        // for the moment. Like a finished job, it ends the round.
        self.steps = match progress {
            Progress::Made => self.steps.map(|steps| steps + 1),
            Progress::Blocked | Progress::Done | Progress::NoRoomToErase => None,
        };

        let result = match progress {
            Progress::Made | Progress::Blocked => return Ok(None),
            Progress::Done => Defragmented::Completely,
            Progress::NoRoomToErase => Defragmented::WithoutErasing,
        };
        Ok(jobs.running.take().map(|(_, clients)| (result, clients)))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use backend::BoltEngine;
    use bolt::SortedBatch;
    use simdisk::SimDisk;

    use super::*;

    #[test]
    fn packing_does_not_wait_for_a_defragmentation_that_a_reader_holds_up() {
        let mut engine =
            BoltEngine::open(&*SimDisk::new(1).disk(), Path::new("/db"), false).unwrap();
        let row = |value: &'static str| SortedBatch {
            buckets: vec![("key".into(), vec![("row".into(), Some(value.into()))])],
        };
        engine.commit(&row("old")).unwrap();
        let reader = engine.view();
        engine.commit(&row("new")).unwrap();

        let mut defragment = Defragment::default();
        let mut has_finished = |defragment: &mut Defragment| {
            defragment.begin_if_ready(&mvcc::Store::new(), engine.sizes());
            (0..100).any(|_| defragment.move_pages(&mut engine).unwrap().is_some())
        };
        defragment.add_shrinking(oneshot::channel().0);
        assert!(!has_finished(&mut defragment));

        defragment.add_packing(oneshot::channel().0);
        assert!(has_finished(&mut defragment) && defragment.is_wanted());

        drop(reader);
        assert!(has_finished(&mut defragment) && !defragment.is_pending());
    }
}
