//! The step that sends new events to the watchers that have received all earlier ones.

use std::sync::Arc;

use types::limits;

use super::{FatalError, Next, Step};
use crate::host::Host;
use crate::message::Message;
use crate::steps::handles::PublishHandles;
use crate::watch::{Table, Waiting};

/// Maximum number of revisions sent per acquisition of the watcher table's lock.
const CHUNK_REVISIONS: usize = 64;

/// Sends new events to v3 watchers. It is a separate step, so that a large number of watchers
/// cannot slow down `Apply`.
pub struct Publish {
    shared: PublishHandles,
    taken: Waiting,
    /// Whether this step was told of new events after it last fetched events from the `WatchHub`.
    has_more: bool,
}

impl Publish {
    pub(super) fn new(shared: &PublishHandles) -> Self {
        Self { shared: shared.clone(), taken: Waiting::default(), has_more: false }
    }
}

impl Step for Publish {
    type Message = ();

    fn receive(&mut self, (): ()) {
        self.has_more = true;
    }

    fn run(&mut self, host: &dyn Host) -> Result<Next, FatalError> {
        let hub = &self.shared.watch;
        let free = || host.free_memory();
        hub.reclaim(&free);

        // Events must be sent in order. So new revisions are fetched from the hub only after all
        // revisions of the previous fetch have been sent.
        if self.taken.revisions.is_empty() {
            self.taken = hub.take_waiting();
            self.has_more = false;
        }

        let Table { watchers, queues, .. } = &mut *hub.lock_table();
        // The events up to this revision were not passed on, because a snapshot was installed or
        // too many events were waiting. Watchers read them from history.
        if let Some(revision) = self.taken.skip_to.take() {
            watchers.skip_to(revision);
        }

        // Publish a bounded chunk, because streams need the same lock to add and cancel watchers.
        let mut sink = hub.sink(queues, &free);
        for _ in 0..CHUNK_REVISIONS {
            let Some((revision, events)) = self.taken.revisions.pop_front() else { break };
            watchers.publish(revision, Arc::from(events), &mut sink);
            if sink.deliveries >= limits::WATCH_PUBLISH_DELIVERIES {
                break;
            }
        }
        drop(sink);
        if !self.taken.revisions.is_empty() {
            return Ok(Next::Again);
        }

        hub.published.send_replace(watchers.published());
        if watchers.wants_history() {
            host.send(Message::CatchUp);
        }
        Ok(if self.has_more { Next::Again } else { Next::Idle })
    }
}
