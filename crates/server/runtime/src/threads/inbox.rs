//! The three queues of the `Raft` step: inputs from this member itself, messages from peers, and
//! client requests. They are served in this order.

use std::collections::VecDeque;
use std::task::{Poll, Waker};

use consensus::Input;
use member::message::ToRaft;
use member::requests::{self, Proposal};
use member::shared::raft_state::RaftState;
use member::waiters::{ReadResult, Waiters};
use tokio::sync::oneshot::Sender;
use types::limits;

use crate::threads::mailbox::Mailbox;

/// Limit for queued messages from peers. Once it is reached, further messages are dropped, as they
/// are when the queue of a peer stream is full.
const PEER_MAX: usize = limits::PEER_STREAM_QUEUE_MAX;
/// Limit for queued reads; further ones are refused.
const READS_MAX: usize = 65_536;

#[derive(Default)]
struct Lanes {
    /// Inputs from this member itself: replies of the log and of apply, configuration changes
    /// and reports. The queue needs no limit, because these inputs only follow from what raft has
    /// requested.
    control: VecDeque<ToRaft>,
    peer: VecDeque<Input>,
    /// Size of the entries in `peer`.
    peer_bytes: usize,
    /// Membership changes and leadership transfers.
    commands: Vec<Input>,
    proposals: VecDeque<Proposal>,
    /// Size of `proposals`.
    proposal_bytes: usize,
    reads: Vec<Sender<ReadResult>>,
    stopped: bool,
}

/// The three queues of raft.
#[derive(Default)]
pub(crate) struct Inbox(Mailbox<Lanes>);

/// The error for an item that was not added, because its queue was full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Full;

impl Inbox {
    /// Adds a message from this member itself; never refused.
    pub(crate) fn control(&self, message: ToRaft) {
        let ToRaft::Applied { index, urgent } = message else {
            return self.0.put(|lanes| lanes.control.push_back(message));
        };

        // Raft needs only the last applied index, so consecutive reports are merged.
        let add = |lanes: &mut Lanes| match lanes.control.back_mut() {
            Some(ToRaft::Applied { index: last, .. }) => *last = index,
            _ => lanes.control.push_back(message),
        };
        if urgent { self.0.put(add) } else { self.0.leave(add) }
    }

    /// Adds a message from a peer.
    ///
    /// # Errors
    /// [`Full`] when the message was dropped. That is harmless, because raft repeats important
    /// messages.
    pub(crate) fn peer(&self, input: Input) -> Result<(), Full> {
        let bytes = match &input {
            Input::Message(message) => message.entries.iter().map(|entry| entry.data.len()).sum(),
            _ => 0,
        };

        self.0.put(|lanes| {
            // Messages without data are exempt from the byte limit, so that heartbeats and votes
            // still pass.
            let is_over_bytes = bytes > 0 && lanes.peer_bytes >= limits::INBOX_PEER_MAX_BYTES;
            if lanes.peer.len() >= PEER_MAX || is_over_bytes {
                return Err(Full);
            }
            lanes.peer_bytes += bytes;
            lanes.peer.push_back(input);
            Ok(())
        })
    }

    /// Adds a report that raft can do without. The report is dropped when the queue for messages
    /// from peers is full.
    pub(crate) fn report(&self, input: Input) {
        let _ = self.peer(input);
    }

    /// Adds a client's request to change the members or the leader.
    ///
    /// # Errors
    /// [`Full`] when the request was not added. The client then receives `too many requests`.
    pub(crate) fn command(&self, input: Input) -> Result<(), Full> {
        self.client(|lanes| {
            if lanes.commands.len() >= limits::INBOX_CLIENT_MAX {
                return Err(Full);
            }
            lanes.commands.push(input);
            Ok(())
        })
    }

    /// Adds a proposal, unless `bytes_max` bytes are already queued.
    ///
    /// # Errors
    /// As [`Inbox::command`].
    pub(crate) fn propose(&self, proposal: Proposal, bytes_max: usize) -> Result<(), Full> {
        self.client(|lanes| {
            let has_room = lanes.proposals.len() < limits::INBOX_CLIENT_MAX
                && lanes.proposal_bytes < bytes_max;
            if !has_room {
                return Err(Full);
            }
            lanes.proposal_bytes += proposal.data.len();
            lanes.proposals.push_back(proposal);
            Ok(())
        })
    }

    /// Adds a linearizable read.
    ///
    /// # Errors
    /// As [`Inbox::command`].
    pub(crate) fn read(&self, sender: Sender<ReadResult>) -> Result<(), Full> {
        self.client(|lanes| {
            if lanes.reads.len() >= READS_MAX {
                return Err(Full);
            }
            lanes.reads.push(sender);
            Ok(())
        })
    }

    /// Drops all client requests, which tells the clients that the member has stopped, and makes
    /// [`Inbox::poll_take`] return `None` from now on.
    pub(crate) fn stop(&self) {
        let stopped = Lanes { stopped: true, ..Lanes::default() };
        let queued = self.0.put(|lanes| std::mem::replace(lanes, stopped));

        // Dropping the requests wakes their clients, so drop them after the lock is released.
        drop(queued);
    }

    /// Returns all inputs from this member itself, then those of peers, then as many client requests
    /// as fit in one batch. Pending while there are none, unless raft `is_due`.
    pub(crate) fn poll_take(&self, raft: &Waker, is_due: bool) -> Poll<Option<Batch>> {
        self.0.poll(raft, |lanes| {
            if lanes.stopped {
                return Some(None);
            }

            let batch = lanes.take_batch();
            let is_empty =
                batch.messages.is_empty() && batch.proposals.is_empty() && batch.reads.is_empty();
            (is_due || !is_empty).then_some(Some(batch))
        })
    }

    /// Calls `add` to queue a client's request. Once the inbox has stopped, `add` is dropped without
    /// being called.
    fn client(&self, add: impl FnOnce(&mut Lanes) -> Result<(), Full>) -> Result<(), Full> {
        self.0.put(|lanes| if lanes.stopped { Ok(()) } else { add(lanes) })
    }
}

impl Lanes {
    fn take_batch(&mut self) -> Batch {
        let mut messages: Vec<ToRaft> = self.control.drain(..).collect();
        messages.extend(self.peer.drain(..).chain(self.commands.drain(..)).map(ToRaft::Input));
        self.peer_bytes = 0;

        // A batch includes the proposal that reaches the byte limit, so even a proposal larger than
        // the limit is taken.
        let mut count = 0;
        let mut bytes = 0;
        while bytes < limits::INBOX_BATCH_MAX_BYTES
            && let Some(proposal) = self.proposals.get(count)
        {
            count += 1;
            bytes += proposal.data.len();
        }
        self.proposal_bytes -= bytes;
        let proposals = self.proposals.drain(..count).collect();

        Batch { messages, proposals, reads: std::mem::take(&mut self.reads) }
    }
}

/// What raft takes at once. Its proposals become one input, and so do its reads.
pub(crate) struct Batch {
    messages: Vec<ToRaft>,
    proposals: Vec<Proposal>,
    reads: Vec<Sender<ReadResult>>,
}

impl Batch {
    /// Registers the waiters of the requests, and returns the messages for raft.
    pub(crate) fn register(
        self,
        raft: &RaftState,
        waiters: &Waiters,
    ) -> impl Iterator<Item = ToRaft> + use<> {
        let Self { messages, proposals, reads } = self;
        let propose = if proposals.is_empty() {
            None
        } else {
            Some(Input::Propose(requests::register(raft, waiters, proposals.into_iter())))
        };

        let read_id = if reads.is_empty() { None } else { waiters.read(reads) };
        let read_index = read_id.map(|id| Input::ReadIndex(vec![id]));

        messages.into_iter().chain(propose.into_iter().chain(read_index).map(ToRaft::Input))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proto::raftpb::{Entry, Message};
    use tokio::sync::oneshot::{self, error::TryRecvError};
    use types::{LogIndex, RequestId};

    use super::*;

    fn take(inbox: &Inbox) -> Batch {
        let Poll::Ready(Some(batch)) = inbox.poll_take(Waker::noop(), true) else { panic!() };
        batch
    }

    fn propose(inbox: &Inbox, bytes: usize, bytes_max: usize) -> bool {
        let (data, sender) = (vec![0; bytes].into(), oneshot::channel().0);
        inbox.propose(Proposal { id: RequestId(1), leader: None, data, sender }, bytes_max).is_ok()
    }

    #[test]
    fn full_client_queues_refuse_requests_and_control_messages_go_first() {
        let inbox = Inbox::default();
        assert!(inbox.poll_take(Waker::noop(), false).is_pending());
        for _ in 0..limits::INBOX_CLIENT_MAX {
            assert!(inbox.command(Input::Campaign).is_ok() && propose(&inbox, 1, usize::MAX));
        }
        assert!(inbox.command(Input::Campaign).is_err() && !propose(&inbox, 1, usize::MAX));
        inbox.control(ToRaft::Input(Input::Persisted(7)));
        let Batch { messages, proposals, .. } = take(&inbox);
        assert!(matches!(messages[0], ToRaft::Input(Input::Persisted(7))));
        assert_eq!([messages.len() - 1, proposals.len()], [limits::INBOX_CLIENT_MAX; 2]);
    }

    #[test]
    fn a_stopped_inbox_fails_both_queued_and_new_reads() {
        let inbox = Inbox::default();
        let ((early, mut before), (late, mut after)) = (oneshot::channel(), oneshot::channel());
        inbox.read(early).unwrap();
        inbox.stop();
        inbox.read(late).unwrap();
        assert_eq!([before.try_recv(), after.try_recv()], [const { Err(TryRecvError::Closed) }; 2]);
        assert!(matches!(inbox.poll_take(Waker::noop(), false), Poll::Ready(None)));
    }

    #[test]
    fn proposals_are_dequeued_in_size_limited_batches() {
        let inbox = Inbox::default();
        assert!((0..5).all(|_| propose(&inbox, limits::INBOX_BATCH_MAX_BYTES / 2, usize::MAX)));
        assert_eq!([(); 4].map(|()| take(&inbox).proposals.len()), [2, 2, 1, 0]);
    }

    #[test]
    fn the_client_and_peer_queues_enforce_their_byte_limits() {
        let inbox = Inbox::default();
        let data = Bytes::from(vec![0; limits::INBOX_PEER_MAX_BYTES / 256]);
        let append = |count| {
            let entries = vec![Entry { data: data.clone(), ..Entry::default() }; count];
            Input::Message(Message { entries, ..Message::default() })
        };
        for _ in 0..2 {
            assert_eq!([(); 4].map(|()| propose(&inbox, 40, 100)), [true, true, true, false]);
            assert_eq!(
                [256, 1, 0].map(|count| inbox.peer(append(count)).is_ok()),
                [true, false, true]
            );
            let batch = take(&inbox);
            assert_eq!((batch.messages.len(), batch.proposals.len()), (2, 3));
        }
    }

    #[test]
    fn consecutive_applied_messages_are_merged() {
        let inbox = Inbox::default();
        inbox.control(ToRaft::Applied { index: LogIndex(5), urgent: false });
        inbox.control(ToRaft::Applied { index: LogIndex(9), urgent: false });
        inbox.control(ToRaft::Input(Input::Persisted(1)));
        inbox.control(ToRaft::Applied { index: LogIndex(10), urgent: true });
        let batch = take(&inbox).messages;
        let [
            ToRaft::Applied { index: first, .. },
            ToRaft::Input(Input::Persisted(1)),
            ToRaft::Applied { index: second, .. },
        ] = batch.as_slice()
        else {
            panic!("other messages");
        };
        assert_eq!((*first, *second), (LogIndex(9), LogIndex(10)));
    }
}
