//! Stops a member and records the reason.

use std::sync::Arc;

use member::Shared;
use member::steps::FatalError;
use tokio::sync::watch;

use crate::threads::queues::Queues;

/// Why a member stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// A stop was requested.
    Requested,
    /// The member has been removed from the cluster.
    Removed,
    /// An error after which the member cannot continue: a failure of the disk or the database
    /// engine, or an inconsistent state.
    FatalError(String),
}

/// The stop signal of a member.
#[derive(Clone)]
pub(crate) struct Stop {
    shared: Arc<Shared>,
    queues: Arc<Queues>,
    reason: watch::Sender<Option<StopReason>>,
}

impl Stop {
    pub(crate) fn new(shared: Arc<Shared>, queues: Arc<Queues>) -> Self {
        Self { shared, queues, reason: watch::Sender::new(None) }
    }

    /// Stops the member. If it is already stopping, the earlier reason is kept.
    pub(crate) fn begin(&self, reason: StopReason) {
        self.reason.send_if_modified(|current| {
            if current.is_some() {
                return false;
            }

            match &reason {
                StopReason::FatalError(text) => tracing::error!(error = %text, "member failed"),
                other => tracing::info!(reason = ?other, "member stops"),
            }
            *current = Some(reason);
            true
        });

        self.shared.close_streams();
        self.shared.waiters.stop();
        self.queues.close();
    }

    pub(crate) fn fail(&self, FatalError(text): FatalError) {
        self.begin(StopReason::FatalError(text));
    }

    pub(crate) fn reason(&self) -> Option<StopReason> {
        self.reason.borrow().clone()
    }

    /// Waits until the member stops.
    pub(crate) async fn wait(&self) -> StopReason {
        drop(self.reason.subscribe().wait_for(Option::is_some).await);
        self.reason().unwrap_or(StopReason::Requested)
    }
}
