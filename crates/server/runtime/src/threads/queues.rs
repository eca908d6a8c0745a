//! The queue of each step.

use std::collections::VecDeque;
use std::task::{Poll, Waker};

use member::message::{
    ToApply, ToArchive, ToBases, ToCompact, ToDuties, ToFlush, ToLog, ToScrub, ToSnapshots,
    ToV2Search,
};

use crate::threads::inbox::Inbox;
use crate::threads::mailbox::Mailbox;

#[derive(Default)]
pub(crate) struct Queues {
    pub(crate) raft: Inbox,
    pub(crate) log: Queue<ToLog>,
    pub(crate) fetch: Queue<consensus::Fetch>,
    pub(crate) apply: Queue<ToApply>,
    pub(crate) flush: Queue<ToFlush>,
    pub(crate) snapshots: Queue<ToSnapshots>,
    pub(crate) compact: Queue<ToCompact>,
    pub(crate) duties: Queue<ToDuties>,
    pub(crate) publish: Queue<()>,
    pub(crate) catch_up: Queue<()>,
    pub(crate) v2_search: Queue<ToV2Search>,
    pub(crate) scrub: Queue<ToScrub>,
    pub(crate) archive: Queue<ToArchive>,
    pub(crate) bases: Queue<ToBases>,
}

impl Queues {
    /// Makes all steps end. Later messages are dropped. The queues of `Log` and `Flush` stay open,
    /// so that the last writes of `Raft` and `Apply` are stored. `Raft` and `Apply` close those two
    /// queues when they end.
    pub(crate) fn close(&self) {
        self.raft.stop();
        self.fetch.close();
        self.apply.close();
        self.snapshots.close();
        self.compact.close();
        self.duties.close();
        self.publish.close();
        self.catch_up.close();
        self.v2_search.close();
        self.scrub.close();
        self.archive.close();
        self.bases.close();
    }
}

/// The messages that wait for one step.
pub(crate) struct Queue<M>(Mailbox<Waiting<M>>);

struct Waiting<M> {
    messages: VecDeque<M>,
    is_open: bool,
}

impl<M> Waiting<M> {
    fn push(&mut self, message: M) {
        if self.is_open {
            self.messages.push_back(message);
        }
    }
}

impl<M> Default for Waiting<M> {
    fn default() -> Self {
        Self { messages: VecDeque::new(), is_open: true }
    }
}

impl<M> Default for Queue<M> {
    fn default() -> Self {
        Self(Mailbox::default())
    }
}

impl<M> Queue<M> {
    pub(crate) fn push(&self, message: M) {
        self.0.put(|waiting| waiting.push(message));
    }

    /// Adds a message without waking the step.
    pub(crate) fn leave(&self, message: M) {
        self.0.leave(|waiting| waiting.push(message));
    }

    /// Swaps the messages with the empty `taken`, and returns whether the queue is open. Pending
    /// while the queue is open and empty, unless the step `is_due`.
    pub(crate) fn poll_take(
        &self,
        step: &Waker,
        is_due: bool,
        taken: &mut VecDeque<M>,
    ) -> Poll<bool> {
        self.0.poll(step, |waiting| {
            std::mem::swap(&mut waiting.messages, taken);
            let must_run = is_due || !waiting.is_open || !taken.is_empty();
            must_run.then_some(waiting.is_open)
        })
    }

    pub(crate) fn close(&self) {
        self.0.put(|waiting| waiting.is_open = false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_queue_delivers_earlier_messages_and_drops_new_ones() {
        let (queue, mut taken) = (Queue::default(), VecDeque::new());
        assert_eq!(queue.poll_take(Waker::noop(), false, &mut taken), Poll::Pending);
        assert_eq!(queue.poll_take(Waker::noop(), true, &mut taken), Poll::Ready(true));
        queue.push(1);
        queue.push(2);
        queue.close();
        queue.push(3);
        assert_eq!(queue.poll_take(Waker::noop(), false, &mut taken), Poll::Ready(false));
        assert_eq!(taken, [1, 2]);
    }
}
