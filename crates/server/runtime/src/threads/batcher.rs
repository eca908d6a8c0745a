//! Batches the requests of a client runtime. All requests that arrive in one iteration of the
//! runtime's event loop are passed to raft together, and their replies come back together with a
//! single wake-up.
//!
//! ```text
//!  request -- post --> outbox --\                         /--> Waiters, Inbox   (one lock each)
//!                                >-- the batcher's task ----<
//!  apply, raft -- answers --> returns (one wake-up) --/   \--> oneshot of each request (no wake-up
//!                                                              of the thread: it is this one)
//! ```
//!
//! Owns:       the requests not yet passed to raft or apply, and the replies not yet delivered.
//! Uses:       `waiters`, `inbox`; apply's queue for v2 watches.
//! Never:      waits; keeps a request for longer than one iteration of the event loop.
//! Invariants: a proposal is registered in `waiters` before raft can see it; a proposal is dropped
//!             if its client disconnects before the batch is passed to raft.
//! Source:     docs/decisions/0023.

use std::cell::RefCell;
use std::sync::Arc;

use bytes::Bytes;
use consensus::Input;
use member::Host as _;
use member::message::ApplyJob;
use member::requests::{self, Proposal};
use member::v2_watch::V2Registration;
use member::waiters::{Batcher, BatcherId, Outcome, ReadResult};
use tokio::sync::oneshot::{self, Receiver, Sender};
use types::{EtcdError, NodeId, RequestId};

use crate::threads::router::Router;

/// Once this many requests are queued, they are passed to raft without waiting for the end of the
/// event loop's iteration, so that raft can start earlier.
const POSTED_MAX: usize = 256;

thread_local! {
    /// The queued requests of the runtime that this thread runs, if the runtime has a batcher.
    static OUTBOX: RefCell<Option<Outbox>> = const { RefCell::new(None) };
}

struct Outbox {
    router: Arc<Router>,
    batcher: Arc<Batcher>,
    number: BatcherId,
    proposals: Vec<Proposal>,
    reads: Vec<Sender<ReadResult>>,
    watches: Vec<V2Registration>,
}

impl Outbox {
    fn len(&self) -> usize {
        self.proposals.len() + self.reads.len() + self.watches.len()
    }

    /// Called after each queued request. Wakes the batcher's task if the request is the first of a
    /// batch.
    fn posted(&mut self) {
        match self.len() {
            1 => self.batcher.waker.notify_one(),
            POSTED_MAX.. => self.pass_on(),
            _ => {}
        }
    }

    fn pass_on(&mut self) {
        if !self.proposals.is_empty() {
            let number = self.number;
            propose(&self.router, number, self.proposals.drain(..));
        }
        if !self.reads.is_empty() {
            read(&self.router, self.number, std::mem::take(&mut self.reads));
        }
        if !self.watches.is_empty() {
            self.router.send(ApplyJob::V2Watch(std::mem::take(&mut self.watches)).into());
        }
    }
}

/// Runs the batcher of the current runtime until that runtime ends. The runtime must have only one
/// thread.
pub(crate) async fn work(router: Arc<Router>) {
    let _open = Open::new(router);
    let Some(batcher) = with_outbox(|outbox| Arc::clone(&outbox.batcher)) else { return };
    loop {
        batcher.waker.notified().await;
        batcher.deliver_answers();
        with_outbox(Outbox::pass_on);
    }
}

/// Guard that removes the batcher from its thread when the runtime ends.
struct Open;

impl Open {
    fn new(router: Arc<Router>) -> Self {
        let (number, batcher) = router.shared.waiters.add_batcher();
        let outbox = Outbox {
            router,
            batcher,
            number,
            proposals: Vec::new(),
            reads: Vec::new(),
            watches: Vec::new(),
        };
        OUTBOX.with_borrow_mut(|open| *open = Some(outbox));
        Self
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        // When the thread ends, its thread-local variables may already be destroyed. There is
        // nothing to remove then.
        let _ = OUTBOX.try_with(|open| open.take());
    }
}

fn with_outbox<R>(work: impl FnOnce(&mut Outbox) -> R) -> Option<R> {
    OUTBOX.with_borrow_mut(|open| open.as_mut().map(work))
}

/// Passes a proposal to raft, through the batcher of this thread if there is one.
pub(crate) fn post_proposal(
    router: &Arc<Router>,
    id: RequestId,
    leader: NodeId,
    data: Bytes,
) -> Receiver<Outcome> {
    let (sender, receiver) = oneshot::channel();
    let posted = Proposal { id, leader: Some(leader), data, sender };
    OUTBOX.with_borrow_mut(|open| match open {
        Some(outbox) if Arc::ptr_eq(&outbox.router, router) => {
            outbox.proposals.push(posted);
            outbox.posted();
        }
        _ => propose(router, BatcherId::NONE, std::iter::once(posted)),
    });
    receiver
}

/// Requests a linearizable read: asks raft to confirm the commit index. If such a request is
/// already queued, the read joins it.
pub(crate) fn post_read(router: &Arc<Router>) -> Receiver<ReadResult> {
    let (sender, receiver) = oneshot::channel();
    OUTBOX.with_borrow_mut(|open| match open {
        Some(outbox) if Arc::ptr_eq(&outbox.router, router) => {
            outbox.reads.push(sender);
            outbox.posted();
        }
        _ => read(router, BatcherId::NONE, vec![sender]),
    });
    receiver
}

/// Passes the registration of a v2 watcher to the apply thread, in a batch if possible. The apply
/// thread sleeps while nothing is written, and waking it for each long poll would cost more than
/// the registration itself.
pub(crate) fn post_watch(router: &Arc<Router>, order: V2Registration) {
    OUTBOX.with_borrow_mut(|open| match open {
        Some(outbox) if Arc::ptr_eq(&outbox.router, router) => {
            outbox.watches.push(order);
            outbox.posted();
        }
        _ => router.send(ApplyJob::V2Watch(vec![order]).into()),
    });
}

fn propose(router: &Router, batcher: BatcherId, proposals: impl Iterator<Item = Proposal>) {
    let proposals = requests::register(&router.shared, batcher, proposals);
    let refused = router.queues.raft.propose(proposals, router.shared.memory().proposal_bytes());
    router.shared.waiters.reject(&refused, EtcdError::RequestTooManyRequests);
}

fn read(router: &Router, batcher: BatcherId, senders: Vec<Sender<ReadResult>>) {
    let waiters = &router.shared.waiters;
    let Some(id) = waiters.read(batcher, senders) else { return };
    if router.queues.raft.client(Input::ReadIndex(vec![id])).is_err() {
        waiters.reads_failed(&[id], EtcdError::RequestTooManyRequests);
    }
}
