//! Request outcomes and their delivery to the client.

use apply::Reply;
use tokio::sync::oneshot;
use types::{EtcdError, Revision, Term};

use super::timeline::StageTimes;
use crate::readers::OpenRevision;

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
    /// When the proposal passed each stage from raft to apply, filled in just before the outcome is
    /// delivered. The times are boxed because an outcome is moved many times.
    pub passage: Option<Box<StageTimes>>,
    /// Set if the key-value pairs of the reply must still be read from the database (see
    /// [`apply::Response::Unread`]). This guard keeps their revision readable until the guard is
    /// dropped.
    pub open: Option<Box<OpenRevision>>,
}

impl Outcome {
    /// Returns the outcome for a proposal that was never passed to raft, so that the caller may
    /// retry it.
    #[must_use]
    pub fn not_taken() -> Self {
        Self::failure(EtcdError::NoLeader)
    }

    pub(super) fn failure(error: EtcdError) -> Self {
        Self {
            reply: Err(error),
            revision: Revision::ZERO,
            term: Term(0),
            passage: None,
            open: None,
        }
    }
}

/// The outcome of a linearizable read request: success means that this member's state is recent
/// enough to serve the read.
pub type ReadResult = Result<(), EtcdError>;

/// A response, with the senders that deliver it to the waiting requests.
#[derive(Debug)]
pub(super) enum Delivery {
    /// The outcome of one proposal.
    Proposal(oneshot::Sender<Outcome>, Outcome),
    /// The common result of several reads.
    Reads(Vec<oneshot::Sender<ReadResult>>, ReadResult),
}

impl Delivery {
    /// Sends the response. Requests whose clients have disconnected are skipped.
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
