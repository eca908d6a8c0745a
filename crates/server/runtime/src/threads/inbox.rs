//! The three queues of the raft thread: inputs from this member itself, messages from peers, and
//! client requests. They are served in this order.

use std::collections::VecDeque;
use std::time::Instant;

use bytes::Bytes;
use consensus::Input;
use member::message::ToRaft;
use types::{RequestId, limits};

use crate::threads::mailbox::Mailbox;

/// Limit for queued messages from peers. Once it is reached, further messages are dropped, as they
/// are when the queue of a peer stream is full.
const PEER_MAX: usize = limits::PEER_STREAM_QUEUE_MAX;

#[derive(Default)]
struct Lanes {
    /// Inputs from this member itself: replies of the wal and apply threads, configuration changes
    /// and reports. The queue needs no limit, because these inputs only follow from what raft has
    /// requested.
    control: VecDeque<ToRaft>,
    peer: VecDeque<Input>,
    /// Size of the entries in `peer`.
    peer_bytes: usize,
    client: VecDeque<Input>,
    /// Number of requests in `client`. One input may hold many requests.
    client_requests: usize,
    /// Size of the proposals in `client`.
    client_bytes: usize,
    stopped: bool,
}

/// The three queues of the raft thread.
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
            let is_large = bytes > 0 && lanes.peer_bytes >= limits::INBOX_PEER_MAX_BYTES;
            if lanes.peer.len() >= PEER_MAX || is_large {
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

    /// Adds a client request.
    ///
    /// # Errors
    /// [`Full`] when the request was not added. The client then receives `too many requests`.
    pub(crate) fn client(&self, input: Input) -> Result<(), Full> {
        self.0.put(|lanes| {
            if lanes.client_requests >= limits::INBOX_CLIENT_MAX {
                return Err(Full);
            }
            lanes.client_requests += 1;
            lanes.client.push_back(input);
            Ok(())
        })
    }

    /// Adds client proposals until `bytes_max` wait. If there is no room for all, returns the IDs
    /// of the last ones, which were not added. Their clients receive `too many requests`.
    pub(crate) fn propose(
        &self,
        mut proposals: Vec<(RequestId, Bytes)>,
        bytes_max: usize,
    ) -> Vec<RequestId> {
        let refused = self.0.put(|lanes| {
            let room = limits::INBOX_CLIENT_MAX.saturating_sub(lanes.client_requests);
            let mut taken = 0;
            for (_, data) in proposals.iter().take(room) {
                if lanes.client_bytes >= bytes_max {
                    break;
                }
                lanes.client_bytes += data.len();
                taken += 1;
            }
            let refused = proposals.split_off(taken);
            lanes.client_requests += proposals.len();
            lanes.client.extend(batches(proposals).map(Input::Propose));
            refused
        });
        refused.into_iter().map(|(id, _)| id).collect()
    }

    /// Makes [`Inbox::drain`] return `None` from now on.
    pub(crate) fn stop(&self) {
        self.0.put(|lanes| lanes.stopped = true);
    }

    /// Waits for inputs until `deadline`. Returns all inputs from this member itself, then those of
    /// peers, then as many client requests as fit in one batch. Returns `None` after
    /// [`Inbox::stop`].
    pub(crate) fn drain(&self, deadline: Instant) -> Option<Vec<ToRaft>> {
        self.0.wait(Some(deadline), |lanes, is_late| {
            if lanes.stopped {
                return Some(None);
            }
            let idle = lanes.control.is_empty() && lanes.peer.is_empty() && lanes.client.is_empty();
            (!idle || is_late).then(|| Some(take_batch(lanes)))
        })
    }
}

/// Splits proposals into batches, each of which becomes one input for raft. A batch ends when it is
/// full.
fn batches(proposals: Vec<(RequestId, Bytes)>) -> impl Iterator<Item = Vec<(RequestId, Bytes)>> {
    let mut rest = proposals;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let fill = rest.iter().position(|(_, data)| {
            bytes += data.len();
            bytes >= limits::INBOX_BATCH_MAX_BYTES
        });
        let later = fill.map_or_else(Vec::new, |last| rest.split_off(last + 1));
        let taken = std::mem::replace(&mut rest, later);
        (!taken.is_empty()).then_some(taken)
    })
}

fn take_batch(lanes: &mut Lanes) -> Vec<ToRaft> {
    let mut batch: Vec<ToRaft> = lanes.control.drain(..).collect();
    batch.extend(lanes.peer.drain(..).map(ToRaft::Input));
    lanes.peer_bytes = 0;
    let mut bytes = 0;
    while bytes < limits::INBOX_BATCH_MAX_BYTES
        && let Some(input) = lanes.client.pop_front()
    {
        let (requests, size) = client_load(&input);
        lanes.client_requests -= requests;
        lanes.client_bytes -= size;
        bytes += size;
        batch.push(ToRaft::Input(input));
    }
    batch
}

/// Returns the number of requests in a client input, and their total size in bytes.
fn client_load(input: &Input) -> (usize, usize) {
    match input {
        Input::Propose(requests) => {
            (requests.len(), requests.iter().map(|(_, data)| data.len()).sum())
        }
        _ => (1, 0),
    }
}

#[cfg(test)]
mod tests {
    use proto::raftpb::{Entry, Message};
    use types::LogIndex;

    use super::*;

    fn now() -> Instant {
        Instant::now()
    }

    fn proposals(ids: std::ops::Range<u64>, bytes: usize) -> Vec<(RequestId, Bytes)> {
        let data = Bytes::from(vec![0; bytes]);
        ids.map(|id| (RequestId(id), data.clone())).collect()
    }

    #[test]
    fn control_comes_before_clients_and_full_lanes_refuse() {
        let inbox = Inbox::default();
        for id in 0..limits::INBOX_CLIENT_MAX {
            inbox.client(Input::ReadIndex(vec![RequestId(id as u64)])).unwrap();
        }
        assert_eq!(inbox.client(Input::CancelReads), Err(Full));
        inbox.control(ToRaft::Input(Input::Persisted(7)));
        let batch = inbox.drain(now()).unwrap();
        assert!(matches!(batch[0], ToRaft::Input(Input::Persisted(7))));
        assert_eq!(batch.len(), limits::INBOX_CLIENT_MAX + 1);
        inbox.stop();
        assert!(inbox.drain(now()).is_none());
    }

    #[test]
    fn client_work_is_taken_in_bounded_batches() {
        let inbox = Inbox::default();
        assert!(
            inbox.propose(proposals(0..3, limits::INBOX_BATCH_MAX_BYTES), usize::MAX).is_empty()
        );
        for id in 0..3 {
            let batch = inbox.drain(now()).unwrap();
            let [ToRaft::Input(Input::Propose(requests))] = batch.as_slice() else {
                panic!("other messages")
            };
            assert_eq!(requests[0].0, RequestId(id));
            assert_eq!(requests.len(), 1);
        }
        assert!(inbox.drain(now()).unwrap().is_empty());
    }

    #[test]
    fn the_last_proposals_are_refused_while_the_inbox_is_full() {
        let inbox = Inbox::default();
        let max = limits::INBOX_CLIENT_MAX as u64;
        assert!(inbox.propose(proposals(0..max - 1, 1), usize::MAX).is_empty());
        let refused = inbox.propose(proposals(max..max + 3, 1), usize::MAX);
        assert_eq!(refused, [RequestId(max + 1), RequestId(max + 2)]);
        assert_eq!(inbox.client(Input::CancelReads), Err(Full));
        assert_eq!(inbox.drain(now()).unwrap().len(), 2);
        assert!(inbox.propose(proposals(0..max, 1), usize::MAX).is_empty());
    }

    #[test]
    fn both_lanes_are_bounded_by_bytes() {
        let inbox = Inbox::default();
        let data = Bytes::from(vec![0; limits::INBOX_PEER_MAX_BYTES / 256]);
        let append = |count| {
            let entries = vec![Entry { data: data.clone(), ..Entry::default() }; count];
            Input::Message(Message { entries, ..Message::default() })
        };
        for _ in 0..2 {
            assert_eq!(inbox.propose(proposals(0..4, 40), 100), [RequestId(3)]);
            assert_eq!(
                [256, 1, 0].map(|count| inbox.peer(append(count)).is_ok()),
                [true, false, true]
            );
            assert_eq!(inbox.drain(now()).unwrap().len(), 3);
        }
    }

    #[test]
    fn applied_is_told_once() {
        let inbox = Inbox::default();
        inbox.control(ToRaft::Applied { index: LogIndex(5), urgent: false });
        inbox.control(ToRaft::Applied { index: LogIndex(9), urgent: false });
        inbox.control(ToRaft::Input(Input::Persisted(1)));
        inbox.control(ToRaft::Applied { index: LogIndex(10), urgent: true });
        let batch = inbox.drain(now()).unwrap();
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
