//! The queue of each step.

use std::collections::VecDeque;

use member::message::{
    ToApply, ToCompact, ToDuties, ToFlush, ToLog, ToScrub, ToSnapshots, ToV2Search,
};
use member::steps::Next;

use crate::threads::inbox::Inbox;
use crate::threads::mailbox::Mailbox;

#[derive(Default)]
pub(crate) struct Queues {
    pub(crate) raft: Inbox,
    pub(crate) log: Queue<ToLog>,
    pub(crate) apply: Queue<ToApply>,
    pub(crate) flush: Queue<ToFlush>,
    pub(crate) snapshots: Queue<ToSnapshots>,
    pub(crate) compact: Queue<ToCompact>,
    pub(crate) duties: Queue<ToDuties>,
    pub(crate) publish: Queue<()>,
    pub(crate) catch_up: Queue<()>,
    pub(crate) v2_search: Queue<ToV2Search>,
    pub(crate) scrub: Queue<ToScrub>,
}

impl Queues {
    /// Makes all threads end. Later messages are dropped.
    pub(crate) fn close(&self) {
        self.raft.stop();
        self.log.close();
        self.apply.close();
        self.flush.close();
        self.snapshots.close();
        self.compact.close();
        self.duties.close();
        self.publish.close();
        self.catch_up.close();
        self.v2_search.close();
        self.scrub.close();
    }
}

/// The messages that wait for one thread.
pub(crate) struct Queue<M>(Mailbox<Waiting<M>>);

struct Waiting<M> {
    messages: VecDeque<M>,
    is_open: bool,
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
        self.0.put(|waiting| {
            if waiting.is_open {
                waiting.messages.push_back(message);
            }
        });
    }

    /// Waits for messages as long as `next` allows, and exchanges them for the empty `taken`.
    /// Returns whether the queue is open.
    pub(crate) fn take(&self, next: Next, taken: &mut VecDeque<M>) -> bool {
        let (may_wait, deadline) = match next {
            Next::Again | Next::Yield => (false, None),
            Next::At(deadline) => (true, Some(deadline)),
            Next::Idle => (true, None),
        };
        self.0.wait(deadline, |waiting, is_late| {
            if may_wait && !is_late && waiting.is_quiet() {
                return None;
            }
            std::mem::swap(&mut waiting.messages, taken);
            Some(waiting.is_open)
        })
    }

    /// Waits until the queue has messages or is closed.
    pub(crate) fn wait(&self) {
        self.0.wait(None, |waiting, _| (!waiting.is_quiet()).then_some(()));
    }

    /// Whether the queue is open and empty.
    pub(crate) fn is_quiet(&self) -> bool {
        self.0.leave(|waiting| waiting.is_quiet())
    }

    fn close(&self) {
        self.0.put(|waiting| waiting.is_open = false);
    }
}

impl<M> Waiting<M> {
    fn is_quiet(&self) -> bool {
        self.is_open && self.messages.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn messages_from_before_the_close_are_still_taken() {
        let (queue, mut taken) = (Queue::default(), VecDeque::new());
        for next in [Next::Again, Next::Yield, Next::At(Instant::now())] {
            assert!(queue.take(next, &mut taken) && taken.is_empty());
        }
        queue.push(1);
        queue.push(2);
        queue.close();
        queue.push(3);
        assert!(!queue.take(Next::Idle, &mut taken));
        assert_eq!(taken, [1, 2]);
    }
}
