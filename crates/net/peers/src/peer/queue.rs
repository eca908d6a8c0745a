//! The queue of a peer's pipeline, bounded by the number of messages and the size of their entries.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use proto::raftpb::Message;
use tokio::sync::mpsc;

/// Why a message was not queued.
#[derive(Debug)]
pub(crate) enum Refused {
    /// Nobody reads the queue, or its reader does not take this message; the message is returned.
    NotTaken(Box<Message>),
    /// The queue is full; the message was dropped.
    Full,
}

#[derive(Debug)]
pub(crate) struct Sender {
    queue: mpsc::Sender<(Message, usize)>,
    bytes: Arc<AtomicUsize>,
    bytes_max: usize,
}

#[derive(Debug)]
pub(crate) struct Receiver {
    queue: mpsc::Receiver<(Message, usize)>,
    bytes: Arc<AtomicUsize>,
}

/// Creates a queue. It takes entries until it holds `bytes_max`, so one message of any size fits.
/// Messages without entries, such as heartbeats, count only towards `messages_max`.
pub(crate) fn bounded(messages_max: usize, bytes_max: usize) -> (Sender, Receiver) {
    let (sender, receiver) = mpsc::channel(messages_max);
    let bytes = Arc::default();

    let sender = Sender { queue: sender, bytes: Arc::clone(&bytes), bytes_max };
    (sender, Receiver { queue: receiver, bytes })
}

/// Returns how many bytes a message counts towards a queue's size limit.
pub(crate) fn entry_bytes(message: &Message) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}

impl Sender {
    pub(crate) fn try_send(&self, message: Message) -> Result<(), Refused> {
        // Reserve a slot first, so that the bytes of a refused message are never counted.
        let permit = match self.queue.try_reserve() {
            Ok(permit) => permit,
            Err(mpsc::error::TrySendError::Full(())) => return Err(Refused::Full),
            Err(mpsc::error::TrySendError::Closed(())) => {
                return Err(Refused::NotTaken(Box::new(message)));
            }
        };

        let bytes = entry_bytes(&message);
        if bytes > 0 {
            if self.bytes.load(Ordering::Relaxed) >= self.bytes_max {
                return Err(Refused::Full);
            }
            self.bytes.fetch_add(bytes, Ordering::Relaxed);
        }

        permit.send((message, bytes));
        Ok(())
    }
}

impl Receiver {
    /// Returns the next message; `None` once the sender is gone.
    pub(crate) async fn recv(&mut self) -> Option<Message> {
        let (message, bytes) = self.queue.recv().await?;
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        Some(message)
    }
}

#[cfg(test)]
mod tests {
    use proto::raftpb::Entry;

    use super::*;

    fn of_size(bytes: usize) -> Message {
        let entry = Entry { data: vec![0; bytes].into(), ..Entry::default() };
        Message { entries: vec![entry], ..Message::default() }
    }

    #[tokio::test]
    async fn entries_are_bounded_by_bytes_and_heartbeats_by_count() {
        let (sender, mut receiver) = bounded(3, 100);
        let is_full = |message| matches!(sender.try_send(message), Err(Refused::Full));
        assert!(!is_full(of_size(500)) && is_full(of_size(1)));
        assert!(!is_full(Message::default()));
        assert_eq!(receiver.recv().await, Some(of_size(500)));
        assert!(!is_full(of_size(1)) && !is_full(of_size(1)) && is_full(Message::default()));
        drop(receiver);
        assert!(matches!(sender.try_send(of_size(1)), Err(Refused::NotTaken(_))));
    }
}
