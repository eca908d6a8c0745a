//! Outcomes of requests, and their way back to the runtime that serves the client.

use std::sync::{Mutex, PoisonError};

use apply::Reply;
use tokio::sync::{Notify, oneshot};
use types::{EtcdError, Revision, Term};

use super::timeline::Passage;

/// The outcome of a proposal.
#[derive(Debug)]
pub struct Outcome {
    /// The result of applying the proposal's entry, or the reason why the result is unknown or the
    /// entry was not applied.
    pub reply: Result<Reply, EtcdError>,
    /// Revision of the key-value store after the entry.
    pub revision: Revision,
    /// Term of the log entry.
    pub term: Term,
    /// The times of an applied proposal, which the waiters fill in. They are boxed because an
    /// outcome is moved many times.
    pub passage: Option<Box<Passage>>,
}

impl Outcome {
    /// Returns the outcome for a proposal that was never passed to raft, so that the caller may
    /// retry it.
    #[must_use]
    pub fn not_taken() -> Self {
        Self::failure(EtcdError::NoLeader)
    }

    pub(super) fn failure(error: EtcdError) -> Self {
        Self { reply: Err(error), revision: Revision::ZERO, term: Term(0), passage: None }
    }
}

/// The outcome of a linearizable read request: success means that this member's state is recent
/// enough to answer the read.
pub type ReadResult = Result<(), EtcdError>;

/// Identifies the batcher through which an answer is delivered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatcherId(pub(super) usize);

impl BatcherId {
    /// The ID for requests without a batcher. Their answers are delivered directly.
    pub const NONE: Self = Self(0);
}

/// An answer, with the senders that deliver it to the waiting requests.
#[derive(Debug)]
pub(super) enum Answer {
    /// The outcome of one proposal.
    Proposal(oneshot::Sender<Outcome>, Outcome),
    /// The common result of several reads.
    Reads(Vec<oneshot::Sender<ReadResult>>, ReadResult),
}

impl Answer {
    /// Sends the answer. Requests whose clients have disconnected are skipped.
    pub(super) fn give(self) {
        match self {
            Self::Proposal(sender, outcome) => drop(sender.send(outcome)),
            Self::Reads(senders, result) => {
                for sender in senders {
                    let _ = sender.send(result);
                }
            }
        }
    }
}

/// The part of a batcher that other threads use to return replies.
#[derive(Debug, Default)]
pub struct Batcher {
    returns: Mutex<Vec<Answer>>,
    /// Wakes the batcher's task when requests or replies were added.
    pub waker: Notify,
}

impl Batcher {
    /// Adds replies to requests of this batcher's runtime, and wakes the batcher's task.
    pub(super) fn add_answers(&self, answers: Vec<Answer>) {
        let mut returns = self.returns.lock().unwrap_or_else(PoisonError::into_inner);
        let is_first = returns.is_empty();
        returns.extend(answers);
        drop(returns);
        if is_first {
            self.waker.notify_one();
        }
    }

    /// Delivers the added replies to the requests that wait for them.
    pub fn deliver_answers(&self) {
        let mut returns = self.returns.lock().unwrap_or_else(PoisonError::into_inner);
        let answers = std::mem::take(&mut *returns);
        drop(returns);
        answers.into_iter().for_each(Answer::give);
    }
}
